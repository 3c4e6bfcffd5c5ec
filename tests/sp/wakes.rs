//! A message wakes one context, and no way of ending a wait leaves a message without a receiver.

use std::pin::Pin;
use std::sync::{Arc, mpsc};
use std::task::{Context, Poll, Wake, Waker};

use mainspring::sp::*;

use crate::support::*;

type Receive<'a> = Pin<Box<dyn Future<Output = Result<Message, Error>> + 'a>>;

/// Pending receives, whose wakers report their numbers.
struct Tasks<'a> {
    receives: Vec<Option<Receive<'a>>>,
    report: mpsc::Sender<usize>,
    woken: mpsc::Receiver<usize>,
}

struct Report(usize, mpsc::Sender<usize>);

impl Wake for Report {
    fn wake(self: Arc<Self>) {
        self.1.send(self.0).ok(); // the test may be over
    }
}

impl<'a> Tasks<'a> {
    fn new(contexts: &'a mut [Socket]) -> Self {
        let start = |context: &'a mut Socket| Some(Box::pin(context.recv_async()) as Receive<'a>);
        let (report, woken) = mpsc::channel();
        let mut tasks = Self { receives: contexts.iter_mut().map(start).collect(), report, woken };
        (0..tasks.receives.len()).for_each(|number| assert!(tasks.poll(number).is_pending()));
        tasks
    }

    fn poll(&mut self, number: usize) -> Poll<Bytes> {
        let waker = Waker::from(Arc::new(Report(number, self.report.clone())));
        let receive = self.receives[number].as_mut().unwrap();
        receive.as_mut().poll(&mut Context::from_waker(&waker)).map(|got| got.unwrap().body)
    }

    fn next_woken(&self) -> usize {
        self.woken.recv_timeout(LONG).expect("no task was woken")
    }
}

#[test]
fn a_message_wakes_one_context() {
    let mut net = Net::new();
    let mut pull = net.socket::<Pull>();
    let mut push = net.peer::<Push>(&mut pull);
    let mut contexts: Vec<_> = (0..100).map(|_| pull.context()).collect();
    let mut tasks = Tasks::new(&mut contexts);
    let mut probe = net.session.create_probe([pull.create_poll_req(true, false)]);
    for _ in 0..10 {
        push.send("job").unwrap();
        assert!(probe.poll(LONG).unwrap()[0].recv);
        assert_eq!(tasks.poll(tasks.next_woken()), Poll::Ready("job".into()));
    }
    net.peer::<Push>(&mut pull); // the I/O thread has done everything before this
    assert_eq!(tasks.woken.try_iter().count(), 0);
}

#[test]
fn a_cancelled_receive_passes_its_wake_up_on() {
    let mut net = Net::new();
    let mut pull = net.socket::<Pull>();
    let mut push = net.peer::<Push>(&mut pull);
    // A wait that has timed out must not take the wake-up either.
    assert_fails!(pull.recv_timeout(SHORT), TimedOut);
    let mut contexts: Vec<_> = (0..4).map(|_| pull.context()).collect();
    let mut tasks = Tasks::new(&mut contexts);
    tasks.receives[0] = None;

    push.send("job").unwrap();
    for _ in 0..2 {
        let woken = tasks.next_woken();
        assert!(tasks.receives[woken].take().is_some());
    }
    assert_eq!(tasks.poll(tasks.next_woken()), Poll::Ready("job".into()));
}

#[test]
fn requests_that_waited_for_their_pipe_reach_as_many_contexts() {
    let mut net = Net::new();
    let mut rep = net.socket::<Rep>();
    let mut client = greeted(&mut rep);
    std::io::Write::write_all(&mut client, &frame(b"\x80\0\0\0ask").repeat(4)).unwrap();
    until(&mut rep, |stats| stats.received.messages == 4);
    expect(&mut rep, "ask");
    rep.send(vec![0; 32 << 20]).unwrap();
    let mut contexts: Vec<_> = (0..3).map(|_| rep.context()).collect();
    let mut tasks = Tasks::new(&mut contexts);

    read_frame(&mut client);
    (0..3).for_each(|_| assert_eq!(tasks.poll(tasks.next_woken()), Poll::Ready("ask".into())));
}
