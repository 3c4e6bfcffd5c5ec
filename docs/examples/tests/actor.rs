//! The actor example: whatever the order of the threads, the shop sells only what the stock has, and the audit has
//! every message in one order. An actor ends with its last handle.

#[expect(dead_code, reason = "`main`")]
#[path = "../tasks/actor.rs"]
mod example;

use crate::support::to_the_end;
use example::{Actor, Entry, Stock, ToStock, day, start};
use mainspring::{Engine, Seq};
use tokio::runtime::{Builder, Runtime};

fn audit_of(runtime: &Runtime, customers: usize) -> Vec<(Seq, Entry)> {
    let (sold, left, audit) = runtime.block_on(day(customers)).unwrap();
    assert_eq!(sold + left, 20, "what was delivered");
    assert!(sold as usize <= customers);
    audit
}

/// Goal: the audit misses no message, and no effect stands before its cause. Method: many days, on one thread and on
/// several. Each number belongs to a message or to its entry. An entry comes after its message. At no entry has the
/// shop asked the stock for more items than customers had ordered.
#[test]
fn the_audit_has_everything_in_one_order() {
    to_the_end(|| {
        for runtime in [Builder::new_current_thread().build().unwrap(), Runtime::new().unwrap()] {
            for customers in (0..60).step_by(7) {
                let audit = audit_of(&runtime, customers);
                assert_eq!(audit.len(), 2 * customers + 4);
                let of = |(entered, (_, number, _)): &(Seq, Entry)| [entered.get(), number.get()];
                let mut numbers: Vec<u64> = audit.iter().flat_map(of).collect();
                numbers.sort_unstable();
                assert_eq!(numbers, (1..=2 * audit.len() as u64).collect::<Vec<_>>());
                let (mut ordered, mut taken) = (0, 0);
                for (entered, (actor, number, what)) in &audit {
                    assert!(entered > number, "{actor} was told {what}");
                    ordered += u32::from(what.starts_with("Order"));
                    taken += u32::from(what.starts_with("Take"));
                    assert!(taken <= ordered, "an effect before its cause");
                }
                assert_eq!((ordered, taken), (customers as u32, customers as u32));
            }
        }
    });
}

/// Goal: an actor lives as long as it has a handle, and no longer. Method: the test drops the handles one by one and
/// awaits the task after the last. The actor has handled every message.
#[test]
fn an_actor_ends_with_its_last_handle() {
    to_the_end(|| {
        Runtime::new().unwrap().block_on(async {
            let engine = Engine::new();
            let (audit, entries) = engine.channel();
            let (stock, task) = start(&engine, Stock(1), audit.into_shared());
            let other = stock.clone();
            drop(stock);
            assert_eq!(other.ask(ToStock::Take(2)).await, Ok(false));
            assert!(!task.is_finished());
            other.tell(ToStock::Delivered(5)).await.unwrap();
            drop(other);
            assert_eq!(task.await.unwrap().0, 6);
            assert_eq!(entries.len(), 2);
        });
    });
}

/// Panics with the text of its message.
struct Fragile;

impl Actor for Fragile {
    const NAME: &'static str = "fragile";
    type Message = &'static str;
    type Answer = ();

    async fn handle(&mut self, message: &'static str) {
        assert_ne!(message, "break");
    }
}

/// Goal: an actor that panics leaves no caller waiting, and does not disturb other actors. Method: the actor panics
/// during an `ask`, beside a healthy actor.
#[test]
fn asking_an_actor_that_panics_returns_an_error() {
    to_the_end(|| {
        Runtime::new().unwrap().block_on(async {
            let engine = Engine::new();
            let (audit, _entries) = engine.channel();
            let audit = audit.into_shared();
            let (fragile, task) = start(&engine, Fragile, audit.clone());
            let (stock, _stock_task) = start(&engine, Stock(1), audit);
            assert_eq!(fragile.ask("hold").await, Ok(()));
            assert!(fragile.ask("break").await.is_err());
            assert!(task.await.is_err_and(|error| error.is_panic()));
            assert!(fragile.ask("hold").await.is_err());
            let (message, _) = fragile.tell("hold").await.unwrap_err().into_inner();
            assert_eq!(message, "hold");
            assert_eq!(stock.ask(ToStock::Take(1)).await, Ok(true));
        });
    });
}
