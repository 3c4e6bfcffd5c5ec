//! Rivals, and servers that freeze, fail or lose messages.

use std::io::{self, Read};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::process::Command;
use std::time::Duration;
use std::{fs, thread};

use mainspring::Seq;
use mainspring::journal::{Error, Mirror, Raw, Reader, Record, Role, Stream};
use serde_json::{Value, json};

use super::Site;
use crate::machine::{LEASE, finish, writer_of};
use crate::support::{LONG, SCHEMA, assert_fails, drain, message, messages, messages_of};

/// A standby claims as soon as it has the mark of a close, which all three get at the same moment.
#[test]
fn of_three_that_claim_at_once_one_wins_each_time() {
    let Some(mut site) = Site::start(3) else { return };
    site.stream = site.stream.lease(LEASE);
    let stand_by = |name| {
        let mirror = site.mirror(name);
        mirror.stand_by(name);
        (name, mirror)
    };
    let (mut name, mut writer) = ("a", site.writer("a"));
    let mut standbys = Vec::from(["b", "c", "d"].map(stand_by));
    let rounds = std::env::var("MAINSPRING_CLAIMS").map_or(50, |it| it.parse().unwrap());
    for round in 1..=rounds {
        assert_eq!(writer.store(message(round)).unwrap().get(), round as u64);
        assert!(standbys.iter().all(|(_, it)| it.stats().role == Role::Standby));
        drop(writer);

        let claims = standbys.iter().map(|(_, it)| Box::pin(it.claimed()));
        let (_, index, _) = finish(futures_util::future::select_all(claims));
        let (winner, mirror) = std::mem::replace(&mut standbys[index], stand_by(name));
        (name, writer) = (winner, writer_of(mirror).unwrap());
    }
    assert_eq!(
        messages_of(&drain(&mut writer.journal.read_after(Seq::ZERO).unwrap()).0),
        messages(1..=rounds)
    );
}

#[test]
fn beside_a_frozen_or_killed_server_both_go_on_without_a_takeover() {
    let Some(mut site) = Site::start(3) else { return };
    let (mut writer, standby) = (site.writer("a"), site.mirror("b"));
    standby.stand_by("b");
    let mut reader = standby.read_after(SCHEMA, Raw, Seq::ZERO).unwrap();
    let mut pass = |index| {
        writer.store_all([index]);
        assert_eq!(
            reader.recv_timeout(LONG).unwrap().unwrap().record,
            Record::Message(message(index))
        );
    };

    // Both are connected to the first server. The standby's consumer is the newest one.
    let of_consumer = |site: &Site| {
        let list = site.api("CONSUMER.LIST", &Value::Null);
        let newest =
            list["consumers"].as_array().unwrap().iter().max_by_key(|it| it["created"].as_str());
        newest.unwrap()["cluster"]["leader"].as_str().unwrap()[1..].parse().unwrap()
    };
    let mut frozen = vec![of_consumer(&site), 0];
    frozen.dedup();
    for server in frozen {
        site.signal(server, "STOP");
        pass(server);
        site.signal(server, "CONT");
        site.heal();
    }
    let leader = site.leader();
    site.cluster.servers[leader].kill();
    pass(3);
    assert!(writer.journal.stats().retries > 0 && standby.stats().retries > 0);
    assert_eq!(site.stream.status().unwrap().servers.iter().filter(|it| !it.is_current).count(), 1);
    standby.close().unwrap();
}

#[test]
fn without_a_majority_no_reader_gets_the_pending_block() {
    let Some(mut site) = Site::start(3) else { return };
    let mirror = site.mirror("b");
    let impatient = site.stream.clone().patience(Duration::from_secs(3)).lease(LEASE);
    let mut writer = writer_of(Mirror::open(site.folder("a"), &impatient).unwrap()).unwrap();
    writer.store_all([1]);
    let mut reader = mirror.read_after(SCHEMA, Raw, Seq::ZERO).unwrap();
    reader.recv().unwrap();

    let leader = site.leader();
    [1, 2].into_iter().for_each(|step| site.cluster.servers[(leader + step) % 3].kill());
    assert_fails!(writer.store(message(2)), Error::Unreachable { .. });
    assert_eq!(reader.try_recv().unwrap(), None);
    let mut stored = Reader::open_raw(site.folder("a"), Seq::ZERO).unwrap();
    assert_eq!(messages_of(&drain(&mut stored).0), messages([1]));

    site.heal();
    // The pending block may be stored or not. The confirmed one is there.
    let mut healed = site.mirror("c").read_after(SCHEMA, Raw, Seq::ZERO).unwrap();
    let found = messages_of(&drain(&mut healed).0);
    assert!(found == messages([1]) || found == messages(1..=2), "{found:?}");
    mirror.close().unwrap();
}

#[test]
fn after_a_disk_was_set_back_a_folder_with_the_lost_records_has_diverged() {
    let Some(mut site) = Site::start(1) else { return };
    site.writer("a").store_all([1]);
    let (disk, backup) = (site.cluster.servers[0].disk(), site.folder("backup"));
    site.cluster.servers[0].kill();
    assert!(Command::new("cp").arg("-R").args([&disk, &backup]).status().unwrap().success());
    site.heal();
    site.writer("a").store_all([2]);
    site.cluster.servers[0].kill();
    fs::remove_dir_all(&disk).and_then(|()| fs::rename(backup, &disk)).unwrap();
    site.heal();

    let impatient = site.stream.clone().patience(Duration::from_secs(2));
    assert_fails!(Mirror::open(site.folder("a"), &impatient), Error::Diverged { .. });
    site.writer("b").store_all(3..=4);
    assert_fails!(Mirror::open(site.folder("a"), &site.stream), Error::Diverged { .. });
}

#[test]
fn no_reader_passes_a_message_that_was_removed() {
    let Some(site) = Site::start(1) else { return };
    site.writer("a").store_all(1..=8);
    site.api("STREAM.PURGE", &json!({"filter": "mainspring.quotes.*.segment.3"}));
    let impatient = site.stream.clone().patience(Duration::from_secs(2));
    assert_fails!(Mirror::open(site.folder("b"), &impatient), Error::Diverged { .. });
    let mut stored = Reader::open_raw(site.folder("b"), Seq::ZERO).unwrap();
    assert_eq!(messages_of(&drain(&mut stored).0), messages(1..=3));
}

#[test]
fn a_mirror_gets_on_although_each_connection_breaks_within_a_pull() {
    let Some(site) = Site::start(1) else { return };
    let mut writer = site.writer("a");
    (0..12).for_each(|_| _ = writer.store(vec![1; 50_000]).unwrap());

    let proxy = TcpListener::bind("127.0.0.1:0").unwrap();
    let stream = Stream::at(&format!("nats://{}/quotes", proxy.local_addr().unwrap())).unwrap();
    let address = site.cluster.servers[0].address.clone();
    thread::spawn(move || -> io::Result<()> {
        loop {
            let (client, server) = (proxy.accept()?.0, TcpStream::connect(&address)?);
            thread::scope(|scope| {
                scope.spawn(|| {
                    io::copy(&mut &client, &mut &server).ok();
                    server.shutdown(Shutdown::Both)
                });
                io::copy(&mut (&server).take(200_000), &mut &client).ok();
                client.shutdown(Shutdown::Write).ok();
            });
        }
    });
    let mirror = Mirror::open(site.folder("b"), &stream).unwrap();
    assert!(mirror.last().get() == 12 && mirror.stats().retries >= 3);
}
