//! Which refusals end a command, and which are only a note.
//!
//! | what is refused | the command ends if |
//! |---|---|
//! | a subscription, or the sharing of objects | always: it has nothing else to do |
//! | its name | the refusing address has never accepted it |
//! | a connection | no node has ever accepted it; or its own certificate is not valid, and no connection is left |

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use mainspring::node::{Ended, Event, Node, Refusal};
use mainspring::{Receiver, RecvTimeoutError};
use parking_lot::Mutex;

use super::error::Error;
use crate::command::terminal::say;

/// How long a new command that one node refuses waits for another one to accept it.
const OTHER_SEEDS: Duration = Duration::from_secs(1);
/// How many addresses are remembered. Those to join are among the first.
const ADDRESSES_MAX: usize = 1024;

pub(super) struct Refusals {
    /// The command may dial several nodes at its start.
    has_several_seeds: bool,
    /// The first refusal, as long as no node has accepted the command.
    pending: Mutex<Option<(SocketAddr, Refusal)>>,
}

impl Refusals {
    pub(super) fn new(join: &[String]) -> Self {
        let has_name = join.iter().any(|address| address.parse::<SocketAddr>().is_err());
        Self { has_several_seeds: has_name || join.len() > 1, pending: Mutex::default() }
    }

    /// Returns the refusal of a command that ends while it waits for other nodes to accept it.
    pub(super) fn pending(&self) -> Option<Error> {
        self.pending.lock().clone().map(|(address, reason)| Error::Refused { address, reason })
    }

    /// Prints what the user should know. Returns if the command cannot go on, or the node has left.
    pub(super) fn watch(&self, node: &Node, mut events: Receiver<Event>) -> Option<Error> {
        let mut accepted_by = BTreeSet::new();
        let mut gives_up_at = None::<Instant>;
        loop {
            let event = match gives_up_at {
                None => events.recv().ok()?.1,
                Some(at) => match events.recv_timeout(at.saturating_duration_since(Instant::now()))
                {
                    Ok((_, event)) => event,
                    Err(RecvTimeoutError::Timeout) => return self.pending(),
                    Err(_) => return None,
                },
            };

            match event {
                Event::Connected { address, .. } => {
                    if accepted_by.len() < ADDRESSES_MAX {
                        accepted_by.insert(address);
                    }
                    gives_up_at = None;
                    if let Some((address, reason)) = self.pending.lock().take() {
                        note(&Event::Refused { address, has_asked: true, reason });
                    }
                }
                // The subscriber warns of the gap, and goes on.
                Event::Refused { reason: Refusal::Undecodable { .. }, .. } => {}
                Event::Refused { address, has_asked: true, ref reason } => {
                    let is_final = match reason {
                        Refusal::NameTaken { .. } => !accepted_by.contains(&address),
                        Refusal::Certificate(_) if is_shut_out(node) => true,
                        Refusal::OtherSecret
                        | Refusal::Certificate(_)
                        | Refusal::OtherProtocol
                        | Refusal::OtherCluster { .. } => {
                            accepted_by.is_empty() && !self.has_several_seeds
                        }
                        _ => true,
                    };
                    if is_final {
                        return Some(Error::Refused { address, reason: reason.clone() });
                    } else if accepted_by.is_empty() && gives_up_at.is_none() {
                        *self.pending.lock() = Some((address, reason.clone()));
                        gives_up_at = Some(Instant::now() + OTHER_SEEDS);
                    } else {
                        note(&event);
                    }
                }
                Event::Replaced => return Some(Error::Replaced),
                Event::Refused { .. }
                | Event::Unreachable { .. }
                | Event::Unsubscribed {
                    reason: Ended::Down | Ended::Cut, undelivered: 1.., ..
                } => {
                    note(&event);
                }
                _ => {}
            }
        }
    }
}

/// Whether the node has no connection, and no other node will accept its certificate.
fn is_shut_out(node: &Node) -> bool {
    node.check_certificate().is_err()
        && node.stats().peers.iter().all(|peer| peer.round_trip.is_none())
}

fn note(event: &Event) {
    say(format_args!("note: {event}"));
}
