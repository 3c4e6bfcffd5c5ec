//! The task of a supervisor: passes reports and the time to the machine, and performs its outputs.
//!
//! Handles pass their commands to the machine themselves, and wake this task. No user code runs under the machine's
//! lock, so a child may command its supervisor at any time, even from a destructor.

use std::collections::VecDeque;
use std::io;
use std::pin::Pin;
use std::task::{self, Poll};
use std::time::{Duration, Instant};

use super::child::{self, Child, Plan, Start, Work};
use super::context::{Context, Facts, Parent};
use crate::supervise::device::{Device, Line, LinkMode, Request, Runner, Table};
use crate::supervise::panic::catch;
use crate::supervise::report::{Reason, Report};
use crate::supervise::rules::{Key, Machine, Output, Settings};
use crate::supervise::spawner::{Spawner, Task};
use crate::sync::{Arc, Mutex};

/// The reports of one poll. After so many, the task yields to its executor.
const REPORTS_MAX: usize = 128;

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
    work: Option<Work>,
    tells_readiness: bool,
    pub(super) life: Option<Context>,
    /// Why the life could not be spawned. Its device only knows that it was dropped.
    spawn_failure: Option<Reason>,
    /// The latest life of a child that is a supervisor.
    pub(super) nested: Option<Arc<Shared>>,
    /// The work of each life holds a clone.
    pub(super) token: Arc<()>,
}

pub(super) struct Shell {
    pub(super) shared: Arc<Shared>,
    /// Called when the first children are ready.
    on_start: Box<dyn Fn() + Send>,
    is_root: bool,
    /// Monitors each live child. The supervisor's own device would end with their faults.
    watcher: Device,
    keys: Table<Key>,
    /// Taken from the machine, to be performed without its lock.
    outputs: VecDeque<Output<Place, Device>>,
    timer: Option<(Duration, Task)>,
}

impl Shared {
    pub(super) fn now(&self) -> Duration {
        self.spawner.now().saturating_duration_since(self.began)
    }
}

impl Rules {
    pub(super) fn insert_child(&mut self, child: Child) -> Key {
        let Child { name, policy, work, tells_readiness } = child;
        self.insert(name, policy, Place { work: Some(work), tells_readiness, ..Place::default() })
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
        line.set_name(&name);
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
        let (is_root, watcher) = (parent.is_none(), Device::new());
        let parent =
            Arc::new(Parent { watcher: watcher.line(), path, log, ready: Mutex::default() });
        let shared = Shared { name, line, settings, machine, template, parent, spawner, began };
        Self {
            shared: Arc::new(shared),
            on_start,
            is_root,
            watcher,
            keys: Table::default(),
            outputs: VecDeque::new(),
            timer: None,
        }
    }

    /// Runs the supervisor under its device.
    pub(super) fn spawn(self, device: Device) -> io::Result<()> {
        let shared = self.shared.clone();
        shared.spawner.spawn(&shared.name, child::task(device, Runner::Supervisor, self))
    }

    /// Performs the outputs of the machine, up to its exit.
    fn perform_outputs(&mut self) -> Option<Result<(), Reason>> {
        while let Some(output) = self.outputs.pop_front() {
            match output {
                Output::Spawn(key) => self.start_life(key),
                Output::AskToStop(key) => self.tell(key, |line| _ = line.request(Request::Finish)),
                Output::Kill(key) => self.tell(key, Line::kill),
                Output::Abandon(key) => self.tell(key, |line| line.end(Reason::Overdue)),
                Output::Emit(child, change) => self.shared.parent.emit(child, change),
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

    fn start_life(&mut self, key: Key) {
        let device = Device::new();
        // Handles can find the line before the work exists. A kill in that time is left for the work to find.
        device.set_runner(Runner::Future);
        let mut machine = self.shared.machine.lock();
        let entry = machine.entry(key);
        let cx = Context(Arc::new(Facts {
            line: device.line(),
            name: entry.name.clone(),
            restarts: entry.starts - 1,
            last: entry.last.clone(),
            parent: self.shared.parent.clone(),
        }));
        entry.child.life = Some(cx.clone());
        let Place { work, tells_readiness, token, .. } = &entry.child;
        let work = work.clone().expect("the supervisor runs");
        let start = Start { cx, tells_readiness: *tells_readiness, token: token.clone() };
        drop(machine);

        device.link(&self.shared.line, LinkMode::Monitor);
        self.watcher.link(&device, LinkMode::Monitor);
        self.keys.insert(device.device_id(), key);
        if let Err(error) = self.spawn_work(key, work, device, start) {
            let reason = Reason::error(error);
            self.shared.machine.lock().entry(key).child.spawn_failure = Some(reason);
        }
    }

    fn spawn_work(&self, key: Key, work: Work, device: Device, start: Start) -> io::Result<()> {
        let (shared, name) = (&self.shared, start.cx.0.name.clone());
        match work {
            Work::Task(task) => shared.spawner.spawn(&name, task(device, start)),
            Work::Thread(work) => {
                device.start_thread(&name, move |_| work(start), Reason::clone).map(drop)
            }
            Work::Supervisor(plan) => {
                let plan = Plan { name, ..Plan::clone(&plan) };
                let (on_start, spawner) =
                    (Box::new(move || start.cx.ready()), shared.spawner.clone());
                let shell = Self::new(plan, device.line(), on_start, spawner, Some(&shared.parent));
                let nested = shell.shared.clone();
                let _previous = shared.machine.lock().entry(key).child.nested.replace(nested);
                shell.spawn(device)
            }
        }
    }

    /// Passes the reports that have come to the machine.
    fn take_reports(&mut self, now: Duration, cx: &task::Context<'_>) {
        for _ in 0..REPORTS_MAX {
            let Poll::Ready(report) = self.watcher.poll_report(cx) else { return };
            self.handle_report(now, report);
        }
        cx.waker().wake_by_ref();
    }

    fn handle_report(&mut self, now: Duration, report: Report) {
        let key = self.keys.remove(report.device).expect("each link has its key");
        let mut machine = self.shared.machine.lock();
        let place = &mut machine.entry(key).child;
        let life = place.life.take().expect("each report has its life");
        let reason = place.spawn_failure.take().unwrap_or(report.reason);
        // Reports are taken before the list of ready lives.
        if life.is_ready() {
            machine.handle_ready(now, key);
        }
        machine.handle_end(now, key, Report { reason, ..report });
        drop(machine);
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

    /// The supervisor's device has registered the waker before, for commands and for the request to stop.
    fn poll(self: Pin<&mut Self>, cx: &mut task::Context<'_>) -> Poll<Self::Output> {
        let shell = self.get_mut();
        let now = shell.shared.now();
        if shell.shared.line.is_stopping() {
            shell.shared.machine.lock().handle_stop(now);
        }
        shell.take_reports(now, cx);
        let mut machine = shell.shared.machine.lock();
        // After `take_reports`, which has registered the waker for a later readiness.
        for id in shell.shared.parent.ready.lock().drain(..) {
            if let Some(&mut key) = shell.keys.get_mut(id) {
                machine.handle_ready(now, key);
            }
        }
        machine.handle_time(now);
        machine.take_outputs(&mut shell.outputs);
        let deadline = machine.deadline();
        drop(machine);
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
    /// Children that still run end by their links: without an exit, the supervisor's end is a fault.
    fn drop(&mut self) {
        let mut machine = self.shared.machine.lock();
        let outputs = machine.close();
        let take = |place: &mut Place| (place.work.take(), place.life.take());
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
