//! An operator's mistakes: each gets its own error, and the journal goes on when it is mended.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::{fs, thread};

use mainspring::journal::{Mirror, Stream, StreamRefusal};
use serde_json::{Value, json};

use super::{Site, reason_of};
use crate::machine::finish;
use crate::support::message;

#[test]
fn a_deleted_stream_is_an_error_until_a_folder_restores_it() {
    let Some(site) = Site::start(3) else { return };
    let (mut writer, mirror) = (site.writer("a"), site.mirror("b"));
    writer.store_all(1..=5);
    assert_eq!(reason_of(site.stream.create(site.folder("c"), 3)), StreamRefusal::Exists);
    site.api("STREAM.DELETE", &Value::Null);
    assert_eq!(reason_of(writer.store(message(6))), StreamRefusal::Missing);
    assert_eq!(reason_of(finish(mirror.claimed())), StreamRefusal::Missing);
    drop(writer);

    site.stream.create(site.folder("a"), 3).unwrap();
    assert_eq!(["a", "b", "c"].map(|it| site.mirror(it).last().get()), [5; 3]);
}

#[test]
fn a_full_stream_drops_nothing() {
    let Some(mut site) = Site::start(1) else { return };
    site.stream = site.stream.lease(std::time::Duration::from_secs(1));
    site.set("max_bytes", 20_000);
    let mut writer = site.writer("a");
    let stored = (0..30).take_while(|_| writer.store(vec![1; 1000]).is_ok()).count();
    assert!(matches!(reason_of(writer.journal.close()), StreamRefusal::Full(_)));
    site.set("max_bytes", -1);
    site.set("max_msgs", 1000);
    assert_eq!(site.stream.status().unwrap().messages_max, Some(1000));
    assert_eq!(site.writer("b").store(message(1)).unwrap().get(), stored as u64 + 1);
}

#[test]
fn a_wrong_setting_is_named() {
    let Some(site) = Site::bare(1, "") else { return };
    assert!(
        reason_of(site.stream.create(site.folder("a"), 3)).to_string().contains("too few servers")
    );
    site.stream.create(site.folder("a"), 1).unwrap();
    let wrong = json!({
        "discard": "old", "max_age": 1_u64 << 50, "max_msgs_per_subject": 9, "max_msg_size": 999, "subjects": ["other"],
    });
    for (key, value) in wrong.as_object().unwrap() {
        let right = site.set(key, value.clone());
        let reason = reason_of(Mirror::open(site.folder("a"), &site.stream));
        assert!(matches!(&reason, StreamRefusal::Setting(text) if text.contains(key)), "{reason}");
        site.set(key, right);
    }
    site.mirror("a");
}

#[test]
fn an_old_server_is_named() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let stream = Stream::at(&format!("nats://{}/quotes", listener.local_addr().unwrap())).unwrap();
    thread::spawn(move || {
        for mut socket in listener.incoming().map_while(Result::ok) {
            write!(socket, "INFO {}\r\n", json!({"version": "2.9.10", "headers": true})).ok();
            for _ in BufReader::new(&socket).lines().map_while(Result::ok).filter(|it| it == "PING")
            {
                (&socket).write_all(b"PONG\r\n").ok();
            }
        }
    });
    assert_eq!(reason_of(stream.status()), StreamRefusal::OldServer("2.9.10".into()));
}

#[test]
fn tls_and_a_login_work_and_each_wrong_part_is_named() {
    let keys = tempfile::tempdir().unwrap();
    let [(right, key), (other, _)] = ["right", "other"].map(|name| {
        let made = rcgen::generate_simple_self_signed(["127.0.0.1".into()]).unwrap();
        let [certificate, key] = ["pem", "key"].map(|it| keys.path().join(name).with_extension(it));
        fs::write(&certificate, made.cert.pem()).unwrap();
        fs::write(&key, made.signing_key.serialize_pem()).unwrap();
        (certificate, key)
    });
    let user = |name, subjects: &[&str]| {
        let permissions = json!({"publish": subjects, "subscribe": "_INBOX.>"});
        json!({"user": name, "password": "p@ss", "permissions": permissions})
    };
    // These are the subjects that the manual names.
    let (stream, consumer) = ("$JS.API.STREAM.*.quotes", "$JS.API.CONSUMER.*.quotes.*");
    let of_mirror =
        ["$JS.API.STREAM.MSG.GET.quotes", "$JS.API.CONSUMER.MSG.NEXT.quotes.*", consumer];
    let users = json!([
        user("writer", &[&of_mirror[..], &[stream, "mainspring.quotes.>"]].concat()),
        user("reader", &[&of_mirror[..], &["$JS.API.STREAM.INFO.quotes"]].concat())
    ]);
    let settings = format!(
        "tls {{ cert_file: {right:?}, key_file: {key:?} }}\nauthorization {{ users: {users} }}"
    );
    let Some(mut site) = Site::bare(1, &settings) else { return };

    let untrusting =
        Stream::at(&site.cluster.url("quotes").replace("nats://", "tls://writer:p%40ss@")).unwrap();
    site.stream = untrusting.clone().root_certificate(right).trust_sync();
    site.stream.create(site.folder("a"), 1).unwrap();
    let mut writer = site.writer("a");
    crate::machine::serve(&mut writer, &mut 0, 6).unwrap();
    drop(writer);

    assert_eq!(reason_of(site.stream.clone().password("wrong").status()), StreamRefusal::Login);
    for stream in [
        untrusting.clone().root_certificate(other),
        untrusting.clone().root_certificate(key),
        untrusting,
    ] {
        assert!(matches!(reason_of(stream.status()), StreamRefusal::Tls(_)));
    }
    let reader =
        Mirror::open(site.folder("b"), &site.stream.clone().user("reader", "p@ss")).unwrap();
    assert_eq!(reader.last().get(), 6);
    reader.stand_by("b");
    assert!(matches!(reason_of(finish(reader.claimed())), StreamRefusal::Permission(_)));
}
