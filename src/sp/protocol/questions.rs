//! The requests or surveys that wait for answers: at most one for each context.

use std::collections::BTreeMap;

use super::machine::ContextId;
use super::tags;
use crate::sp::message::Message;

#[derive(Debug)]
pub(super) struct Questions<T> {
    next_id: u32,
    by_id: BTreeMap<u32, (ContextId, T)>,
    ids: BTreeMap<ContextId, u32>,
}

impl<T> Default for Questions<T> {
    /// Starts at a random id, so that a restarted process does not take the answers of its predecessor.
    fn default() -> Self {
        Self { next_id: fastrand::u32(..), by_id: BTreeMap::new(), ids: BTreeMap::new() }
    }
}

impl<T> Questions<T> {
    /// Replaces the question of a context. `send` gets the message with a new id, and returns the state to keep.
    pub(super) fn ask(
        &mut self,
        context: ContextId,
        message: Message,
        send: impl FnOnce(Message) -> T,
    ) {
        self.remove(context);
        let id = loop {
            let id = self.next_id | tags::BOTTOM;
            self.next_id = id.wrapping_add(1);
            if !self.by_id.contains_key(&id) {
                break id;
            }
        };
        let question = Message::from(message.body).with_header(id.to_be_bytes().to_vec());
        self.by_id.insert(id, (context, send(question)));
        self.ids.insert(context, id);
    }

    pub(super) fn remove(&mut self, context: ContextId) {
        if let Some(id) = self.ids.remove(&context) {
            self.by_id.remove(&id);
        }
    }

    pub(super) fn of(&self, context: ContextId) -> Option<&T> {
        self.ids.get(&context).map(|id| &self.by_id[id].1)
    }

    pub(super) fn answered_by(&self, answer: &Message) -> Option<&(ContextId, T)> {
        self.by_id.get(&tags::top(answer)?)
    }

    pub(super) fn with_id(&mut self, id: u32) -> Option<&mut (ContextId, T)> {
        self.by_id.get_mut(&id)
    }

    pub(super) fn iter_mut(&mut self) -> impl Iterator<Item = &mut (ContextId, T)> {
        self.by_id.values_mut()
    }
}
