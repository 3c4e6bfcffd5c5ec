//! A deterministic machine recovers exactly, also if a container comes back in another inner order.

use std::time::Duration;

use fastrand::Rng;
use mainspring::journal::durable::{Builder, Durable, Replay};
use mainspring::journal::{Codec, Record};

use crate::bank::{Bank, Input, Note, Rules, add_all, crash, let_pass, open, snapshots};
use crate::book::{Book, HIDDEN, LARGE, Ledger, MakeOrders, POOL, containers};
use crate::disk::{Fault, Simulated};
use crate::effort::repeats;

fn on<const R: bool>(disk: &Simulated, (orders, ballast): (MakeOrders, usize)) -> Builder<Book<R>> {
    disk.folder().durable(move || Book::new(orders(), ballast))
}

fn fail_after(disk: &Simulated, calls: usize, fault: Fault) {
    let mut state = disk.state();
    state.fault = Some((state.calls.len() + calls, fault));
}

fn catch_up<const R: bool>(follower: &mut Replay<Book<R>>) -> &Book<R> {
    while follower.try_recv().unwrap().is_some() {}
    follower.state()
}

#[test]
fn each_order_keeps_its_id_and_its_value_through_kills_with_a_small_state_and_a_large_one() {
    for (seed, container) in containers().enumerate() {
        let (mut rng, mut ledger, mut disk) =
            (Rng::with_seed(seed as u64), Ledger::default(), Simulated::default());
        for _ in 0..repeats(50) {
            let builder = on::<false>(&disk, container).history(Duration::MAX, 2_000_000);
            let book = builder.snapshot_every(rng.u64(5..30)).open().unwrap();
            assert!(ledger.trade(&book, &mut rng, 3));
            ledger.check(&book);

            fail_after(&disk, rng.usize(..400), Fault::Kill);
            for _ in 0..4 {
                let count = rng.usize(..12);
                ledger.trade(&book, &mut rng, count);
                book.save().ok();
            }
            assert_eq!(book.stats().differences, 0);
            disk = crash(book, &disk);
        }

        // A copy passes all reloads without their files.
        let book = on::<false>(&disk, container).open().unwrap();
        ledger.trade(&book, &mut rng, 1);
        ledger.check_state(catch_up(
            &mut disk.folder().replay::<Book<false>>(snapshots(&disk)[0].into()).unwrap(),
        ));
    }
}

#[test]
fn a_crash_or_a_failure_at_each_step_of_a_snapshot_changes_no_id() {
    let (mut rng, mut before, disk) = (Rng::with_seed(1), Ledger::default(), Simulated::default());
    let book = on::<false>(&disk, (POOL, 0)).open().unwrap();
    before.trade(&book, &mut rng, 7);
    book.save().unwrap();
    before.trade(&book, &mut rng, 7);
    let disk = crash(book, &disk);

    for fault in [Fault::Kill, Fault::Once] {
        for step in 0.. {
            let (disk, mut ledger) = (disk.fork(step as u64), before.clone());
            let book = on::<false>(&disk, (POOL, 0)).history(Duration::ZERO, 0).open().unwrap();
            let mut follower = disk.folder().replay::<Book<false>>(14.into()).unwrap();
            fail_after(&disk, step, fault);
            book.save().ok();
            let is_past_the_end = disk.state().fault.take().is_some();
            if fault == Fault::Once {
                // The second attempt reloads again, before the same record. It fails after a failed sync of the names.
                book.save().ok();
                assert!(ledger.trade(&book, &mut rng, 3));
                ledger.check_state(catch_up(&mut follower));
            }

            let book = on::<false>(&crash(book, &disk), (POOL, 0)).open().unwrap();
            assert!(ledger.trade(&book, &mut rng, 2));
            ledger.check(&book);
            if is_past_the_end {
                assert!(step > 20);
                break;
            }
        }
    }
}

/// Makes some calls with two snapshots between them. Returns the reloads and the differences.
fn trade_and_save<const R: bool>(book: &Durable<Book<R>>, ledger: &mut Ledger) -> (u64, u64) {
    for _ in 0..2 {
        ledger.trade(book, &mut Rng::with_seed(1), 7);
        book.save().unwrap();
    }
    (book.stats().reloads, book.stats().differences)
}

#[test]
fn a_large_state_is_reloaded_for_a_hidden_slab_or_by_the_constant() {
    let hidden = on::<false>(&Simulated::default(), (HIDDEN, LARGE)).open().unwrap();
    assert_eq!(trade_and_save(&hidden, &mut Ledger::default()), (2, 0));
    let asking = on::<true>(&Simulated::default(), (POOL, LARGE)).open().unwrap();
    assert_eq!(trade_and_save(&asking, &mut Ledger::default()), (2, 0));
}

#[test]
fn a_large_state_is_reloaded_once_a_replay_has_differed_also_after_a_restart() {
    let (disk, mut ledger) = (Simulated::default(), Ledger::default());
    let book = on::<false>(&disk, (POOL, LARGE)).open().unwrap();
    assert_eq!(trade_and_save(&book, &mut ledger), (1, 1));
    assert_eq!(trade_and_save(&book, &mut ledger), (3, 1));

    let book = on::<false>(&crash(book, &disk), (POOL, LARGE)).open().unwrap();
    assert_eq!(trade_and_save(&book, &mut ledger), (2, 0));
    ledger.check(&book);
}

#[test]
fn a_follower_agrees_across_closes_and_an_upgrade() {
    let (mut rng, mut ledger, disk) = (Rng::with_seed(2), Ledger::default(), Simulated::default());
    for _ in 0..3 {
        ledger.trade(&on::<false>(&disk, (POOL, 0)).open().unwrap(), &mut rng, 7);
    }
    ledger.check_state(catch_up(&mut disk.folder().replay::<Book<false>>(0.into()).unwrap()));

    // The writer converts a state that it has loaded, and the copy one that it has replayed.
    let book = on::<true>(&disk, (POOL, 0)).open().unwrap();
    ledger.trade(&book, &mut rng, 3);
    disk.put(&disk.names(".snapshot").pop().unwrap(), None);
    ledger.check_state(catch_up(&mut disk.folder().replay::<Book<true>>(21.into()).unwrap()));
}

#[test]
fn a_tick_after_a_reload_tells_of_it_and_is_still_a_tick() {
    let disk = Simulated::default();
    let bank = open(&disk);
    bank.call(Input::Lend(5, 10)).unwrap();
    bank.close().unwrap();
    let_pass(&disk, 10);
    let bank = open(&disk);
    add_all(&bank, [1]);

    let mut raw = disk.folder().reader("durable/2:bank/1", Stored, 1.into()).unwrap();
    assert_eq!(raw.recv().unwrap().unwrap().record, Record::Message(1));
    let mut copy = disk.folder().replay::<Bank>(1.into()).unwrap();
    assert_eq!((copy.recv().unwrap().call, copy.state().balance), (None, 0));
}

/// Reads the count of the reloads in a message.
struct Stored;

impl Codec<u32> for Stored {
    fn name(&self) -> &str {
        "postcard"
    }

    fn encode(
        &self,
        _: &u32,
        _: &mut Vec<u8>,
    ) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
        unreachable!("the test only reads")
    }

    fn decode(&self, bytes: &[u8]) -> Result<u32, Box<dyn std::error::Error + Send + Sync>> {
        let ((_digest, reloads), _) = postcard::take_from_bytes::<(Option<u64>, u32)>(bytes)?;
        Ok(reloads)
    }
}

#[test]
fn a_snapshot_has_the_state_that_reads_have_seen() {
    let (disk, rules) = (Simulated::default(), Rules::new());
    let bank = rules.on(&disk).open().unwrap();
    // No output shows the note, and a replay would make another one.
    rules.set(|it| it.signature = "seen");
    bank.call(Input::Note(Note(String::new()))).unwrap();
    rules.set(|it| it.signature = "replayed");
    let seq = bank.save().unwrap();
    assert_eq!(disk.folder().replay::<Bank>(seq).unwrap().state().notes[0].0, "seen");
}
