//! The task of a supervisor: passes reports and the time to the machine, and performs its outputs.
//!
//! Handles pass their commands to the machine themselves, and wake this task. No user code runs under the machine's
//! lock, so a child may command its supervisor at any time, even from a destructor.

use std::collections::VecDeque;
use std::io;
use std::mem::swap;
use std::pin::Pin;
use std::sync::Weak;
use std::task::{self, Poll};
use std::time::{Duration, Instant};

use super::child::{Child, Plan, Work};
use super::context::{Context, Facts, News, Parent};
use crate::supervise::device::{Device, EndHook, Line, LinkMode, Request};
use crate::supervise::panic::catch;
use crate::supervise::report::{Reason, Report};
use crate::supervise::rules::{Change, Key, Machine, Output, Settings};
use crate::supervise::spawner::{Spawner, Task};
use crate::sync::{Arc, Mutex, Ordering::Relaxed};

/// A caller waits for the end of a device, whose reason is the answer.
pub(super) type Rules = Machine<Place, Device>;

/// What one life of a supervisor shares with its handles.
pub(super) struct Shared {
    pub(super) name: Arc<str>,
    pub(super) line: Line,
    pub(super) settings: Settings,
    pub(super) machine: Mutex<Rules>,
    /// The child of which a pool runs copies, and the number of the next copy.
    pub(super) template: Mutex<Option<(Child, usize)>>,
    /// This supervisor, as its children see it.
    pub(super) parent: Arc<Parent>,
    spawner: Arc<dyn Spawner>,
    began: Instant,
}

/// A child's place in the tree, over all its lives.
#[derive(Default)]
pub(super) struct Place {
    /// None after the supervisor's end: a handle must not keep what a factory has captured.
    pub(super) child: Option<Arc<Child>>,
    /// Counts the owners of `child`. The work of each life is one, also after it was reported as overdue.
    pub(super) holders: Weak<Child>,
    pub(super) life: Option<Context>,
    /// Why the life could not be spawned. Its device only knows that it was dropped.
    spawn_failure: Option<Reason>,
    /// The latest life of a child that is a supervisor.
    pub(super) nested: Option<Arc<Shared>>,
}

pub(super) struct Shell {
    pub(super) shared: Arc<Shared>,
    /// Called when the first children are ready.
    on_start: Box<dyn Fn() + Send>,
    is_root: bool,
    /// Both are taken from the machine, to be dealt with without its lock.
    changes: Vec<(Arc<str>, Change)>,
    outputs: VecDeque<Output<Place, Device>>,
    timer: Option<(Duration, Task)>,
}

impl Shared {
    pub(super) fn now(&self) -> Duration {
        self.spawner.now().saturating_duration_since(self.began)
    }

    /// Makes the children that still run end with the supervisor: without an exit, its end is a fault.
    fn link_children(&self) {
        let lives: Vec<_> = self.machine.lock().entries().map(|it| it.child.life.clone()).collect();
        lives.iter().flatten().for_each(|life| life.link(&self.line, LinkMode::Monitor));
    }
}

/// The device of an overdue supervisor ends before its task is dropped.
impl EndHook for Shared {
    fn handle_end(&self, _has_report: bool) {
        self.link_children();
    }
}

impl Rules {
    pub(super) fn insert_child(&mut self, child: Child) -> Key {
        let (name, policy, child) = (child.name.clone(), child.policy, Arc::new(child));
        let holders = Arc::downgrade(&child);
        self.insert(name, policy, Place { child: Some(child), holders, ..Place::default() })
    }

    /// Takes the news of a child. News of its readiness can come after its end.
    fn handle_news(&mut self, now: Duration, key: Key, news: News) {
        let life = self.get(key).and_then(|it| it.child.life.as_ref());
        if life.is_some_and(|life| life.0.is_ready.load(Relaxed)) {
            self.handle_ready(now, key);
        }
        if let News::Ended = news {
            let place = &mut self.entry(key).child;
            let report = place.life.take().and_then(|it| it.report()).expect("the life has ended");
            let reason = place.spawn_failure.take().unwrap_or(report.reason);
            self.handle_end(now, key, Report { reason, ..report });
        }
    }
}

impl Shell {
    pub(super) fn new(
        plan: Plan,
        line: Line,
        on_start: Box<dyn Fn() + Send>,
        spawner: Arc<dyn Spawner>,
        parent: Option<&Parent>,
    ) -> Self {
        let Plan { name, settings, children, template } = plan;
        let template = Mutex::new(template.map(|child| (child, children.len())));
        let mut machine = Machine::new(settings, fastrand::u64(..));
        for child in children {
            machine.insert_child(child);
        }
        let (path, log) = match parent {
            Some(parent) => (format!("{}/{name}", parent.path).into(), parent.log.clone()),
            None => (name.clone(), Arc::default()),
        };
        let (machine, began) = (Mutex::new(machine), spawner.now());
        let is_root = parent.is_none();
        let parent = Arc::new(Parent { line: line.clone(), path, log, news: Mutex::default() });
        let shared = Shared { name, line, settings, machine, template, parent, spawner, began };
        let (changes, outputs) = (Vec::new(), VecDeque::new());
        Self { shared: Arc::new(shared), on_start, is_root, changes, outputs, timer: None }
    }

    /// Runs the supervisor under its device.
    pub(super) fn spawn(self, device: Device) -> io::Result<()> {
        let shared = self.shared.clone();
        device.set_supervisor(&shared.name, shared.clone());
        shared.spawner.spawn(&shared.name, device.into_task(self))
    }

    /// Performs the outputs of the machine, up to its exit.
    fn perform_outputs(&mut self) -> Option<Result<(), Reason>> {
        while let Some(output) = self.outputs.pop_front() {
            match output {
                Output::Spawn(key) => self.start_life(key),
                Output::AskToStop(key) => self.tell(key, |line| _ = line.request(Request::Finish)),
                Output::Kill(key) => self.tell(key, Line::kill),
                Output::Abandon(key) => self.tell(key, |line| line.end(Reason::Overdue)),
                Output::Release(place) => release(place),
                Output::Answer(waiter, result) => waiter.disconnect(result),
                Output::Started => (self.on_start)(),
                Output::Exit(result) => return Some(result),
            }
        }
        None
    }

    /// Acts on the life of a child, unless the child has ended since the machine's output.
    fn tell(&self, key: Key, act: impl FnOnce(&Line)) {
        let life = self.shared.machine.lock().get(key).and_then(|it| it.child.life.clone());
        if let Some(life) = life {
            act(&life);
        }
    }

    fn start_life(&self, key: Key) {
        let (device, mut machine) = (Device::new(), self.shared.machine.lock());
        let entry = machine.entry(key);
        let cx = Context(Arc::new(Facts {
            line: device.line(),
            key,
            name: entry.name.clone(),
            restarts: entry.starts - 1,
            last: entry.last.clone(),
            parent: self.shared.parent.clone(),
            is_ready: false.into(),
        }));
        device.set_life(cx.0.clone());
        entry.child.life = Some(cx.clone());
        let child = entry.child.child.clone().expect("the supervisor runs");
        drop(machine);
        if let Err(reason) = self.spawn_work(child, device, cx).map_err(Reason::error) {
            self.shared.machine.lock().entry(key).child.spawn_failure = Some(reason);
        }
    }

    fn spawn_work(&self, child: Arc<Child>, device: Device, cx: Context) -> io::Result<()> {
        let (shared, name, key) = (&self.shared, child.name.clone(), cx.0.key);
        match &child.work {
            Work::Task(_) => shared.spawner.spawn(&name, device.into_task(child.run_task(cx))),
            Work::Thread(_) => {
                device.start_thread(&name, move |_| child.run_thread(cx), Reason::clone).map(drop)
            }
            Work::Supervisor(plan) => {
                let plan = Plan { name, ..Plan::clone(plan) };
                let (on_start, spawner) = (Box::new(move || cx.ready()), shared.spawner.clone());
                let shell = Self::new(plan, device.line(), on_start, spawner, Some(&shared.parent));
                let nested = shell.shared.clone();
                let _previous = shared.machine.lock().entry(key).child.nested.replace(nested);
                shell.spawn(device)
            }
        }
    }

    /// Has the task woken at the machine's deadline. An earlier timer stays: most deadlines are never reached.
    fn set_timer(&mut self, due: Duration, cx: &mut task::Context<'_>) {
        self.timer.take_if(|(set_for, _)| due < *set_for);
        let sleep = || (due, self.shared.spawner.sleep(due.saturating_sub(self.shared.now())));
        if self.timer.get_or_insert_with(sleep).1.as_mut().poll(cx).is_ready() {
            self.timer = None;
            cx.waker().wake_by_ref();
        }
    }
}

impl Future for Shell {
    type Output = Result<(), Reason>;

    /// The supervisor's device has registered the waker before, for news, commands and the request to stop.
    fn poll(self: Pin<&mut Self>, cx: &mut task::Context<'_>) -> Poll<Self::Output> {
        let shell = self.get_mut();
        let now = shell.shared.now();
        if shell.shared.line.is_stopping() {
            shell.shared.machine.lock().handle_stop(now);
        }
        let (parent, mut machine) = (&shell.shared.parent, shell.shared.machine.lock());
        parent.news.lock().drain(..).for_each(|(key, news)| machine.handle_news(now, key, news));
        machine.handle_time(now);
        swap(&mut machine.changes, &mut shell.changes);
        swap(&mut machine.outputs, &mut shell.outputs);
        let deadline = machine.deadline();
        drop(machine);
        parent.log.append(&parent.path, &mut shell.changes);
        if let Some(result) = shell.perform_outputs() {
            return Poll::Ready(result);
        }
        if let Some(due) = deadline {
            shell.set_timer(due, cx);
        }
        Poll::Pending
    }
}

impl Drop for Shell {
    fn drop(&mut self) {
        self.shared.link_children();
        let mut machine = self.shared.machine.lock();
        let outputs = machine.close();
        let take = |place: &mut Place| (place.child.take(), place.life.take());
        let children: Vec<_> = machine.entries().map(|entry| take(&mut entry.child)).collect();
        drop(machine);
        let template = self.shared.template.lock().take();
        release(template);
        children.into_iter().for_each(release);
        outputs.into_iter().for_each(release);
        if self.is_root {
            self.shared.parent.log.close();
        }
    }
}

/// Drops a value with user code in it. Only the panic hook learns of a panic.
fn release<T>(value: T) {
    catch(|| drop(value)).ok();
}
