//! An order book, with the containers and the types that ordinary programs use, and a plain model of it.

use std::collections::BTreeMap;

use fastrand::Rng;
use mainspring::journal::durable::{CallError, Context, Durable, Previous, StateMachine};
use serde::{Deserialize, Deserializer, Serialize, de};
use serde_json::json;
use slab::Slab;
use slotmap::{DefaultKey, Key, KeyData, SlotMap};

/// A state with so many further bytes is large.
pub(crate) const LARGE: usize = 300_000;

/// A value of each kind that a topic carries.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Note {
    Plain(u32),
    Decimal(Price),
    Json(serde_json::Value),
    Tagged(Filled),
    Computed(Invoice),
    Side(Side),
    Untagged(Limit),
    Flat {
        #[serde(flatten)]
        rest: BTreeMap<String, u32>,
    },
    Sparse {
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        fills: Vec<u32>,
        size: u32,
    },
    Nested(Box<Self>),
}

/// As `rust_decimal::Decimal`, it writes a text, and asks for any value.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(transparent)]
pub(crate) struct Price(pub(crate) String);

impl<'de> Deserialize<'de> for Price {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let value = serde_json::Value::deserialize(from)?;
        value.as_str().map(|it| Self(it.into())).ok_or_else(|| de::Error::custom("no price"))
    }
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "type")]
pub(crate) struct Filled {
    order: u32,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Invoice {
    pub(crate) net: u32,
    #[serde(skip_deserializing)]
    pub(crate) gross: u32,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "side")]
pub(crate) enum Side {
    Buy {
        size: u32,
    },
    /// serde reads no such number within a tagged enum.
    Huge {
        size: u128,
    },
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(untagged)]
pub(crate) enum Limit {
    Ticks(u32),
    Named(String),
}

impl Note {
    pub(crate) const KINDS: u32 = 9;

    pub(crate) fn of(number: u32) -> Self {
        match number % Self::KINDS {
            0 => Self::Plain(number),
            1 => Self::Decimal(Price(format!("{number}.50"))),
            2 => Self::Json(json!({"sizes": [number, null], "venue": "x"})),
            3 => Self::Tagged(Filled { order: number }),
            4 => Self::Computed(Invoice { net: number, gross: 2 * number }),
            5 => Self::Side(Side::Buy { size: number }),
            6 => Self::Untagged(Limit::Named(number.to_string())),
            7 => Self::Flat { rest: BTreeMap::from([("size".into(), number)]) },
            _ => Self::Sparse { fills: Vec::new(), size: number },
        }
    }

    /// Returns the note as a topic delivers it.
    pub(crate) fn delivered(self) -> Self {
        match self {
            Self::Computed(invoice) => Self::Computed(Invoice { gross: 0, ..invoice }),
            note => note,
        }
    }
}

/// Containers that do not save which of their free slots comes next.
#[derive(Serialize, Deserialize)]
pub(crate) enum Orders {
    Slab(Slab<Note>),
    SlotMap(SlotMap<DefaultKey, Note>),
    Hidden(Hidden),
    Pool(Pool),
}

/// Its `Serialize` does not show the name of the slab's type.
#[derive(Default, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct Hidden(Slab<Note>);

/// A program's own slab. Each loading reverses the order of its free slots, so two loadings differ from one.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Pool {
    taken: BTreeMap<u64, Note>,
    #[serde(deserialize_with = "reversed")]
    free: Vec<u64>,
}

fn reversed<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<u64>, D::Error> {
    Vec::deserialize(from).map(|free| free.into_iter().rev().collect())
}

impl Orders {
    fn insert(&mut self, note: Note) -> u64 {
        match self {
            Self::Slab(slab) | Self::Hidden(Hidden(slab)) => slab.insert(note) as u64,
            Self::SlotMap(slots) => slots.insert(note).data().as_ffi(),
            Self::Pool(Pool { taken, free }) => {
                let id = free.pop().unwrap_or(taken.len() as u64);
                taken.insert(id, note);
                id
            }
        }
    }

    fn remove(&mut self, id: u64) -> Option<Note> {
        match self {
            Self::Slab(slab) | Self::Hidden(Hidden(slab)) => slab.try_remove(id as usize),
            Self::SlotMap(slots) => slots.remove(KeyData::from_ffi(id).into()),
            Self::Pool(Pool { taken, free }) => taken.remove(&id).inspect(|_| free.push(id)),
        }
    }

    fn to_map(&self) -> BTreeMap<u64, Note> {
        match self {
            Self::Slab(slab) | Self::Hidden(Hidden(slab)) => {
                slab.iter().map(|(id, it)| (id as u64, it.clone())).collect()
            }
            Self::SlotMap(slots) => {
                slots.iter().map(|(id, it)| (id.data().as_ffi(), it.clone())).collect()
            }
            Self::Pool(pool) => pool.taken.clone(),
        }
    }
}

pub(crate) type MakeOrders = fn() -> Orders;

pub(crate) const POOL: MakeOrders = || Orders::Pool(Pool::default());
pub(crate) const HIDDEN: MakeOrders = || Orders::Hidden(Hidden::default());

/// Returns each container that comes back exactly without a setting, with the further bytes of its state.
pub(crate) fn containers() -> impl Iterator<Item = (MakeOrders, usize)> {
    let real: [MakeOrders; 2] = [|| Orders::Slab(Slab::new()), || Orders::SlotMap(SlotMap::new())];
    real.into_iter().flat_map(|orders| [(orders, 0), (orders, LARGE)]).chain([(POOL, 0)])
}

/// The version that asks for reloads is the later one. Its upgrade drops the chain.
#[derive(Serialize, Deserialize)]
pub(crate) struct Book<const RELOADS: bool> {
    orders: Orders,
    ballast: String,
    chain: Option<Box<Link>>,
    /// How many orders are open. A loading counts them again.
    #[serde(skip)]
    pub(crate) open: usize,
}

#[derive(Serialize, Deserialize)]
struct Link(Option<Box<Self>>);

impl<const RELOADS: bool> Book<RELOADS> {
    pub(crate) fn new(orders: Orders, ballast: usize) -> Self {
        Self { orders, ballast: "x".repeat(ballast), chain: None, open: 0 }
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Order {
    Place(Note),
    Cancel(u64),
    /// Answers with a note that no format brings back.
    AnswerHuge,
    /// Adds so many levels to the state.
    Deepen(u32),
}

/// The id of the order, its note, and how many orders are open.
pub(crate) type Receipt = (u64, Option<Note>, usize);

impl<const RELOADS: bool> StateMachine for Book<RELOADS> {
    const SCHEMA: &str = if RELOADS { "book/2" } else { "book/1" };
    const ALWAYS_RELOADS: bool = RELOADS;
    type Input = Order;
    type Output = Receipt;
    type Event = Receipt;

    fn apply(&mut self, order: Order, cx: &mut Context<Self>) -> Receipt {
        let (id, note) = match order {
            Order::Place(note) => {
                self.open += 1;
                (self.orders.insert(note.clone()), Some(note))
            }
            Order::Cancel(id) => (id, self.orders.remove(id).inspect(|_| self.open -= 1)),
            Order::AnswerHuge => (0, Some(Note::Side(Side::Huge { size: u128::MAX }))),
            Order::Deepen(levels) => {
                (0..levels).for_each(|_| self.chain = Some(Box::new(Link(self.chain.take()))));
                (0, None)
            }
        };
        cx.emit((id, note.clone(), self.open));
        (id, note, self.open)
    }

    fn on_load(&mut self) {
        self.open = self.orders.to_map().len();
    }

    fn previous() -> Option<Previous<Self>> {
        RELOADS.then(|| {
            Previous::new(|old: Book<false>| Self {
                ballast: old.ballast,
                ..Self::new(old.orders, 0)
            })
        })
    }
}

/// What the callers of a book know. The key of a call is its index.
#[derive(Clone, Default)]
pub(crate) struct Ledger {
    open: BTreeMap<u64, Note>,
    answered: Vec<(Order, Receipt)>,
    /// A call that has failed, and is repeated first.
    unanswered: Option<Order>,
}

impl Ledger {
    /// Makes so many calls, unless the machine fails before. Returns whether it still works.
    pub(crate) fn trade<const R: bool>(
        &mut self,
        book: &Durable<Book<R>>,
        rng: &mut Rng,
        count: usize,
    ) -> bool {
        for _ in 0..count {
            // Cancels come in runs, so that several slots are free.
            let cancels = self.answered.len() % 7 >= 4;
            let order =
                self.unanswered.take().unwrap_or_else(|| match rng.choice(self.open.keys()) {
                    Some(id) if cancels => Order::Cancel(*id),
                    _ => Order::Place(Note::of(rng.u32(..1000))),
                });
            match book.call_once(self.answered.len().to_string(), order.clone()) {
                Ok(receipt) => self.note(order, receipt),
                Err(error) => {
                    assert!(matches!(error, CallError::Unknown | CallError::Refused(_)), "{error}");
                    self.unanswered = Some(order);
                    return false;
                }
            }
        }
        true
    }

    fn note(&mut self, order: Order, receipt: Receipt) {
        let (id, note, open) = receipt.clone();
        match &order {
            Order::Place(placed) => {
                assert_eq!(note, Some(placed.clone().delivered()));
                assert_eq!(self.open.insert(id, note.unwrap()), None, "two orders have one id");
            }
            _ => assert_eq!(note, self.open.remove(&id)),
        }
        assert_eq!(open, self.open.len());
        self.answered.push((order, receipt));
    }

    /// Asserts that a book has the orders, and gives the last answers and events again. Each call is answered.
    pub(crate) fn check<const R: bool>(&self, book: &Durable<Book<R>>) {
        book.read(|book| self.check_state(book)).unwrap();
        let first = self.answered.len().saturating_sub(10);
        let mut events = book.events_after(first as u64);
        for (key, (order, receipt)) in self.answered.iter().enumerate().skip(first) {
            assert_eq!(book.call_once(key.to_string(), order.clone()).unwrap(), *receipt);
            assert_eq!(events.try_recv().unwrap().unwrap().1, *receipt);
        }
    }

    pub(crate) fn check_state<const R: bool>(&self, book: &Book<R>) {
        assert_eq!(book.orders.to_map(), self.open);
    }
}
