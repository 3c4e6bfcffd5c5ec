//! The machine of the tests, in two versions. A test can change its rules from outside, which no real one may allow.

use std::sync::{Arc, mpsc};
use std::time::{Duration, SystemTime};

use mainspring::journal::Timers;
use mainspring::journal::durable::{Builder, Context, Durable, Events, Previous, StateMachine};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize, Serializer};

use crate::disk::{Fault, Simulated};

/// No wait of a test that passes takes so long.
pub(crate) const LONG: Duration = Duration::from_secs(60);

/// Asserts that a result is an error of this form.
macro_rules! assert_fails {
    ($result:expr, $($form:tt)+) => {
        match $result {
            Ok(_) => panic!("it has succeeded"),
            Err(error) => assert!(matches!(&error, $($form)+), "{error:?}"),
        }
    };
}
pub(crate) use assert_fails;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Input {
    Add(i64),
    /// Adds an amount, and takes it back after so many seconds.
    Lend(i64, u32),
    Panic,
    Note(Note),
}

/// A text that may not be serialized, or that panics then.
#[derive(Clone, Debug, PartialEq, Deserialize)]
pub(crate) struct Note(pub(crate) String);

impl Serialize for Note {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        assert!(self.0 != "panics", "as it was told");
        if self.0 == "fails" {
            Err(serde::ser::Error::custom("as it was told"))
        } else {
            to.serialize_newtype_struct("Note", &self.0)
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Receipt {
    /// It counts the inputs.
    pub(crate) count: u64,
    pub(crate) balance: i64,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Event {
    Added(i64),
    /// The loan of the input with this count.
    Repaid(u64),
    Missed(Option<u64>),
}

type Hook = Arc<dyn Fn() + Send + Sync>;

#[derive(Clone, Default)]
pub(crate) struct Switches {
    /// Is added to the amount 13.
    pub(crate) bonus: i64,
    /// Is added to each note.
    pub(crate) signature: &'static str,
    pub(crate) is_mended: bool,
    /// Whether the state refuses to be serialized.
    pub(crate) is_unsavable: bool,
    pub(crate) on_apply: Option<Hook>,
    pub(crate) on_save: Option<Hook>,
}

static SWITCHES: Mutex<Vec<Switches>> = Mutex::new(Vec::new());

/// Names the switches of one test. The default has none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Deserialize)]
#[serde(transparent)]
pub(crate) struct Rules(Option<usize>);

impl Rules {
    pub(crate) fn new() -> Self {
        let mut all = SWITCHES.lock();
        all.push(Switches::default());
        Self(Some(all.len() - 1))
    }

    pub(crate) fn set(self, change: impl FnOnce(&mut Switches)) {
        change(&mut SWITCHES.lock()[self.0.unwrap()]);
    }

    fn get(self) -> Switches {
        self.0.map(|index| SWITCHES.lock()[index].clone()).unwrap_or_default()
    }

    /// Has the next saves wait for the test. Returns what tells that one waits, and what lets them go on by its drop.
    pub(crate) fn hold_saves(self) -> (mpsc::Receiver<()>, mpsc::Sender<()>) {
        let ((entered, entries), (permit, permits)) = (mpsc::channel(), mpsc::channel());
        let permits = Mutex::new(permits);
        self.set(|it| {
            it.on_save =
                Some(Arc::new(move || _ = entered.send(()).map(|()| permits.lock().recv())));
        });
        (entries, permit)
    }

    pub(crate) fn on(self, disk: &Simulated) -> Builder<Bank> {
        disk.folder().durable(move || Bank { rules: self, ..Bank::default() })
    }
}

impl Serialize for Rules {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        self.get().on_save.inspect(|hook| hook());
        if self.get().is_unsavable {
            return Err(serde::ser::Error::custom("as it was told"));
        }
        self.0.serialize(to)
    }
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Bank {
    pub(crate) rules: Rules,
    pub(crate) count: u64,
    pub(crate) balance: i64,
    pub(crate) loans: Timers<(u64, i64)>,
    pub(crate) notes: Vec<Note>,
}

impl Bank {
    fn book(&mut self, input: Input, time: SystemTime) -> (Receipt, Event) {
        let switches = self.rules.get();
        switches.on_apply.inspect(|hook| hook());
        self.count += 1;
        let amount = match input {
            Input::Add(13) => 13 + switches.bonus,
            Input::Add(amount) => amount,
            Input::Lend(amount, seconds) => {
                self.loans.set((self.count, amount), time + Duration::from_secs(seconds.into()));
                amount
            }
            Input::Panic if switches.is_mended => 0,
            Input::Panic => panic!("as it was told"),
            Input::Note(note) if note.0 == "spoil" => {
                self.notes.push(Note("fails".into()));
                0
            }
            Input::Note(note) => {
                self.notes = vec![Note(note.0 + switches.signature)];
                0
            }
        };
        self.balance += amount;
        (Receipt { count: self.count, balance: self.balance }, Event::Added(amount))
    }

    fn repay(&mut self, time: SystemTime) -> Option<Event> {
        let (count, amount) = self.loans.take_due(time)?;
        self.balance -= amount;
        Some(Event::Repaid(count))
    }
}

impl StateMachine for Bank {
    const SCHEMA: &str = "bank/1";
    type Input = Input;
    type Output = Receipt;
    type Event = Event;

    fn apply(&mut self, input: Input, cx: &mut Context<Self>) -> Receipt {
        let (receipt, event) = self.book(input, cx.time());
        cx.emit(event);
        receipt
    }

    fn next_timer(&self) -> Option<SystemTime> {
        self.loans.first()
    }

    fn on_timer(&mut self, cx: &mut Context<Self>) {
        while let Some(event) = self.repay(cx.time()) {
            cx.emit(event);
        }
    }

    fn on_gap(&mut self, missed: Option<u64>, cx: &mut Context<Self>) {
        cx.emit(Event::Missed(missed));
    }
}

/// Version 2 records another type, and answers with a further field.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Branch {
    pub(crate) bank: Bank,
    /// The count at the upgrade.
    pub(crate) since: u64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Order {
    pub(crate) teller: u8,
    pub(crate) input: Input,
}

impl From<Input> for Order {
    fn from(input: Input) -> Self {
        Self { teller: 1, input }
    }
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Slip {
    #[serde(default)]
    pub(crate) teller: u8,
    pub(crate) balance: i64,
    pub(crate) count: u64,
}

impl From<Slip> for Receipt {
    fn from(Slip { count, balance, .. }: Slip) -> Self {
        Self { count, balance }
    }
}

impl StateMachine for Branch {
    const SCHEMA: &str = "bank/2";
    type Input = Order;
    type Output = Slip;
    type Event = Event;

    fn apply(&mut self, Order { teller, input }: Order, cx: &mut Context<Self>) -> Slip {
        let (Receipt { count, balance }, event) = self.bank.book(input, cx.time());
        cx.emit(event);
        Slip { teller, balance, count }
    }

    fn next_timer(&self) -> Option<SystemTime> {
        self.bank.loans.first()
    }

    fn on_timer(&mut self, cx: &mut Context<Self>) {
        while let Some(event) = self.bank.repay(cx.time()) {
            cx.emit(event);
        }
    }

    fn previous() -> Option<Previous<Self>> {
        Some(Previous::new(|bank: Bank| Self { since: bank.count, bank }).outputs_by_name())
    }
}

pub(crate) fn on(disk: &Simulated) -> Builder<Bank> {
    Rules::default().on(disk)
}

pub(crate) fn open(disk: &Simulated) -> Durable<Bank> {
    on(disk).open().unwrap()
}

/// Makes a call for each amount, so that each has a block of its own.
pub(crate) fn add_all(bank: &Durable<Bank>, amounts: impl IntoIterator<Item = i64>) {
    amounts.into_iter().for_each(|amount| _ = bank.call(Input::Add(amount)).unwrap());
}

pub(crate) fn balance(bank: &Durable<Bank>) -> i64 {
    bank.read(|bank| bank.balance).unwrap()
}

/// Kills the process of a machine, and returns its disk after a loss of power.
pub(crate) fn crash<M: StateMachine>(machine: Durable<M>, disk: &Simulated) -> Simulated {
    {
        let mut state = disk.state();
        state.fault = Some((state.calls.len(), Fault::Kill));
    }
    drop(machine);
    disk.after_power_loss(1)
}

/// Moves both clocks.
pub(crate) fn let_pass(disk: &Simulated, seconds: u64) {
    let mut state = disk.state();
    state.nanos += seconds * 1_000_000_000;
    state.monotonic += Duration::from_secs(seconds);
}

pub(crate) fn drain(events: &mut Events<Event>) -> Vec<(u64, Event)> {
    std::iter::from_fn(|| events.try_recv().unwrap()).collect()
}

/// Returns the numbers of the snapshots.
pub(crate) fn snapshots(disk: &Simulated) -> Vec<u64> {
    disk.names(".snapshot").iter().map(|name| name[..20].parse().unwrap()).collect()
}
