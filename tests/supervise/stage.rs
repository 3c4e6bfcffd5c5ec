//! An executor with virtual time on the test's own thread, and children that do what the test tells them.

use std::collections::{HashMap, VecDeque};
use std::future::poll_fn;
use std::panic::resume_unwind;
use std::pin::pin;
use std::sync::Arc;
use std::task::{self, Poll, Wake, Waker};
use std::time::{Duration, Instant};

use mainspring::supervise::{
    Builder, Child, Context, Device, LinkMode, Message, Report, Spawner, Strategy, Supervisor, Task,
};
use parking_lot::Mutex;
use smol::channel::{Sender, bounded};

pub(crate) fn secs(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

/// Polls once.
pub(crate) fn now<F: Future>(future: F) -> Option<F::Output> {
    match pin!(future).poll(&mut task::Context::from_waker(Waker::noop())) {
        Poll::Ready(output) => Some(output),
        Poll::Pending => None,
    }
}

/// A panic that prints nothing.
pub(crate) fn crash<T>() -> T {
    resume_unwind(Box::new("crash"))
}

pub(crate) fn watcher_of(target: &Device) -> Device {
    let watcher = Device::new();
    watcher.link(target, LinkMode::Monitor);
    watcher
}

pub(crate) fn reports(device: &Device) -> Vec<Report> {
    let report = |message| if let Message::Disconnected(it) = message { it } else { panic!() };
    std::iter::from_fn(|| device.receive()).map(report).collect()
}

/// A supervisor with a high intensity.
pub(crate) fn root(strategy: Strategy, children: impl IntoIterator<Item = Child>) -> Builder {
    let builder = Supervisor::builder("root").strategy(strategy).intensity(u32::MAX, secs(1));
    children.into_iter().fold(builder, Builder::child)
}

/// Calls a closure when it is dropped.
pub(crate) struct Defer<F: FnMut()>(pub(crate) F);

impl<F: FnMut()> Drop for Defer<F> {
    fn drop(&mut self) {
        self.0();
    }
}

pub(crate) type Exit = Result<(), &'static str>;

#[derive(Clone)]
pub(crate) struct Stage(Arc<Mutex<World>>, Instant);

#[derive(Default)]
struct World {
    time: Duration,
    timers: Vec<(Duration, Waker)>,
    woken: VecDeque<Arc<Job>>,
    /// The task that is not polled, as if it were stuck.
    frozen: String,
    lives: HashMap<String, (Context, Sender<Exit>)>,
    failing_starts: HashMap<String, u32>,
    log: Vec<String>,
}

struct Job {
    name: String,
    task: Mutex<Option<Task>>,
    stage: Stage,
}

impl Wake for Job {
    fn wake(self: Arc<Self>) {
        self.stage.0.lock().woken.push_back(self.clone());
    }
}

impl Spawner for Stage {
    fn spawn(&self, name: &str, task: Task) -> std::io::Result<()> {
        Arc::new(Job { name: name.into(), task: Some(task).into(), stage: self.clone() }).wake();
        Ok(())
    }

    fn now(&self) -> Instant {
        self.1 + self.0.lock().time
    }

    fn sleep(&self, time: Duration) -> Task {
        let (world, due) = (self.0.clone(), self.0.lock().time + time);
        Box::pin(poll_fn(move |cx| {
            let mut world = world.lock();
            world.timers.push((due, cx.waker().clone()));
            if world.time >= due { Poll::Ready(()) } else { Poll::Pending }
        }))
    }
}

impl Stage {
    pub(crate) fn new() -> Self {
        Self(Arc::default(), Instant::now())
    }

    /// Polls one woken task. False if there is none.
    pub(crate) fn step(&self, choice: usize) -> bool {
        let mut world = self.0.lock();
        let index = choice % world.woken.len().max(1);
        let Some(job) = world.woken.remove(index) else { return false };
        if job.name == world.frozen {
            std::mem::forget(job);
            return true;
        }
        drop(world);
        let waker = Waker::from(job.clone());
        let mut cx = task::Context::from_waker(&waker);
        job.task.lock().take_if(|task| task.as_mut().poll(&mut cx).is_ready());
        true
    }

    fn settle(&self) {
        assert!((0..1_000_000).any(|_| !self.step(0)), "the tasks never come to rest");
    }

    /// Runs the tasks until all wait. Returns the log: `+a` for a start, `-a` for an end, `!a` for a failed start.
    pub(crate) fn run(&self) -> String {
        self.settle();
        std::mem::take(&mut self.0.lock().log).join(" ")
    }

    pub(crate) fn pass(&self, seconds: u64) -> String {
        self.settle();
        let mut world = self.0.lock();
        world.time += secs(seconds);
        let time = world.time;
        let due: Vec<_> = world.timers.extract_if(.., |(due, _)| *due <= time).collect();
        drop(world);
        due.into_iter().for_each(|(_, waker)| waker.wake());
        self.run()
    }

    #[track_caller]
    pub(crate) fn finish<F: Future>(&self, future: F) -> F::Output {
        self.settle();
        now(future).expect("it completes")
    }

    /// Starts a tree, and clears the log.
    pub(crate) fn start(&self, builder: Builder) -> Supervisor {
        let tree = self.finish(builder.start(self)).unwrap();
        self.run();
        tree
    }

    /// A child that returns when it is asked to.
    pub(crate) fn child(&self, name: &str) -> Child {
        self.scripted(name, true)
    }

    /// A child that ignores the request to stop.
    pub(crate) fn deaf(&self, name: &str) -> Child {
        self.scripted(name, false)
    }

    fn scripted(&self, name: &str, obeys: bool) -> Child {
        let shared = self.0.clone();
        Child::task(name, move |cx| {
            let (name, mut world) = (cx.name().to_owned(), shared.lock());
            if let Some(left @ 1..) = world.failing_starts.get_mut(&name) {
                *left -= 1;
                world.log.push(format!("!{name}"));
                crash::<()>();
            }
            let (tell, told) = bounded(1);
            let is_alone = world.lives.insert(name.clone(), (cx.clone(), tell)).is_none();
            world.log.push(format!("+{name}{}", if is_alone { "" } else { " TWICE" }));
            let shared = shared.clone();
            let end = Defer(move || {
                let _life = shared.lock().lives.remove(&name);
                shared.lock().log.push(format!("-{name}"));
            });
            async move {
                let (_end, exit) = (end, async { told.recv().await.unwrap() });
                if obeys { cx.until_stopping(exit).await.unwrap_or(Ok(())) } else { exit.await }
            }
        })
    }

    pub(crate) fn life(&self, name: &str) -> Option<Context> {
        self.0.lock().lives.get(name).map(|(cx, _)| cx.clone())
    }

    /// Tells a child to return, if it runs.
    pub(crate) fn tell(&self, name: &str, exit: Exit) {
        let life = self.0.lock().lives.get(name).cloned();
        life.map(|(_, tell)| tell.try_send(exit));
    }

    pub(crate) fn fail(&self, name: &str) -> String {
        self.tell(name, Err("failure"));
        self.run()
    }

    pub(crate) fn quit(&self, name: &str) -> String {
        self.tell(name, Ok(()));
        self.run()
    }

    pub(crate) fn ready(&self, name: &str) -> String {
        self.life(name).unwrap().ready();
        self.run()
    }

    /// Has the factory of a child panic so many times.
    pub(crate) fn fail_starts(&self, name: &str, times: u32) {
        self.0.lock().failing_starts.insert(name.into(), times);
    }

    pub(crate) fn freeze(&self, name: &str) {
        self.0.lock().frozen = name.into();
    }
}
