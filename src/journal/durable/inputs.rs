//! The inputs beside the calls.

use std::fmt;

use super::call::Call;
use super::machine::StateMachine;
use super::pending::Caller;
use super::step::CallOf;
use crate::codec::error::AnyError;
use crate::journal::builder::Builder;
use crate::{Engine, Receiver};

/// What the program keeps alive for as long as the writer runs.
pub(super) type Guard = Box<dyn Send>;

/// The program's function.
pub(super) type MakeInputs<M> =
    Box<dyn FnMut(&Engine, &mut Inputs<M>) -> Result<Guard, AnyError> + Send>;

/// Takes the further inputs of a machine, in the function that [`inputs`](super::Builder::inputs) was given.
///
/// Their messages share one order with the calls. A message counts as [handled](crate::Progress) when it is on the
/// disk, and its output is dropped. One that is refused, for its size or for its key, becomes a
/// [gap](StateMachine::on_gap). [`Builder::input`] of the journal has the details.
pub struct Inputs<M: StateMachine>(Option<Builder<CallOf<M>>>);

impl<M: StateMachine> Inputs<M> {
    /// Has the program add its inputs to a journal.
    pub(super) fn collect(
        journal: Builder<CallOf<M>>,
        engine: &Engine,
        make: &mut MakeInputs<M>,
    ) -> Result<(Builder<CallOf<M>>, Guard), AnyError> {
        let mut inputs = Self(Some(journal));
        let kept = make(engine, &mut inputs)?;
        Ok((inputs.0.expect("each call puts the journal back"), kept))
    }

    /// Adds an input: the machine applies what `wrap` makes of each message.
    pub fn add<T: Send + 'static>(
        &mut self,
        from: Receiver<T>,
        mut wrap: impl FnMut(T) -> M::Input + Send + Sync + 'static,
    ) {
        self.add_calls(from, move |message| Call::new(None, wrap(message), Caller::default()));
    }

    /// Adds an input whose messages have keys: `wrap` returns the key and the machine's input.
    ///
    /// A message with a known key is not applied again, and counts as handled. A pool needs that, since it repeats
    /// jobs. All inputs and calls share one table of keys.
    pub fn add_once<T: Send + 'static, K: AsRef<str>>(
        &mut self,
        from: Receiver<T>,
        mut wrap: impl FnMut(T) -> (K, M::Input) + Send + Sync + 'static,
    ) {
        self.add_calls(from, move |message| {
            let (key, input) = wrap(message);
            Call::new(Some(key.as_ref()), input, Caller::default())
        });
    }

    fn add_calls<T: Send + 'static>(
        &mut self,
        from: Receiver<T>,
        wrap: impl FnMut(T) -> CallOf<M> + Send + Sync + 'static,
    ) {
        self.0 = self.0.take().map(|journal| journal.input(from, wrap));
    }
}

impl<M: StateMachine> fmt::Debug for Inputs<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Inputs").finish_non_exhaustive()
    }
}
