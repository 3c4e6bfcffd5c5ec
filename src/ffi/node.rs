//! Nodes, and their topics of bytes.

use std::ffi::c_char;
use std::mem::MaybeUninit;
use std::time::Duration;

use bytes::Bytes;

use super::arguments::{
    Buffer, Setting, create, invalid, mainspring_text, mainspring_texts, required,
};
use super::engine::{checked_capacity, mainspring_engine};
use super::pending::mainspring_pending;
use super::receiver::mainspring_receiver;
use super::sender::mainspring_sender;
use super::status::mainspring_status::*;
use super::status::{Failure, Outcome, call, free, mainspring_status};
use super::waiter::Inlet;
use crate::node::{
    Builder, FlushError, Node, Secrets, Slow, StartError, Topic, TopicError, TopicOptions,
    Unreached,
};

/// A member of a cluster. It has a thread of its own. Any threads.
pub(super) struct mainspring_node(pub(super) Node);

/// A topic of bytes, as `mainspring publish` and `mainspring subscribe` use them. Any threads.
pub(super) struct mainspring_topic(Topic<Bytes>);

fn builder(settings: mainspring_texts) -> Outcome<Builder> {
    let (mut seeds, mut files) = (Vec::new(), [const { None }; 3]);
    let builder = settings.apply(Node::builder(), |builder, setting| {
        let value = setting.value.to_owned();
        Ok(Some(match setting.key {
            "name" => builder.name(value),
            "cluster" => builder.cluster(value),
            "listen" => builder.listen(value),
            "advertise" => builder.advertise(value),
            "secret" => builder.secrets(setting.parse()?),
            "state_dir" => builder.state_dir(value),
            "subscriptions_max" => builder.subscriptions_max(setting.parse()?),
            "unhandled_max" => builder.unhandled_max(setting.parse()?),
            "cut_timeout_ms" => builder.cut_timeout(setting.millis()?),
            "idle_timeout_ms" => builder.idle_timeout(setting.millis()?),
            "join" => {
                seeds.push(value);
                builder
            }
            key => {
                let place =
                    ["cert_file", "key_file", "ca_file"].iter().position(|file| *file == key);
                let Some(place) = place else { return Ok(None) };
                files[place] = Some(value);
                builder
            }
        }))
    })?;
    match files {
        [None, None, None] => Ok(builder.join(seeds)),
        [Some(cert), Some(key), Some(authority)] => {
            Ok(builder.join(seeds).certificates(cert, key, authority))
        }
        _ => Err(invalid("cert_file, key_file and ca_file go together")),
    }
}

/// Applies a setting that both topics and services have.
pub(super) fn apply_shared<'a>(
    options: TopicOptions<'a>,
    setting: &Setting<'_>,
) -> Outcome<Option<TopicOptions<'a>>> {
    Ok(Some(match setting.key {
        "schema" => options.schema(setting.value),
        "message_max" => options.message_max(setting.parse()?),
        "capacity" => options.capacity(checked_capacity(setting.parse()?)?),
        "capacity_bytes" => options.capacity_bytes(setting.parse()?),
        "temporary" if setting.parse()? => options.temporary(),
        "temporary" => options,
        _ => return Ok(None),
    }))
}

fn topic_options(node: &Node, settings: mainspring_texts) -> Outcome<TopicOptions<'_>> {
    settings.apply(node.topic_options(), |options, setting| {
        Ok(Some(match (setting.key, setting.value) {
            ("require_pool", name) => options.require_pool(name),
            ("linger_ms", _) => options.linger(setting.millis()?),
            ("job_timeout_ms", _) => options.job_timeout(setting.millis()?),
            ("redeliver", _) => options.redeliver(setting.parse()?),
            ("slow", "wait") => options.slow(Slow::Wait),
            ("slow", "skip") => options.slow(Slow::Skip),
            ("slow", "remove") => options.slow(Slow::Remove),
            ("slow", _) => return Err(invalid("slow: give wait, skip or remove")),
            ("patience_ms", _) => options.patience(setting.millis()?),
            ("retain", _) => options.retain(setting.parse()?),
            ("retain_bytes", _) => options.retain_bytes(setting.parse()?),
            _ => return apply_shared(options, setting),
        }))
    })
}

impl From<Unreached> for Failure {
    fn from(error: Unreached) -> Self {
        MAINSPRING_UNREACHED.because(error)
    }
}

impl From<StartError> for Failure {
    fn from(error: StartError) -> Self {
        match &error {
            StartError::Name(_) | StartError::NoSecret { .. } | StartError::Certificate(_) => {
                invalid(error)
            }
            StartError::Address { error: cause, .. } if cause.raw_os_error().is_none() => {
                invalid(error)
            }
            _ => MAINSPRING_SYSTEM.because(error),
        }
    }
}

impl From<FlushError> for Failure {
    fn from(error: FlushError) -> Self {
        MAINSPRING_LOST.because(error)
    }
}

impl From<TopicError> for Failure {
    fn from(error: TopicError) -> Self {
        if matches!(error, TopicError::Left) {
            MAINSPRING_CLOSED.because(error)
        } else {
            invalid(error)
        }
    }
}

/// Starts a node. The caller owns it. Blocks for its files, and up to two seconds for a host name. Any threads.
///
/// The settings have the form "key=value". Without any, the nodes of one user on one machine find each other. The keys
/// are name, cluster, listen, advertise, join (once for each address), secret, cert_file, key_file, ca_file, state_dir,
/// subscriptions_max, unhandled_max, cut_timeout_ms and idle_timeout_ms.
#[unsafe(no_mangle)]
extern "C" fn mainspring_node_start(
    engine: Option<&mainspring_engine>,
    settings: mainspring_texts,
    out: Option<&mut MaybeUninit<*mut mainspring_node>>,
) -> mainspring_status {
    create(out, || Ok(mainspring_node(builder(settings)?.start(&required(engine)?.engine)?)))
}

/// Writes the address at which other nodes join this one into the caller's buffer. `len` gets its length without the
/// zero, and may be NULL. Never blocks. Any threads.
#[unsafe(no_mangle)]
extern "C" fn mainspring_node_address(
    node: Option<&mainspring_node>,
    buffer: *mut c_char,
    capacity: usize,
    len: Option<&mut MaybeUninit<usize>>,
) -> mainspring_status {
    call(|| Buffer { start: buffer, capacity, len }.write(&required(node)?.0.address().to_string()))
}

/// Replaces the secrets of a node. The text has one secret, or the old and the new one with white space between them.
/// After a failure, the node keeps what it had. Never blocks. Any threads.
///
/// A connection goes on if the two nodes still have a secret in common. Any other one is closed within ten seconds.
#[unsafe(no_mangle)]
extern "C" fn mainspring_node_set_secrets(
    node: Option<&mainspring_node>,
    secrets: mainspring_text,
) -> mainspring_status {
    call(|| {
        required(node)?.0.set_secrets(secrets.get()?.parse::<Secrets>().map_err(invalid)?);
        Ok(())
    })
}

/// Reads the node's cert_file, key_file and ca_file again. Returns MAINSPRING_INVALID_ARGUMENT if it has none, or
/// cannot use them; the node then keeps what it had. Blocks for the files. Any threads.
///
/// A connection goes on if the other node has a certificate that is valid now. Any other one is closed within ten
/// seconds.
#[unsafe(no_mangle)]
extern "C" fn mainspring_node_reload_certificates(
    node: Option<&mainspring_node>,
) -> mainspring_status {
    call(|| required(node)?.0.reload_certificates().map_err(invalid))
}

/// Makes a receiver whose messages report members, connections and refusals, in their `note`. The caller owns it.
/// Never blocks. Any threads.
#[unsafe(no_mangle)]
extern "C" fn mainspring_node_events(
    node: Option<&mainspring_node>,
    out: Option<&mut MaybeUninit<*mut mainspring_receiver>>,
) -> mainspring_status {
    create(out, || Ok(required(node)?.0.events().into()))
}

/// Opens a topic. The caller owns it. Never blocks. Any threads.
#[unsafe(no_mangle)]
extern "C" fn mainspring_node_topic(
    node: Option<&mainspring_node>,
    name: mainspring_text,
    out: Option<&mut MaybeUninit<*mut mainspring_topic>>,
) -> mainspring_status {
    create(out, || Ok(mainspring_topic(required(node)?.0.topic(name.get()?)?)))
}

/// Opens a topic with settings. The caller owns it. Never blocks. Any threads.
///
/// The settings have the form "key=value", and must not differ from those of an open topic. The keys are schema,
/// message_max, capacity, capacity_bytes, and temporary (true or false). A publisher's node also takes require_pool
/// (once for each name), linger_ms, job_timeout_ms, redeliver, slow (wait, skip or remove), patience_ms, retain and
/// retain_bytes.
#[unsafe(no_mangle)]
extern "C" fn mainspring_node_topic_with(
    node: Option<&mainspring_node>,
    name: mainspring_text,
    settings: mainspring_texts,
    out: Option<&mut MaybeUninit<*mut mainspring_topic>>,
) -> mainspring_status {
    create(out, || {
        Ok(mainspring_topic(topic_options(&required(node)?.0, settings)?.open(name.get()?)?))
    })
}

/// Begins to leave the cluster. The subscribers get `within_ms` for what was sent. The result is MAINSPRING_LOST if a
/// message of this node was ever undelivered, or a last state has not arrived. The caller owns the result. Never
/// blocks. Any threads.
#[unsafe(no_mangle)]
extern "C" fn mainspring_node_leave(
    node: Option<&mainspring_node>,
    within_ms: u64,
    out: Option<&mut MaybeUninit<*mut mainspring_pending>>,
) -> mainspring_status {
    create(out, || {
        Ok(mainspring_pending::of_leave(required(node)?.0.leave(Duration::from_millis(within_ms))))
    })
}

/// Frees a node, or NULL. Its topics close. Blocks until its thread has ended. One thread.
///
/// A node that has not left first waits while other nodes handle its messages: five seconds at most, or one second
/// without progress. Only `mainspring_node_leave` says whether a message was lost.
#[unsafe(no_mangle)]
extern "C" fn mainspring_node_free(node: Option<Box<mainspring_node>>) -> mainspring_status {
    free(node)
}

/// Frees a node, or NULL, without waiting for its messages. Blocks until its thread has ended. One thread.
#[unsafe(no_mangle)]
extern "C" fn mainspring_node_abort(node: Option<Box<mainspring_node>>) -> mainspring_status {
    call(|| {
        node.into_iter().for_each(|node| node.0.abort());
        Ok(())
    })
}

/// Makes a sender to all subscribers. The caller owns it. Never blocks. Any threads.
#[unsafe(no_mangle)]
extern "C" fn mainspring_topic_publisher(
    topic: Option<&mainspring_topic>,
    out: Option<&mut MaybeUninit<*mut mainspring_sender>>,
) -> mainspring_status {
    create(out, || Ok(required(topic)?.0.publisher().into()))
}

/// Makes a receiver of all that is sent to the topic from now on. The caller owns it. Never blocks. Any threads.
#[unsafe(no_mangle)]
extern "C" fn mainspring_topic_subscribe(
    topic: Option<&mainspring_topic>,
    out: Option<&mut MaybeUninit<*mut mainspring_receiver>>,
) -> mainspring_status {
    create(out, || {
        let topic = &required(topic)?.0;
        Ok(mainspring_receiver::new(Inlet::new(topic.subscribe()?), Some(topic.clone())))
    })
}

/// Makes a subscriber with settings, such as a worker of a pool. The caller owns it. Never blocks. Any threads.
///
/// The settings have the form "key=value". The keys are pool, id, prefetch (only with a pool), retained (true or
/// false; only without a pool), and stage (true or false).
///
/// By default, a message counts as handled when the receiver is asked for the next one, or when the handler of a batch
/// has returned for it. With stage=true, it counts as handled only at `mainspring_receiver_handled`. Such a worker gets
/// no more than its prefetch from each publisher's node until then, so declare a batch before a wait without a limit.
#[unsafe(no_mangle)]
extern "C" fn mainspring_topic_subscribe_with(
    topic: Option<&mainspring_topic>,
    settings: mainspring_texts,
    out: Option<&mut MaybeUninit<*mut mainspring_receiver>>,
) -> mainspring_status {
    create(out, || {
        let topic = &required(topic)?.0;
        let mut is_stage = false;
        let options = settings.apply(topic.subscribe_options(), |options, setting| {
            Ok(Some(match setting.key {
                "pool" => options.pool(setting.value),
                "id" => options.id(setting.value),
                "prefetch" => options.prefetch(setting.parse()?),
                "retained" if setting.parse()? => options.retained(),
                "retained" => options,
                "stage" => {
                    is_stage = setting.parse()?;
                    options
                }
                _ => return Ok(None),
            }))
        })?;
        let receiver = options.open_deliveries()?;
        let inlet = if is_stage { Inlet::stage(receiver) } else { Inlet::new(receiver) };
        Ok(mainspring_receiver::new(inlet, Some(topic.clone())))
    })
}

/// Makes a receiver of the messages that a subscriber on another node may not have handled, from now on. The `note` of
/// each has that node and the reason. The caller owns it. Never blocks. Any threads.
#[unsafe(no_mangle)]
extern "C" fn mainspring_topic_undelivered(
    topic: Option<&mainspring_topic>,
    out: Option<&mut MaybeUninit<*mut mainspring_receiver>>,
) -> mainspring_status {
    create(out, || Ok(required(topic)?.0.undelivered().into()))
}

/// Returns a result that is done when the topic has `count` subscribers. The caller owns it. Never blocks. Any threads.
#[unsafe(no_mangle)]
extern "C" fn mainspring_topic_subscribers(
    topic: Option<&mainspring_topic>,
    count: usize,
    out: Option<&mut MaybeUninit<*mut mainspring_pending>>,
) -> mainspring_status {
    create(out, || {
        let waiting = required(topic)?.0.wait_for_subscribers(count);
        Ok(mainspring_pending::of_result(waiting))
    })
}

/// Returns a result that is done when the topic has the subscribers of all running nodes. It is MAINSPRING_UNREACHED
/// if a node has not answered in `within_ms`. The caller owns it. Never blocks. Any threads.
#[unsafe(no_mangle)]
extern "C" fn mainspring_topic_running_subscribers(
    topic: Option<&mainspring_topic>,
    within_ms: u64,
    out: Option<&mut MaybeUninit<*mut mainspring_pending>>,
) -> mainspring_status {
    create(out, || {
        let waiting =
            required(topic)?.0.wait_for_running_subscribers(Duration::from_millis(within_ms));
        Ok(mainspring_pending::of_result(waiting))
    })
}

/// Returns a result that is done when each message so far is handled or undelivered. The caller owns it. Never blocks.
/// Any threads.
///
/// The result is MAINSPRING_LOST if a message was undelivered since the last flush.
#[unsafe(no_mangle)]
extern "C" fn mainspring_topic_flush(
    topic: Option<&mainspring_topic>,
    out: Option<&mut MaybeUninit<*mut mainspring_pending>>,
) -> mainspring_status {
    create(out, || Ok(mainspring_pending::of_result(required(topic)?.0.flush())))
}

/// Forgets a pool without a worker, so that the jobs which it misses are no longer undelivered. Does nothing if there
/// is no such pool. The caller keeps the topic and the name. Never blocks. Any threads.
#[unsafe(no_mangle)]
extern "C" fn mainspring_topic_forget_pool(
    topic: Option<&mainspring_topic>,
    name: mainspring_text,
) -> mainspring_status {
    call(|| {
        required(topic)?.0.forget_pool(name.get()?);
        Ok(())
    })
}

/// Frees a topic, or NULL. Its senders and receivers go on. Never blocks. One thread.
#[unsafe(no_mangle)]
extern "C" fn mainspring_topic_free(topic: Option<Box<mainspring_topic>>) -> mainspring_status {
    free(topic)
}
