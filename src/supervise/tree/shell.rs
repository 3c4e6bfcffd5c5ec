//! The task of a supervisor: passes reports and the time to the machine, and performs its outputs.
//!
//! Handles pass their commands to the machine themselves, and wake this task. No user code runs under the machine's
//! lock, so a child may command its supervisor at any time, even from a destructor.

use std::collections::VecDeque;
use std::io;
use std::mem::{replace, swap, take};
use std::pin::Pin;
use std::sync::Weak;
use std::task::{self, Poll};
use std::time::{Duration, Instant};

use super::child::{Child, Plan, Work};
use super::context::{Context, Facts, News, Parent};
use super::readers::Readers;
use crate::supervise::device::{Device, Line, Request};
use crate::supervise::panic::catch;
use crate::supervise::report::{Reason, Report};
use crate::supervise::rules::{Change, Key, Machine, Output, Settings, State};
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
    pub(super) is_root: bool,
    spawner: Arc<dyn Spawner>,
    began: Instant,
}

/// The latest life of a supervisor, which its handles follow.
#[derive(Clone)]
pub(super) struct Latest(Arc<Mutex<Arc<Shared>>>);

/// A child's place in the tree, over all its lives.
#[derive(Default)]
pub(super) struct Place {
    /// None after the supervisor's end: a handle must not keep what a factory has captured.
    pub(super) child: Option<Arc<Child>>,
    /// Counts the owners of `child`. The work of each life is one, also after it was reported as overdue.
    pub(super) holders: Weak<Child>,
    pub(super) life: Option<Context>,
    /// How many `News::Ended` of the life are still to come.
    ends_due: u8,
    /// Why the life could not be spawned. Its device only knows that it was dropped.
    spawn_failure: Option<Reason>,
    /// Of a child that is a supervisor, from its first start on.
    pub(super) nested: Option<Latest>,
}

pub(super) struct Shell {
    pub(super) shared: Arc<Shared>,
    /// Called when the first children are ready.
    on_start: Box<dyn Fn() + Send>,
    /// Both are taken from the machine, to be dealt with without its lock.
    changes: Vec<(Arc<str>, Change)>,
    outputs: VecDeque<Output<Place, Device>>,
    timer: Option<(Duration, Task)>,
}

impl Shared {
    pub(super) fn now(&self) -> Duration {
        self.spawner.now().saturating_duration_since(self.began)
    }

    /// Lets the handles of the supervisors below the previous life follow those below this one.
    fn inherit(&self, previous: &Self) {
        let previous = previous.machine.lock();
        for entry in self.machine.lock().entries() {
            let work = entry.child.child.as_ref().map(|child| &child.work);
            if let Some(Work::Supervisor(_)) = work {
                entry.child.nested =
                    previous.find(&entry.name).and_then(|it| it.child.nested.clone());
            }
        }
    }
}

impl Latest {
    pub(super) fn new(life: Arc<Shared>) -> Self {
        Self(Arc::new(Mutex::new(life)))
    }

    pub(super) fn get(&self) -> Arc<Shared> {
        self.0.lock().clone()
    }
}

impl Place {
    /// Counts one `News::Ended`. After the last one, forgets the life and returns its report.
    pub(super) fn count_end(&mut self) -> Option<Report> {
        self.ends_due -= 1;
        let life = self.life.take_if(|_| self.ends_due == 0)?;
        let report = life.report().expect("the life has ended");
        Some(Report { reason: self.spawn_failure.take().unwrap_or(report.reason), ..report })
    }

    /// Whether the life is a thread that has not returned.
    fn has_thread(&self) -> bool {
        self.life.as_ref().and_then(|it| it.0.thread.as_ref()).is_some_and(|it| !it.is_over())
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
            match place.count_end() {
                Some(report) => self.handle_end(now, key, report),
                None if place.has_thread() => self.handle_lingering(now, key),
                None => {}
            }
        }
    }
}

impl Shell {
    pub(super) fn new(
        plan: Plan,
        line: Line,
        on_start: Box<dyn Fn() + Send>,
        spawner: Arc<dyn Spawner>,
        parent: Option<&Arc<Parent>>,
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
        let parent = Arc::new(Parent {
            line: line.clone(),
            path,
            log,
            news: Mutex::default(),
            readers: Readers::default(),
            above: parent.cloned(),
        });
        let shared =
            Shared { name, line, settings, machine, template, parent, is_root, spawner, began };
        let (changes, outputs) = (Vec::new(), VecDeque::new());
        Self { shared: Arc::new(shared), on_start, changes, outputs, timer: None }
    }

    /// Runs the supervisor under its device.
    pub(super) fn spawn(self, device: Device) -> io::Result<()> {
        let shared = self.shared.clone();
        device.set_supervisor(shared.clone());
        shared.spawner.spawn(&shared.name, device.into_task(self))
    }

    /// Performs the outputs of the machine, up to its exit.
    fn perform_outputs(&mut self) -> Option<Result<(), Reason>> {
        while let Some(output) = self.outputs.pop_front() {
            match output {
                Output::Spawn(key) => self.start_life(key),
                Output::AskToStop { key, drains } => self.ask_to_stop(key, drains),
                Output::Kill(key) => self.tell(key, Facts::kill),
                Output::Abandon(key) => self.tell(key, Facts::abandon),
                Output::Release(place) => release(place),
                Output::Answer(waiter, result) => waiter.disconnect(result),
                Output::Started => (self.on_start)(),
                Output::Exit(result) => return Some(result),
            }
        }
        None
    }

    fn ask_to_stop(&self, key: Key, drains: bool) {
        let nested = self.shared.machine.lock().get(key).and_then(|it| it.child.nested.clone());
        if let Some(nested) = nested.filter(|_| !drains) {
            nested.get().machine.lock().handle_hurry();
        }
        self.tell(key, |it| _ = it.line.request(Request::Finish));
    }

    /// Adds the messages that still wait to the report.
    fn note_unhandled(&self) {
        let Shared { parent, machine, .. } = &*self.shared;
        let mut failures = parent.readers.failures(&parent.path);
        let mut machine = machine.lock();
        // A nested supervisor that has stopped by itself has named its own.
        failures.retain(|failure| !machine.failures.contains(failure));
        machine.failures.append(&mut failures);
    }

    /// Acts on the life of a child, unless the child has ended since the machine's output.
    fn tell(&self, key: Key, act: impl FnOnce(&Facts)) {
        let life = self.shared.machine.lock().get(key).and_then(|it| it.child.life.clone());
        if let Some(life) = life {
            act(&life.0);
        }
    }

    fn start_life(&self, key: Key) {
        let (device, mut machine) = (Device::new(), self.shared.machine.lock());
        if machine.state() == State::Ended {
            // The supervisor became overdue during this poll, and its report would not wait for a new life.
            return;
        }
        let entry = machine.entry(key);
        let child = entry.child.child.clone().expect("the supervisor runs");
        let thread = matches!(child.work, Work::Thread(_)).then(Device::new);
        let cx = Context(Arc::new(Facts {
            line: device.line(),
            thread: thread.as_ref().map(Device::line),
            key,
            name: entry.name.clone(),
            restarts: entry.starts - 1,
            last: entry.last.clone(),
            parent: self.shared.parent.clone(),
            is_ready: false.into(),
            is_working: false.into(),
            mailboxes: Mutex::default(),
        }));
        device.set_life(cx.0.clone());
        thread.iter().for_each(|thread| thread.set_life(cx.0.clone()));
        entry.child.life = Some(cx.clone());
        entry.child.ends_due = 1 + u8::from(thread.is_some());
        drop(machine);
        if let Err(reason) = self.spawn_work(child, device, thread, cx).map_err(Reason::error) {
            self.shared.machine.lock().entry(key).child.spawn_failure = Some(reason);
        }
    }

    fn spawn_work(
        &self,
        child: Arc<Child>,
        device: Device,
        thread: Option<Device>,
        cx: Context,
    ) -> io::Result<()> {
        if !child.claim_life() {
            return Err(io::Error::other("the child runs once, and has run"));
        }
        let name = child.name.clone();
        match &child.work {
            Work::Task(_) => self.shared.spawner.spawn(&name, device.into_task(child.run_task(cx))),
            Work::Thread(_) => {
                let work = move |_: &Line| {
                    // Variables are dropped in reverse order: the thread's device last.
                    let _thread = thread;
                    let child = child;
                    child.run_thread(cx)
                };
                device.run_thread_with(&name, work, Reason::clone).map(drop)
            }
            Work::Supervisor(plan) => {
                self.spawn_nested(Plan { name, ..Plan::clone(plan) }, device, cx)
            }
        }
    }

    fn spawn_nested(&self, mut plan: Plan, device: Device, cx: Context) -> io::Result<()> {
        plan.children.retain(|child| !child.is_spent());
        let (shared, key) = (&self.shared, cx.0.key);
        let (on_start, spawner) = (Box::new(move || cx.ready()), shared.spawner.clone());
        let shell = Self::new(plan, device.line(), on_start, spawner, Some(&shared.parent));

        let mut machine = shared.machine.lock();
        let nested = &mut machine.entry(key).child.nested;
        let _previous = if let Some(latest) = nested {
            shell.shared.inherit(&latest.get());
            Some(replace(&mut *latest.0.lock(), shell.shared.clone()))
        } else {
            *nested = Some(Latest::new(shell.shared.clone()));
            None
        };
        drop(machine);
        shell.spawn(device)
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
        let is_stopping = shell.shared.line.is_stopping();
        let (parent, mut machine) = (&shell.shared.parent, shell.shared.machine.lock());
        if machine.state() == State::Ended {
            // The supervisor became overdue just now, and `wind_down` has closed the machine.
            return Poll::Ready(Err(Reason::Overdue));
        }
        if is_stopping {
            machine.handle_stop(now);
        }
        parent.news.lock().drain(..).for_each(|(key, news)| machine.handle_news(now, key, news));
        machine.handle_time(now);
        if machine.drain().is_waiting() {
            parent.readers.set_drain(machine.drain());
            // A look at a receiver can run a pass, and so user code.
            drop(machine);
            let are_idle = parent.readers.are_idle();
            machine = shell.shared.machine.lock();
            if are_idle {
                machine.handle_idle(now);
            }
        }
        swap(&mut machine.changes, &mut shell.changes);
        swap(&mut machine.outputs, &mut shell.outputs);
        let (deadline, drain) = (machine.deadline(), machine.drain());
        drop(machine);
        parent.log.append(&parent.path, &mut shell.changes);
        if drain.has_begun() {
            parent.readers.set_drain(drain);
        }
        if let Some(result) = shell.perform_outputs() {
            if drain.has_begun() {
                shell.note_unhandled();
            }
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
        let mut machine = self.shared.machine.lock();
        machine.close(|place| place.life.is_some());
        let outputs = take(&mut machine.outputs);
        let children: Vec<_> = machine.entries().map(|entry| entry.child.child.take()).collect();
        drop(machine);
        let template = self.shared.template.lock().take();
        release(template);
        children.into_iter().for_each(release);
        outputs.into_iter().for_each(release);
    }
}

/// Drops a value with user code in it. Only the panic hook learns of a panic.
fn release<T>(value: T) {
    catch(|| drop(value)).ok();
}
