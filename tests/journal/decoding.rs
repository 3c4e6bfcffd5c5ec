//! What holds for a segment of any bytes. The fuzzer `journal` uses this file, too.
//!
//! No call panics or hangs. A reader, a check and recovery agree on the last good number, and after a cut all three
//! find an intact journal.

use mainspring::Seq;
use mainspring::journal::{Error, Raw};

use crate::disk::Simulated;

const ID: [u8; 8] = *b"anything";

fn sum(parts: &[&[u8]]) -> [u8; 4] {
    crc32fast::hash(&parts.concat()).to_le_bytes()
}

/// Returns a journal of one segment, by the format of `docs/internals/wire.md`.
///
/// Random bytes never have the right sums. So the input is a list of blocks, which get their sums here: the length of
/// the body, the step to its last number, the step of the time, a byte that may spoil the block, and the body.
fn journal_of(mut input: &[u8]) -> Simulated {
    let zero = 0_u64.to_le_bytes();
    let mut segment = [b"MSPR-LOG\x01\0\0\0", &ID[..], &zero, &zero, b"\x01s\x05bytes"].concat();
    segment.extend(sum(&[&segment]));
    let (mut last, mut time) = (0_u64, 0_u64);
    // A writer's head has the highest number of the blocks that it covers.
    let mut highest = 0;
    while let [len, step, later, spoil, rest @ ..] = input {
        let body;
        (body, input) = rest.split_at(rest.len().min((*len).into()));
        last = if *step == u8::MAX { u64::MAX } else { last.wrapping_add((*step).into()) };
        highest = last.max(highest);
        time = time.wrapping_add_signed(later.cast_signed().into());

        // A wild length has a right sum, too.
        let stated = if *spoil == u8::MAX { u32::MAX >> (later % 16) } else { body.len() as u32 };
        let sizes = [(segment.len() as u32).to_le_bytes(), stated.to_le_bytes()].concat();
        let mut block = [&sizes[..], &last.to_le_bytes(), &time.to_le_bytes()].concat();
        block.extend(sum(&[&ID, &zero, body]));
        block.extend(sum(&[&ID, &zero, &block]));
        block.extend(body);
        if let Some(byte) =
            spoil.checked_sub(200).and_then(|index| block.get_mut(usize::from(index)))
        {
            *byte ^= later;
        }
        segment.extend(block);
    }

    let mut head = [zero, (segment.len() as u64).to_le_bytes(), highest.to_le_bytes()].concat();
    head.extend(sum(&[&ID, &head]));
    let disk = Simulated::default();
    disk.put("00000000000000000000.log", Some(segment));
    disk.put("head", Some(head));
    disk
}

/// Reads all entries. Returns the last number, and the error behind it.
fn read(disk: &Simulated) -> (Seq, Option<Error>) {
    let mut reader = disk.folder().reader("s", Raw, Seq::ZERO).unwrap();
    let mut before = (Seq::ZERO, std::time::UNIX_EPOCH);
    loop {
        match reader.try_recv() {
            Ok(Some(entry)) => {
                assert!(entry.seq > before.0 && entry.time >= before.1);
                before = (entry.seq, entry.time);
            }
            end => return (before.0, end.err()),
        }
    }
}

/// Checks one input. Returns whether the journal has a record, and whether it is intact.
pub(crate) fn check_bytes(input: &[u8]) -> (bool, bool) {
    let disk = journal_of(input);
    let (last, error) = read(&disk);
    let report = disk.folder().check(&mut |_, _| {}).unwrap();
    assert!(
        error.as_ref().is_none_or(|it| it.is_damage() && !report.damage.is_empty()),
        "{error:?}"
    );
    match disk.fork(0).folder().open("s", Raw) {
        Ok(builder) => assert!(builder.last() >= report.last()),
        Err(error) => assert!(error.is_damage() && !report.damage.is_empty(), "{error}"),
    }

    disk.folder().cut(&mut |_, _| {}).unwrap();
    assert_eq!(disk.folder().open("s", Raw).unwrap().last(), report.last());
    assert!(matches!(read(&disk), (last, None) if last == report.last()));
    (last > Seq::ZERO, report.damage.is_empty())
}

#[test]
fn readers_checks_and_recovery_agree_on_any_segment() {
    let mut outcomes = std::collections::BTreeMap::<_, u32>::new();
    for seed in 0..3000 {
        let mut rng = fastrand::Rng::with_seed(seed);
        let mut input = Vec::new();
        for _ in 0..rng.u8(..4) {
            // A message of two bytes, a tick, and a gap.
            input.extend([
                16,
                4,
                3,
                0,
                1,
                2 << 2,
                7,
                7,
                2,
                1,
                1,
                8 << 2 | 2,
                5,
                0,
                0,
                0,
                0,
                0,
                0,
                0,
            ]);
        }
        for _ in 0..rng.u8(..3) {
            if let Some(index) = rng.choice(0..input.len()) {
                input[index] = rng.u8(..) >> (rng.u8(..2) * 5);
            }
        }
        *outcomes.entry(check_bytes(&input)).or_default() += 1;
    }
    assert!(outcomes.len() == 4 && outcomes.values().all(|count| *count > 100), "{outcomes:?}");
}
