//! The messages that wait for a receive. Each queue is a channel of the engine, which assigns their sequence numbers.

use std::collections::{BTreeMap, VecDeque};

use crate::sp::message::{Message, PipeId};
use crate::sp::options::Options;
use crate::sp::protocol::ContextId;
use crate::{Engine, Receiver, Sender};

const SHARED_MAX: usize = 256;
/// Answers cannot apply backpressure, because other contexts use the same pipes. So their queue may hold this many
/// receive buffers.
const ANSWER_BUFFERS: usize = 64;

#[derive(Default)]
struct Queue {
    /// Made at the first message.
    channel: Option<(Sender<Message>, Receiver<Message>)>,
    messages: usize,
    bytes: usize,
}

impl Queue {
    /// Returns whether the message was queued.
    #[inline]
    fn push(&mut self, message: Message, engine: &Engine, name: &str, max: usize) -> bool {
        if self.channel.is_none() {
            // Twice the limit: a protocol may deliver several messages for one frame.
            self.channel = engine.options().name(name).capacity(2 * max).channel().ok();
        }
        let size = message.size();
        let is_queued = self.channel.as_mut().is_some_and(|(tx, _)| tx.try_send(message).is_ok());
        if is_queued {
            self.messages += 1;
            self.bytes += size;
        }
        is_queued
    }

    #[inline]
    fn pop(&mut self) -> Option<Message> {
        let (_, rx) = self.channel.as_mut().filter(|_| self.messages > 0)?;
        let (seq, mut message) = rx.try_recv().ok()?;
        message.seq = Some(seq);
        self.messages -= 1;
        self.bytes -= message.size();
        Some(message)
    }
}

/// The queue that all contexts share, and the answers of each context.
pub(super) struct Queues {
    engine: Engine,
    shared: Queue,
    shared_max: usize,
    /// Set from when the shared queue is full until it is empty, so that reading goes on with a whole batch.
    is_paused: bool,
    /// The requests of a replier that have left the shared queue while their pipe was full, oldest first.
    held: BTreeMap<PipeId, Vec<Message>>,
    /// Requests that were held. They precede the shared queue.
    released: VecDeque<Message>,
    answers: BTreeMap<ContextId, Queue>,
    answers_max: usize,
    pub(super) dropped: u64,
}

impl Queues {
    pub(super) fn new(engine: Engine, answers_max: usize) -> Self {
        Self {
            engine,
            shared: Queue::default(),
            shared_max: SHARED_MAX,
            is_paused: false,
            held: BTreeMap::new(),
            released: VecDeque::new(),
            answers: BTreeMap::new(),
            answers_max,
            dropped: 0,
        }
    }

    /// Limits the shared queue to one message: a pipe of better priority cannot overtake what is queued.
    pub(super) fn stop_reading_ahead(&mut self) {
        self.shared_max = 1;
    }

    /// Returns whether the socket applies backpressure to its pipes.
    pub(super) fn is_paused(&self) -> bool {
        // A pipe is read again only when its held requests are gone. Otherwise they would pile up.
        self.is_paused || !self.released.is_empty()
    }

    pub(super) fn hold(&mut self, pipe: PipeId, request: Message) {
        self.held.entry(pipe).or_default().push(request);
    }

    /// Puts the held requests of a pipe before its later ones. Returns whether there were any.
    pub(super) fn release(&mut self, pipe: PipeId) -> bool {
        let Some(held) = self.held.remove(&pipe) else { return false };
        held.into_iter().rev().for_each(|request| self.released.push_front(request));
        true
    }

    #[inline]
    pub(super) fn deliver(&mut self, message: Message, options: &Options) {
        let max = if options.recv_prefer_new { SHARED_MAX } else { self.shared_max };
        let is_full = |queue: &Queue| queue.messages >= max || queue.bytes > options.recv_buffer;
        while options.recv_prefer_new && is_full(&self.shared) && self.shared.pop().is_some() {
            self.dropped += 1;
        }
        let is_queued = self.shared.push(message, &self.engine, &options.name, SHARED_MAX);
        self.dropped += u64::from(!is_queued);
        self.is_paused = !options.recv_prefer_new && is_full(&self.shared);
    }

    pub(super) fn answer(&mut self, context: ContextId, message: Message, options: &Options) {
        let queue = self.answers.entry(context).or_default();
        let is_queued = queue.messages < self.answers_max
            && queue.bytes / ANSWER_BUFFERS <= options.recv_buffer
            && queue.push(message, &self.engine, &options.name, self.answers_max);
        self.dropped += u64::from(!is_queued);
    }

    #[inline]
    pub(super) fn pop(&mut self, context: ContextId) -> Option<Message> {
        self.answers.get_mut(&context).and_then(Queue::pop).or_else(|| {
            let message = self.released.pop_front().or_else(|| self.shared.pop());
            self.is_paused &= self.shared.messages > 0;
            message
        })
    }

    #[inline]
    pub(super) fn has_answer(&self, context: ContextId) -> bool {
        self.answers.get(&context).is_some_and(|queue| queue.messages > 0)
    }

    /// Returns whether a message waits that any context may take.
    #[inline]
    pub(super) fn has_shared(&self) -> bool {
        self.shared.messages > 0 || !self.released.is_empty()
    }

    #[inline]
    pub(super) fn has_message(&self, context: ContextId) -> bool {
        self.has_shared() || self.has_answer(context)
    }

    pub(super) fn drop_answers(&mut self, context: ContextId) {
        self.answers.remove(&context);
    }

    pub(super) fn clear(&mut self) {
        self.shared = Queue::default();
        self.is_paused = false;
        self.held.clear();
        self.released.clear();
        self.answers.clear();
    }
}
