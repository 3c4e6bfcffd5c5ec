//! A subscriber, a worker or a server. It notes a message as finished in the poll in which it tells the node so.

use std::collections::VecDeque;
use std::time::Duration;

use mainspring::node::{Delivery, Gap};
use mainspring::{Event, Receiver, Reply};
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

use super::{Fill, Note, Part, Position, Role, note};
use crate::message::{Flaw, Job, LONG_TEXTS};
use crate::step::Sub;

pub struct Player {
    pub sub: Sub,
    pub role: Role,
    pub is_stalled: watch::Receiver<bool>,
}

/// What a receiver yields.
pub trait Task: Send + Sync + 'static {
    fn receive(&self, sub: Sub);
    fn finish(self, sub: Sub, role: Role);
}

impl Task for Delivery<Job> {
    fn receive(&self, sub: Sub) {
        let job = self.message.clone();
        let position = Some(Position { node: self.node.life(), job: job.id, seq: self.seq });
        note(Note::Received { sub, job, position, repeats: self.repeats });
    }

    fn finish(self, sub: Sub, _: Role) {
        note(Note::Finished { sub, job: self.message.id, repeats: self.repeats });
    }
}

impl Task for (Job, Reply<Fill>) {
    fn receive(&self, sub: Sub) {
        note(Note::Received { sub, job: self.0.clone(), position: None, repeats: 0 });
    }

    fn finish(self, sub: Sub, role: Role) {
        let (request, reply) = self;
        let is_careless = role.part == Part::Server { is_careless: true };
        let load = match fastrand::u8(..12) {
            0 if is_careless => None,
            1 if is_careless => Some(Job::new(0, Flaw::SerializeFails)),
            2 if is_careless => Some(Job::new(0, Flaw::DeserializeFails)),
            3 if is_careless => Some(Job::new(LONG_TEXTS[0], Flaw::None)),
            _ => Some(Job::new(fastrand::usize(..40), Flaw::None)),
        };
        let fill = load.map(|load| Fill { request: request.id, server: sub, load });

        let was_closed = reply.is_closed();
        note(Note::Replied { sub, job: request.id, fill: fill.clone(), was_closed });
        if let Some(fill) = fill {
            reply.send(fill).ok();
        }
    }
}

impl Player {
    /// Reads until the receiver closes, and finishes what it holds then.
    pub async fn run(mut self, mut receiver: Receiver<impl Task>) {
        let Self { sub, role, .. } = self;
        let is_server = matches!(role.part, Part::Server { .. });
        let is_stage = role.is_greedy && !is_server;
        if is_stage {
            receiver.stage();
        }

        let work = || Instant::now() + Duration::from_millis(fastrand::u64(..=role.work_ms));
        let mut held = VecDeque::new();
        let mut due = work();
        let mut is_open = true;
        loop {
            let receives = is_open && (role.is_greedy || held.is_empty());
            tokio::select! {
                biased;
                event = receiver.recv_event_async(), if receives => match event {
                    Ok(Event::Message(seq, task)) => {
                        task.receive(sub);
                        if held.is_empty() {
                            due = work();
                        }
                        held.push_back((seq, task));
                    }
                    Ok(Event::Notice(_, notice)) => {
                        let gap = notice.get::<Gap>().expect("each notice is a gap").clone();
                        note(Note::Gap { sub, gap });
                    }
                    Ok(_) => {}
                    Err(_) => is_open = false,
                },
                () = self.work_until(due), if !held.is_empty() => {
                    // A server answers in any order.
                    let index = if is_server { fastrand::usize(..held.len()) } else { 0 };
                    let (seq, task) = held.remove(index).unwrap();
                    task.finish(sub, role);
                    if is_stage {
                        receiver.handled(seq);
                    }
                    due = work();
                }
                else => break,
            }
        }
        note(Note::Closed { sub });
    }

    async fn work_until(&mut self, due: Instant) {
        if due > Instant::now() {
            // Simulated time: this is the player's work, not a wait for an event.
            sleep_until(due).await;
        }
        self.is_stalled.wait_for(|is_stalled| !is_stalled).await.unwrap();
    }
}
