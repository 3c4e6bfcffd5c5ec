//! The jobs that receive: the reader in each of its forms, its second worker, and the visitors of the group.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

use mainspring::{Engine, Group, Merge, Progress, Receiver, Seq, SharedReceiver};
use smol::stream::StreamExt;

use super::history::{Message, READER, Receipt};
use super::plan::{Ending, Form, Tracking};
use super::round::{Round, block_on};
use super::scheduler::{Job, pause};
use crate::calls::poll_once;

/// A receiver of any form.
enum Input {
    Plain(Box<Receiver<Message>>),
    Merged(Box<Merge<Message>>),
    Shared(SharedReceiver<Message>),
}

/// Calls a method that all forms have.
macro_rules! each_form {
    ($input:expr, $rx:ident => $call:expr) => {
        match $input {
            Input::Plain($rx) => $call,
            Input::Merged($rx) => $call,
            Input::Shared($rx) => $call,
        }
    };
}

pub(super) fn subscribe(group: &Group<Message>, skips: bool) -> Receiver<Message> {
    if skips { group.subscribe_skipping() } else { group.subscribe() }
}

pub(super) fn progress(
    engine: &Engine,
    rx: &mut Receiver<Message>,
    tracking: Tracking,
) -> Option<Progress> {
    match tracking {
        Tracking::None => None,
        Tracking::Own => Some(rx.progress()),
        Tracking::Collected => {
            let (_, mut ended) = engine.channel::<Message>();
            let both = Progress::from_iter([rx.progress(), ended.progress()]);
            engine.run_until_idle();
            assert!(ended.recv().is_err());
            Some(both)
        }
    }
}

pub(super) fn jobs<'a>(round: &'a Round<'_>, rx: Receiver<Message>) -> Vec<(String, Job<'a>)> {
    let mut jobs: Vec<(String, Job<'a>)> = Vec::new();
    let input = match round.plan.reader.form {
        Form::Plain => Input::Plain(Box::new(rx)),
        Form::Merged => Input::Merged(Box::new(rx.merge(round.engine.channel().1).unwrap())),
        Form::AbandonedStream => {
            let mut rx = rx.into_shared();
            assert!(!poll_once(rx.next()), "nothing was sent yet");
            Input::Shared(rx)
        }
        form @ (Form::TwoWorkers | Form::FailingWorker) => {
            let rx = rx.into_shared();
            let second = rx.clone();
            let work = if form == Form::TwoWorkers { work_in_batches } else { fail_in_first_job };
            jobs.push(("the second worker".to_owned(), Box::new(move || work(round, second))));
            Input::Shared(rx)
        }
    };
    jobs.push(("the reader".to_owned(), Box::new(|| read(round, input))));
    jobs
}

fn read(round: &Round<'_>, mut input: Input) {
    for _ in 0..round.plan.reader.tries {
        if let Ok((seq, message)) = each_form!(&mut input, rx => rx.try_recv()) {
            handle(round, READER, seq, &message);
        }
        pause();
    }

    match (round.plan.reader.ending, input) {
        (Ending::ReadAll, input) => read_all(round, READER, input),
        (Ending::CloseAndReadAll, input) => {
            end(round, READER, || each_form!(&input, rx => rx.close()));
            read_all(round, READER, input);
        }
        (Ending::IntoUnread, Input::Plain(rx)) => {
            let unread = end(round, READER, || rx.into_unread());
            round.record(|history| {
                history.account(READER).unread.extend(unread.iter().map(|it| it.id));
            });
        }
        (_, input) => end(round, READER, || drop(input)),
    }
}

fn read_all(round: &Round<'_>, receiver: usize, mut input: Input) {
    let is_async = round.plan.is_async;
    while let Ok((seq, message)) =
        each_form!(&mut input, rx => if is_async { block_on(rx.recv_async()) } else { rx.recv() })
    {
        handle(round, receiver, seq, &message);
    }
    let missed = each_form!(&input, rx => rx.missed());
    round.record(|history| history.account(receiver).missed = Some(missed as usize));
}

/// Makes the call that ends a receiver, and records when.
fn end<R>(round: &Round<'_>, receiver: usize, call: impl FnOnce() -> R) -> R {
    let (span, result) = round.timed(call);
    round.record(|history| history.account(receiver).end = Some(span));
    result
}

fn handle(round: &Round<'_>, receiver: usize, seq: Seq, message: &Message) {
    // The work takes time, in which a wait for the progress could end too early.
    if round.progress.is_some() {
        pause();
    }
    round.record(|history| {
        let receipt = Receipt { id: message.id, seq, finished: Some(history.now()) };
        history.account(receiver).receipts.push(receipt);
    });
}

fn work_in_batches(round: &Round<'_>, rx: SharedReceiver<Message>) {
    while rx.handle_batch(2, |seq, message| handle(round, READER, seq, &message)).is_ok() {}
}

fn fail_in_first_job(round: &Round<'_>, rx: SharedReceiver<Message>) {
    let Ok((seq, message)) = rx.recv() else { return };
    let receipt = Receipt { id: message.id, seq, finished: None };
    round.record(|history| history.account(READER).receipts.push(receipt));
    pause();

    // Unlike `panic!`, this does not call the hook that fails the round.
    let die = || {
        let _dropped_by_the_panic = rx;
        resume_unwind(Box::new(()))
    };
    catch_unwind::<_, ()>(AssertUnwindSafe(die)).unwrap_err();
}

pub(super) fn visit(round: &Round<'_>, call: usize, skips: bool, closes: bool) {
    let (span, rx) = round.timed(|| subscribe(&round.group, skips));
    round.record(|history| {
        history.account(call).skips = skips;
        history.account(call).joins.push(span);
    });
    pause();

    if !closes {
        round.leave(call, &rx.address());
    }
    // Also after a leave: a receiver that has never had a source would stay open.
    end(round, call, || rx.close());
    read_all(round, call, Input::Plain(Box::new(rx)));
}
