//! The subjects of a stream, its settings, and the answers of JetStream's API.

use std::fmt::Display;
use std::time::Duration;

use serde_json::{Value, json};

use crate::journal::error::StreamRefusal;
use crate::journal::stream::server_calls::{
    Attempt, Failure, Info, Label, PIECE_BYTES, ServerStatus,
};

/// What a message needs beside its piece, for its frame and its headers.
const ENVELOPE_BYTES: u64 = 1024;
/// Pieces can be small, but the header of a segment and its shape travel as one message.
const MESSAGE_LIMIT_MIN: u64 = 16 << 10;
/// A replica answers its leader each second. After so long without an answer, it does not count as current.
const REPLICA_SILENCE_MAX: Duration = Duration::from_secs(3);
/// Beside a busy writer, the slower replica is always some messages behind.
const LAG_MAX: u64 = 32;

/// The values of `err_code`.
pub(super) mod code {
    pub(in super::super) const NO_MESSAGE: u64 = 10037;
    pub(in super::super) const NAME_IN_USE: u64 = 10058;
    /// The second one says that another message with that condition is not committed yet.
    pub(in super::super) const WRONG_SEQUENCE: [u64; 2] = [10071, 10164];
    pub(super) const NO_STREAM: u64 = 10059;
    pub(super) const STORE_FAILED: u64 = 10077;
    /// The account, the server, its memory, or its storage.
    pub(super) const NO_RESOURCES: [u64; 4] = [10002, 10023, 10028, 10047];
    /// In a cluster, or on a single server.
    pub(super) const TOO_FEW_SERVERS: [u64; 2] = [10005, 10074];
    /// For the account, or on the server.
    pub(super) const NO_JETSTREAM: [u64; 2] = [10039, 10076];
    pub(in super::super) const NO_CONSUMER: u64 = 10014;
    pub(super) const TOO_MANY_CONSUMERS: u64 = 10026;
    pub(super) const MAX_BYTES_REQUIRED: u64 = 10113;
    /// The limits that forbid a stream or a message, with their names.
    pub(super) const LIMITS: [(u64, &str); 4] = [
        (10027, "the account's `max_streams`"),
        (10054, "the stream's `max_msg_size`"),
        (10120, "the account's tiers of replicas"),
        (10122, "the account's `disk_max_stream_bytes`"),
    ];
    /// Invalid settings; subjects that overlap; a sealed stream.
    pub(super) const SETTING: [u64; 3] = [10052, 10065, 10109];
}

/// Returns what all subjects of a stream begin with.
pub(super) fn prefix(name: &str, token: u64) -> String {
    format!("mainspring.{name}.{token:016x}.")
}

pub(super) fn subject(name: &str, token: u64, label: Label) -> String {
    let prefix = prefix(name, token);
    match label {
        Label::Segment(after) => format!("{prefix}segment.{after}"),
        Label::Snapshot(seq) => format!("{prefix}snapshot.{seq}"),
        Label::Writer => prefix + "writer",
        Label::Data => prefix + "data",
    }
}

/// Returns the label of a segment's or a snapshot's subject.
pub(super) fn label_of(subject: &str) -> Option<Label> {
    let mut parts = subject.rsplit('.');
    match (parts.next()?.parse().ok()?, parts.next()?) {
        (after, "segment") => Some(Label::Segment(after)),
        (seq, "snapshot") => Some(Label::Snapshot(seq)),
        _ => None,
    }
}

/// Returns the settings without which the servers would drop messages, or refuse a call.
fn required_settings() -> [(&'static str, Value); 12] {
    [
        ("storage", json!("file")),
        ("retention", json!("limits")),
        ("discard", json!("new")),
        ("deny_delete", json!(true)),
        ("deny_purge", json!(false)),
        ("max_age", json!(0)),
        ("max_msgs_per_subject", json!(-1)),
        ("no_ack", json!(false)),
        ("sealed", json!(false)),
        ("persist_mode", json!("default")),
        ("sources", Value::Null),
        ("subject_transform", Value::Null),
    ]
}

pub(super) fn new_stream(name: &str, token: u64, replicas: u8, bytes_max: Option<u64>) -> Value {
    let own = [
        ("name", json!(name)),
        ("subjects", json!([prefix(name, token) + ">"])),
        ("num_replicas", json!(replicas)),
        // The servers take 0 for "no limit".
        ("max_bytes", json!(bytes_max.map_or(-1, |it| it.clamp(1, i64::MAX as u64) as i64))),
    ];
    required_settings().into_iter().chain(own).collect()
}

pub(super) fn wrong_setting(fault: impl Into<String>) -> Failure {
    Failure::Refused(StreamRefusal::Setting(fault.into()))
}

pub(super) fn no_jetstream() -> Failure {
    wrong_setting(
        "JetStream is off, on the server or for this account, or the server is a leaf node, and the \
         stream's domain is not given",
    )
}

fn limit(name: &str, text: &str) -> StreamRefusal {
    StreamRefusal::Setting(format!("a limit forbids the work: {name} ({text})"))
}

pub(super) fn payload_too_large() -> Failure {
    Failure::Refused(limit("a server's `max_payload`", "a message is larger"))
}

/// Recognizes the error with which a server enforces a limit on its clients.
pub(super) fn exceeded_limit(error: &impl Display) -> Option<Failure> {
    let text = error.to_string().to_lowercase().replace(char::is_control, " ");
    let text = &text[text.find("maximum ")?..];
    let limits = [
        ("connections", "`max_connections`"),
        ("subscriptions", "`max_subscriptions`"),
        ("payload", "`max_payload`"),
        ("control line", "`max_control_line`"),
    ];
    let (word, name) = limits.into_iter().find(|(word, _)| text.contains(word))?;
    // Other clients may leave.
    let failure = if word == "connections" { Failure::RefusedForNow } else { Failure::Refused };
    Some(failure(limit(name, text)))
}

/// Returns the largest piece that the settings of a stream and the `max_payload` of a server allow.
pub(super) fn piece_bytes(settings: &Value, max_payload: usize) -> Attempt<usize> {
    let max_msg_size = settings["max_msg_size"].as_u64().filter(|it| *it > 0).unwrap_or(u64::MAX);
    let limits =
        [("its `max_msg_size`", max_msg_size), ("a server's `max_payload`", max_payload as u64)];
    if let Some((name, _)) = limits.iter().find(|(_, bytes)| *bytes < MESSAGE_LIMIT_MIN) {
        return Err(wrong_setting(format!("{name} is below {MESSAGE_LIMIT_MIN}")));
    }
    // The answer to a get has the message in Base64, and may have to pass a leaf node.
    Ok((max_msg_size - ENVELOPE_BYTES).min(PIECE_BYTES.min(max_payload / 2) as u64) as usize)
}

pub(super) fn no_leader() -> Failure {
    Failure::Transient("the stream has no leader".into())
}

pub(super) fn unreadable() -> Failure {
    Failure::Transient("a server's answer is unreadable".into())
}

/// Checks the settings of a stream, and returns its token.
fn check_settings(name: &str, settings: &Value) -> Attempt<u64> {
    let token = settings["subjects"][0].as_str().and_then(|it| it.split('.').nth(2));
    let token = token.and_then(|it| u64::from_str_radix(it, 16).ok());
    let token = token.filter(|it| settings["subjects"] == json!([prefix(name, *it) + ">"]));
    let token = token.ok_or_else(|| {
        wrong_setting(
            "its `subjects` are not those that `mainspring journal create` gives a stream",
        )
    })?;

    for (key, required) in required_settings() {
        // The servers leave out some settings that have their default.
        if let Some(found) = settings.get(key).filter(|found| **found != required) {
            return Err(wrong_setting(format!(
                "its `{key}` is {found}, and a journal needs {required}"
            )));
        }
    }
    Ok(token)
}

/// Reads the answer to `STREAM.INFO`. `server` is the name of the connection's server.
pub(super) fn info(name: &str, server: &str, answer: &Value) -> Attempt<Info> {
    let (state, cluster) = (&answer["state"], &answer["cluster"]);
    // While there is no leader, any replica answers with what it has.
    let leader = if cluster.is_null() { Some(server) } else { cluster["leader"].as_str() };
    let leader = leader.ok_or_else(no_leader)?;

    let mut servers = vec![ServerStatus { name: leader.into(), is_leader: true, is_current: true }];
    for replica in cluster["replicas"].as_array().into_iter().flatten() {
        let silence = Duration::from_nanos(replica["active"].as_u64().unwrap_or_default());
        // A new leader reports no silence of a replica that it has never heard.
        let is_close =
            !silence.is_zero() && replica["lag"].as_u64().is_some_and(|it| it <= LAG_MAX);
        servers.push(ServerStatus {
            name: replica["name"].as_str().unwrap_or_default().into(),
            is_leader: false,
            is_current: (replica["current"] == true || is_close)
                && replica["offline"] != true
                && silence < REPLICA_SILENCE_MAX,
        });
    }

    let number = |key| state[key].as_u64().filter(|it| *it < u64::MAX).ok_or_else(unreadable);
    let limit = |key| answer["config"][key].as_u64().filter(|it| *it > 0);
    let time = |value: &Value| humantime::parse_rfc3339(value.as_str()?).ok();
    let silence = || time(&answer["ts"])?.duration_since(time(&state["last_ts"])?).ok();
    Ok(Info {
        first: number("first_seq")?,
        last: number("last_seq")?,
        lost: state["num_deleted"].as_u64().unwrap_or_default(),
        bytes: number("bytes")?,
        bytes_max: limit("max_bytes"),
        messages_max: limit("max_msgs"),
        token: check_settings(name, &answer["config"])?,
        term: format!("{leader} {}", cluster["leader_since"]),
        silence: silence().unwrap_or_default(),
        servers,
    })
}

/// Reads an answer, and fails for an error in it. For an error with one of the `expected` codes, it returns null.
pub(super) fn answer(bytes: &[u8], expected: &[u64]) -> Attempt<Value> {
    let answer: Value = serde_json::from_slice(bytes).map_err(|_| unreadable())?;
    let Some(error) = answer.get("error") else { return Ok(answer) };
    let text = error["description"].as_str().unwrap_or_default().replace(char::is_control, " ");
    let is_limit = text.starts_with("maximum") || text.contains("no space");
    let code = error["err_code"].as_u64().unwrap_or_default();
    if let Some((_, name)) = code::LIMITS.iter().find(|(it, _)| *it == code) {
        return Err(Failure::Refused(limit(name, &text)));
    }
    Err(match code {
        it if expected.contains(&it) => return Ok(Value::Null),
        code::NO_STREAM => Failure::Refused(StreamRefusal::Missing),
        code::STORE_FAILED if is_limit => Failure::Refused(StreamRefusal::Full(text)),
        it if code::NO_RESOURCES.contains(&it) => Failure::Refused(StreamRefusal::Full(text)),
        it if code::NO_JETSTREAM.contains(&it) => no_jetstream(),
        code::TOO_MANY_CONSUMERS => Failure::RefusedForNow(limit("`max_consumers`", &text)),
        code::MAX_BYTES_REQUIRED => wrong_setting(
            "the account demands a limit for each stream, and none is given (`max_bytes`, --max-bytes)",
        ),
        it if code::TOO_FEW_SERVERS.contains(&it) && text.contains("insufficient storage") => {
            Failure::Refused(StreamRefusal::Full(text))
        }
        it if code::TOO_FEW_SERVERS.contains(&it) => {
            wrong_setting(format!("there are too few servers for its `replicas` ({text})"))
        }
        it if code::SETTING.contains(&it) => wrong_setting(text),
        _ => Failure::Transient(text),
    })
}
