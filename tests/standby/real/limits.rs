//! The client keeps to the limits of servers, accounts and streams, and names a limit that forbids its work.

use std::time::Duration;

use mainspring::journal::{self, Error, Mirror, Postcard, Raw};
use mainspring::{Engine, Seq};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{Site, reason_of};
use crate::support::{SCHEMA, drain, messages_of};

/// Returns the settings of an account with these limits, for each client.
fn account(jetstream: &str, limits: &str) -> String {
    let account =
        format!("jetstream {{ {jetstream} }}, limits {{ {limits} }}, users: [{{ user: a }}]");
    format!("accounts {{ A {{ {account} }} }}\nno_auth_user: a")
}

impl Site {
    /// Takes many small records, a large one and a large snapshot to a new mirror.
    fn assert_all_sizes_pass(&self) {
        let mut records = vec![vec![1]; 30];
        records.push(vec![2; 700 << 10]);
        let mut writer = self.writer("a");
        records.iter().for_each(|record| _ = writer.store(record.clone()).unwrap());
        writer.journal.save(31.into(), &records[30]).unwrap();

        let mirror = self.mirror("b");
        let mut reader = mirror.read_after(SCHEMA, Raw, Seq::ZERO).unwrap();
        assert!(messages_of(&drain(&mut reader).0) == records);
        assert!(journal::latest_snapshot(self.folder("b")).unwrap().unwrap().1 == records[30]);
    }

    fn consumers(&self) -> Value {
        self.api("STREAM.INFO", &Value::Null)["state"]["consumer_count"].take()
    }
}

#[track_caller]
fn assert_names<T>(result: Result<T, Error>, limit: &str) {
    let reason = reason_of(result).to_string();
    assert!(reason.contains(&format!("`{limit}`")), "{reason}");
}

#[test]
fn pulls_and_pieces_keep_to_the_limits_of_a_server_and_of_an_account() {
    for settings in [
        "jetstream { store_dir: $DISK, limits { max_request_batch: 7, max_ack_pending: 1 } }",
        "max_payload: 20KB",
        "max_payload: 128KB\nmax_pending: 256KB",
        "max_payload: 20KB\nmax_pending: 20KB",
        &account("", "max_payload: 20KB"),
    ] {
        let Some(site) = Site::bare(1, settings) else { return };
        site.stream.create(site.folder("a"), 1).unwrap();
        site.assert_all_sizes_pass();
    }
}

#[test]
fn consumers_and_pieces_keep_to_the_limits_of_a_stream() {
    let Some(site) = Site::start(1) else { return };
    site.set("max_msg_size", 20_000);
    site.set(
        "consumer_limits",
        json!({"inactive_threshold": 3_000_000_000_u64, "max_ack_pending": 1}),
    );
    site.assert_all_sizes_pass();
}

#[test]
fn a_writer_follows_limits_that_fall_while_it_is_connected() {
    let Some(mut site) = Site::bare(1, "max_payload: 1MB") else { return };
    site.stream.create(site.folder("a"), 1).unwrap();
    let (mut writer, record) = (site.writer("a"), vec![2; 700 << 10]);
    writer.store(record.clone()).unwrap();

    site.set("max_msg_size", 200_000);
    writer.store(record.clone()).unwrap();
    site.cluster.servers[0].kill();
    site.cluster.servers[0].replace_setting("1MB", "150KB").unwrap();
    site.cluster.heal().unwrap();
    writer.journal.save(writer.journal.last(), &record).unwrap();

    let mut reader = site.mirror("b").read_after(SCHEMA, Raw, Seq::ZERO).unwrap();
    assert!(messages_of(&drain(&mut reader).0) == [&record[..]; 2]);
    assert!(journal::latest_snapshot(site.folder("b")).unwrap().unwrap().1 == record);
}

#[test]
fn a_message_whose_shape_passes_the_limit_fails_alone() {
    /// No trace passes this, so only a message shows what follows.
    #[derive(Clone, Serialize, Deserialize)]
    #[serde(try_from = "u32")]
    struct Key(u32);

    impl TryFrom<u32> for Key {
        type Error = &'static str;

        fn try_from(key: u32) -> Result<Self, Self::Error> {
            if key == 7777 { Ok(Self(key)) } else { Err("no key") }
        }
    }

    type Arrays<T> = ([T; 32], [T; 31], [T; 30], [T; 29], [T; 28], [T; 27], [T; 26], [T; 25]);
    type Wide = (Arrays<u8>, Arrays<u16>, Arrays<u32>, Arrays<u64>, Arrays<i8>, Arrays<i16>);

    let Some(site) = Site::bare(1, "max_payload: 16KB") else { return };
    site.stream.create(site.folder("a"), 1).unwrap();
    let (mirror, engine) = (site.mirror("a"), Engine::new());
    mirror.stand_by("a");
    let (mut sender, input) = engine.channel::<Option<(Key, Wide)>>();
    let builder = mirror.into_journal(SCHEMA, Postcard).unwrap();
    let journal = builder.input(input, |it| it).start(&engine).unwrap();
    let mut store = |message| journal.wait_for(sender.send_stamped(message).unwrap());

    let refusal = store(Some((Key(7777), Wide::default()))).unwrap_err().to_string();
    assert!(refusal.contains("the shape of its type needs"), "{refusal}");
    store(None).unwrap();
}

#[test]
fn no_consumer_stays_after_a_close_a_drop_or_a_takeover() {
    let Some(site) = Site::start(1) else { return };
    let mirror = site.mirror("a");
    assert_eq!(site.consumers(), 1);
    mirror.close().unwrap();
    assert_eq!(site.consumers(), 0);
    drop(site.mirror("a"));
    assert_eq!(site.consumers(), 0);
    let _writer = site.writer("a");
    assert_eq!(site.consumers(), 0);
}

#[test]
fn a_limit_that_forbids_the_work_is_named() {
    let cases = [
        ("max_payload", "max_payload: 4KB".into()),
        ("max_streams", account("max_streams: 1", "")),
        ("max_consumers", account("max_consumers: 1", "")),
        ("max_connections", "max_connections: 1".into()),
        ("max_connections", account("", "max_connections: 1")),
        ("max_subscriptions", "max_subscriptions: 1".into()),
    ];
    for (limit, settings) in cases {
        let Some(site) = Site::bare(1, &settings) else { return };
        let stream = site.stream.clone().patience(Duration::from_secs(1));
        let other = journal::Stream::at(&site.cluster.url("other")).unwrap().trust_sync();
        let work = || {
            site.stream.create(site.folder("a"), 1)?;
            other.create(site.folder("other"), 1)?;
            let _first = Mirror::open(site.folder("a"), &site.stream)?;
            Mirror::open(site.folder("b"), &stream)
        };
        assert_names(work(), limit);
    }
}
