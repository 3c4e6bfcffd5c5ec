//! The messages of each released version keep their meaning, and spoilt ones are refused.
//!
//! `version_1/` has the upload of `tests/journal/version_1` in small pieces, and then a writer's records, snapshot and
//! prune. Each line of `messages` has a subject and its message. `stream` is that writer's file. `mirror/` is the
//! folder that a mirror of commit f014628c made from these messages. Never write these files again.
//!
//! `version_1_upgraded/` has the stream of the machine that `upgraded` describes, from a real server. `Branch` took
//! over from the killed `Bank`, and `writer/` is its directory after its own kill. Never write these again, either.

use std::fs;
use std::path::Path;

use bytes::Bytes;
use mainspring::journal::durable::Durable;
use mainspring::journal::server_calls::Label;
use mainspring::journal::{Error, Mirror, Postcard, StreamRefusal};

use crate::bank::Branch;
use crate::decoding::check_bytes;
use crate::durable::take_over;
use crate::machine::Machine;
use crate::simulation::World;
use crate::support::{assert_fails, drain, engine_after, messages_of};
use crate::upgraded::{assert_recovered, assert_timers_fire, disk_with, empty_disk};

pub(crate) fn version_1() -> impl Iterator<Item = (&'static str, Bytes)> {
    parse(include_str!("version_1/messages"))
}

/// Returns the subject and the message of each line.
fn parse(messages: &str) -> impl Iterator<Item = (&str, Bytes)> {
    messages.lines().map(|line| {
        let (subject, hex) = line.split_once(' ').unwrap();
        let byte = |at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap();
        (subject, (0..hex.len()).step_by(2).map(byte).collect())
    })
}

pub(crate) fn assert_records_of_version_1(mirror: &Mirror) {
    let (entries, _) =
        drain(&mut mirror.read_after::<String>("quotes/3", Postcard, 9.into()).unwrap());
    assert_eq!(messages_of(&entries), ["short".into(), "long ".repeat(20)]);
    assert_fails!(
        mirror.read_after::<u64>("quotes/3", Postcard, 9.into()),
        Error::OtherType { .. }
    );
}

fn world_of_version_1() -> World {
    world_of(version_1())
}

fn world_of(messages: impl Iterator<Item = (&'static str, Bytes)>) -> World {
    let world = World::default();
    for (index, (subject, bytes)) in (1..).zip(messages) {
        let mut stored = world.lock();
        stored.token = u64::from_str_radix(subject.split('.').nth(2).unwrap(), 16).ok();
        stored.messages.insert(index, (label_of(subject), bytes));
    }
    world
}

fn label_of(subject: &str) -> Label {
    match Vec::from_iter(subject.split('.').skip(3))[..] {
        ["segment", number] => Label::Segment(number.parse().unwrap()),
        ["snapshot", number] => Label::Snapshot(number.parse().unwrap()),
        ["writer"] => Label::Writer,
        ["data"] => Label::Data,
        _ => panic!("{subject}"),
    }
}

#[test]
fn a_stream_of_version_1_is_mirrored_and_its_bookmark_is_read() {
    let world = world_of_version_1();
    let machine = Machine::new(&world);
    assert_records_of_version_1(&machine.mirror().unwrap());
    assert_eq!(machine.disk.folder().latest_snapshot().unwrap(), Some((9.into(), vec![b'9'; 100])));
    assert_eq!(machine.disk.names(".log").len(), 1);

    // Only the bookmark lets a mirror pass over the earlier messages.
    machine.disk.put("stream", Some(include_bytes!("version_1/stream").into()));
    world.lock().messages.pop_first();
    assert_records_of_version_1(&machine.mirror().unwrap());
}

#[test]
fn the_folder_of_a_mirror_of_version_1_is_kept_and_its_standby_takes_over() {
    let world = world_of_version_1();
    let machine = Machine::new(&world);
    let released = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/standby/version_1/mirror");
    for file in fs::read_dir(released).unwrap().map(Result::unwrap) {
        machine.disk.put(file.file_name().to_str().unwrap(), Some(fs::read(file.path()).unwrap()));
    }
    let files = machine.files();

    // A mirror that did not trust its folder would need the first message.
    world.lock().messages.pop_first();
    let mirror = machine.mirror().unwrap();
    assert_records_of_version_1(&mirror);
    assert_eq!(machine.files(), files);

    let builder = machine.claim(mirror).unwrap().into_journal("quotes/3", Postcard).unwrap();
    let engine = engine_after(builder.last());
    let (mut sender, input) = engine.channel::<String>();
    let journal = builder.input(input, |it| it).start(&engine).unwrap();
    journal.wait_for(sender.send_stamped("next".into()).unwrap()).unwrap();
    let (entries, _) = drain(&mut journal.read_after(9.into()).unwrap());
    assert_eq!(messages_of(&entries), ["short".into(), "long ".repeat(20), "next".into()]);
}

fn world_of_upgraded_machine() -> World {
    world_of(parse(include_str!("version_1_upgraded/messages")))
}

fn branch_takes_over(machine: &Machine) -> Durable<Branch> {
    let builder = machine.disk.folder().durable(|| unreachable!());
    let branch = builder.stream(machine.stream()).open().unwrap();
    take_over(machine, &branch);
    branch
}

#[test]
fn a_new_standby_takes_over_from_a_killed_machine_of_0_2_0() {
    let machine = Machine::with(&world_of_upgraded_machine(), empty_disk());
    let branch = branch_takes_over(&machine);
    assert_recovered(&branch);
    assert_timers_fire(&branch, &machine.disk);
}

#[test]
fn a_killed_writer_of_0_2_0_starts_again_in_its_directory_and_hands_over() {
    let world = world_of_upgraded_machine();
    let restarted = Machine::with(&world, disk_with("tests/standby/version_1_upgraded/writer"));
    // A machine that did not trust its directory would need the first message.
    let (index, first) = world.lock().messages.pop_first().unwrap();
    let branch = branch_takes_over(&restarted);
    assert_recovered(&branch);
    world.lock().messages.insert(index, first);
    branch.close().unwrap();

    let next = Machine::with(&world, empty_disk());
    let branch = branch_takes_over(&next);
    assert_recovered(&branch);
    assert_timers_fire(&branch, &next.disk);
}

/// Changes one byte of a message, and gives it a right sum again. It is the last message then.
fn spoil(world: &World, index: u64, change: impl FnOnce(&mut [u8])) {
    let mut stored = world.lock();
    stored.messages.split_off(&(index + 1));
    let bytes = &mut stored.messages.get_mut(&index).unwrap().1;
    let mut body = bytes[..bytes.len() - 4].to_vec();
    change(&mut body);
    *bytes = [&body[..], &crc32fast::hash(&body).to_le_bytes()].concat().into();
}

#[test]
fn a_message_of_a_later_version_is_named() {
    let world = world_of_version_1();
    spoil(&world, 3, |body| body[0] = 2);
    assert_fails!(
        Machine::new(&world).mirror(),
        Error::Stream { reason: StreamRefusal::Version(2), .. }
    );
}

#[test]
fn no_spoilt_message_causes_a_panic_or_damages_a_folder() {
    let mut rng = fastrand::Rng::with_seed(1);
    let short = version_1().filter(|(_, bytes)| bytes.len() < 256);
    let intact = Vec::from_iter(
        short.flat_map(|(_, it)| [&[it.len() as u8 - 4], &it[..it.len() - 4]].concat()),
    );
    assert!(check_bytes(&intact) > 10);
    for _ in 0..200 {
        let mut bytes = intact.clone();
        bytes[rng.usize(..intact.len())] ^= 1 << rng.u8(..8);
        check_bytes(&bytes);

        let world = world_of_version_1();
        let index = rng.u64(2..=world.lock().last());
        spoil(&world, index, |body| body[rng.usize(..body.len())] ^= 1 << rng.u8(..8));
        let machine = Machine::new(&world);
        let mirror =
            machine.disk.folder().mirror(&machine.stream().patience(Default::default())).unwrap();
        let end = crate::machine::finish(mirror.caught_up()).and_then(|_| mirror.close());
        assert!(!matches!(end, Err(Error::Panicked { .. })), "{end:?}");
        assert!(crate::support::check(&machine.disk).damage.is_empty());
    }
}
