//! The receivers of what is undelivered. A report never waits for them, so a destructor can make one.

use std::any::Any;
use std::sync::{Arc, Weak};

use crate::node::link::message::try_clone;
use crate::sync::Mutex;
use crate::{Address, Engine, Receiver, Sender, TrySendError};

/// How many values a lane holds. Another lane follows a full one.
const LANE: usize = 1 << 12;
/// A receiver with so many unread values gets no further report. It counts those as missed.
const UNREAD_MAX: u64 = 1 << 20;

/// [`Reports`] of any type.
pub(crate) trait AnyReports: Any + Send + Sync {
    fn has_receiver(&self) -> bool;

    /// Keeps the receivers open until the last report.
    fn reporter(&self) -> Reporter;

    /// The receivers close after what they have, as soon as there is no [`Reporter`].
    fn end(&self);
}

pub(crate) struct Reports<T: Send + 'static> {
    /// None after the end.
    own: Mutex<Option<Reporter>>,
    readers: Weak<Readers<T>>,
}

type Readers<T> = Mutex<Vec<Reader<T>>>;

/// Keeps the receivers open, also after the [end](AnyReports::end).
pub(crate) struct Reporter {
    _readers: Option<Arc<dyn Send + Sync>>,
}

struct Reader<T: Send + 'static> {
    address: Address<()>,
    sender: Sender<T>,
}

impl<T: Clone + Send + 'static> Reports<T> {
    pub(crate) fn new() -> Self {
        let own = Arc::<Readers<T>>::default();
        let readers = Arc::downgrade(&own);
        Self { own: Mutex::new(Some(Reporter { _readers: Some(own) })), readers }
    }

    pub(crate) fn subscribe(&self, engine: &Engine, name: String) -> Receiver<T> {
        let channel = engine.options().name(name).capacity(LANE).channel();
        let (sender, receiver) = channel.expect("the capacity is valid");
        // After the end, the sender is dropped, and the receiver closes.
        if let Some(readers) = self.readers.upgrade() {
            let mut readers = readers.lock();
            readers.retain(|reader| !reader.address.has_left());
            readers.push(Reader { address: receiver.address().cast(), sender });
        }
        receiver
    }

    /// Sends a report to all receivers. `None` stands for a value of which there is no copy.
    pub(crate) fn send(&self, values: Vec<Option<T>>) {
        let Some(readers) = self.readers.upgrade() else { return };
        let mut readers = readers.lock();
        let [others @ .., last] = &mut readers[..] else { return };
        for reader in others {
            reader.send(&mut values.iter().map(|value| try_clone(value.as_ref()?)));
        }
        last.send(&mut values.into_iter());
    }
}

impl<T: Send + 'static> AnyReports for Reports<T> {
    fn reporter(&self) -> Reporter {
        Reporter { _readers: self.readers.upgrade().map(|it| it as Arc<dyn Send + Sync>) }
    }

    fn has_receiver(&self) -> bool {
        let is_read = |reader: &Reader<T>| !reader.address.has_left();
        self.readers.upgrade().is_some_and(|readers| readers.lock().iter().any(is_read))
    }

    fn end(&self) {
        self.own.lock().take();
    }
}

impl<T: Send + 'static> Reader<T> {
    fn send(&mut self, values: &mut dyn ExactSizeIterator<Item = Option<T>>) {
        let mut missed = values.len() as u64;
        if self.address.unread() < UNREAD_MAX {
            values.flatten().for_each(|value| {
                missed -= u64::from(push(&mut self.sender, value));
            });
        }
        self.address.add_missed(missed);
    }
}

/// Sends a value without waiting: another lane follows a full one. Returns false if the receiver has gone.
pub(crate) fn push<T: Send + 'static>(sender: &mut Sender<T>, value: T) -> bool {
    match sender.try_send(value) {
        Err(TrySendError::Full(value)) => {
            *sender = sender.new_lane();
            sender.try_send(value).is_ok()
        }
        sent => sent.is_ok(),
    }
}
