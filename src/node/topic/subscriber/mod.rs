//! Plain subscribers: each is one member of the topic's group, and gets every broadcast.
//!
//! | file | content |
//! |---|---|
//! | `retained` | the last broadcasts of this node, for late subscribers |
//! | `input`, `copies`, `account` | the publisher's end of a link: what it reads, and what it keeps until that is handled |
//! | `reception` | the subscriber's end of a link |
//! | `forward`, `here` | the task between the group and a subscriber of this node, if one is needed; a new subscriber |

mod account;
mod copies;
mod forward;
mod here;
mod input;
mod reception;
mod retained;

pub(crate) use retained::Retained;

use std::any::Any;
use std::collections::VecDeque;
use std::sync::Arc;

use crate::engine::MemberOptions;
use crate::node::codec::Message;
use crate::node::link::{
    Admission, Admitted, Applicant, Hub, Opened, Pace, ReceiverView, Route, share,
};
use crate::node::reason::Ended;
use crate::node::tasks::BoxFuture;
use crate::{Address, Receiver, Seq};
use account::Account;
use input::Input;
use retained::Replay;

/// What the plain subscribers of one topic share.
pub(crate) struct Subscribers<T: Message> {
    pub(crate) retained: Arc<Retained<T>>,
    pub(crate) pace: Pace,
    /// How many messages the lanes to a subscriber hold.
    pub(crate) capacity: Option<usize>,
}

/// [`Subscribers`] of any type.
pub(crate) trait AnySubscribers: Admission + Any {
    fn retains_any(&self) -> bool;
}

impl<T: Message> AnySubscribers for Subscribers<T> {
    fn retains_any(&self) -> bool {
        !self.retained.is_empty()
    }
}

impl<T: Message> Subscribers<T> {
    /// Adds a member with a name and a share of the keys. It begins `after` a number, or with the next message.
    fn join(
        &self,
        hub: &Hub,
        (name, share): (String, u64),
        after: Option<Seq>,
    ) -> (Receiver<T>, Replay<T>) {
        let group = hub.group.cast();
        if let Some(after) = after {
            return self.retained.admit(&group, (name, share), after);
        }
        let (member, joined_at) = group.admit(name, share, MemberOptions::default());
        let lacks = hub.group.last_broadcast().min(joined_at);
        (member, Replay { begins_after: joined_at, lacks, messages: VecDeque::new() })
    }
}

impl<T: Message> Admission for Subscribers<T> {
    fn admit<'a>(&self, hub: &'a Arc<Hub>, applicant: Applicant<'a>) -> Admitted<'a> {
        let Applicant { node, request, format, has_waited, had_message, .. } = applicant;
        let name = format!("{} at {node}", hub.name);
        let share = share(request.id.as_deref(), node, request.subscription);
        let (member, replay) = self.join(hub, (name, share), request.after);
        let Replay { begins_after: joined_at, lacks, messages } = replay;
        let lacks = if had_message { lacks.max(joined_at) } else { lacks };
        let lacks = if has_waited { lacks } else { lacks.max(hub.sent_earlier) };

        let (address, pace) = (member.address().cast(), self.pace);
        let input = Input::new(member, messages, self.retained.capacity());
        let open = move |remote| {
            if request.after.is_none() {
                hub.check_start_up(node);
            }
            let account = Account::new(hub.clone(), remote, (input, joined_at), format, pace);
            Opened { account: Box::new(account), joined_at, lacks }
        };
        let route = Box::new(InGroup { member: address.clone(), forwarder: None });
        Admitted { address, route, open: Box::new(open) }
    }
}

/// The route to a plain subscriber: a member of the group stands for it.
pub(crate) struct InGroup {
    member: Address<()>,
    /// Set if a task reads the member for a subscriber of this node.
    forwarder: Option<ReceiverView>,
}

impl Route for InGroup {
    fn dismiss(&self, hub: &Hub) {
        hub.dismiss_member(&self.member);
    }

    fn end(&self, hub: &Hub, reason: Ended) {
        if reason != Ended::Removed {
            return self.dismiss(hub);
        }
        hub.group.expel(&self.member);
        hub.count_subscribers();
    }

    fn is_member(&self, hub: &Hub) -> bool {
        hub.group.members().contains(&self.member)
    }

    fn outlasts_leave(&self) -> bool {
        false
    }

    fn forwarder(&self) -> Option<&ReceiverView> {
        self.forwarder.as_ref()
    }

    fn ended(&self) -> BoxFuture<'_, bool> {
        Box::pin(async {
            let Some(member) = &self.forwarder else { return true };
            member.finished().await
        })
    }
}
