//! The connector and the listeners of an exchange.

use std::ffi::c_char;
use std::mem::MaybeUninit;
use std::time::Duration;

use super::arguments::{Buffer, create, invalid, mainspring_text, mainspring_texts, required};
use super::exchange::mainspring_exchange;
use super::pending::mainspring_pending;
use super::status::mainspring_status::*;
use super::status::{Failure, Outcome, call, free, mainspring_status};
use crate::object::{
    ListenerBuilder, Rights, UpstreamStatus, WebsocketConnector, WebsocketError, WebsocketListener,
};

/// Keeps an exchange connected to its upstream. It has a thread of its own. Any threads.
pub(super) struct mainspring_connector(WebsocketConnector);

/// Lets clients connect to an exchange. It has a thread of its own. Any threads.
pub(super) struct mainspring_listener(WebsocketListener);

impl From<WebsocketError> for Failure {
    fn from(error: WebsocketError) -> Self {
        match error {
            WebsocketError::Bind { .. } | WebsocketError::System(_) => {
                MAINSPRING_SYSTEM.because(error)
            }
            _ => invalid(error),
        }
    }
}

/// Begins to connect to a router at ws://host:port or wss://host:port, which need not be there yet. The caller owns the
/// connector. Blocks only to read the system's certificates. Any threads.
///
/// The settings have the form "key=value". The keys are name, token, trust (certificates as PEM text), and plain_token
/// (true lets ws:// send the token to another machine).
#[unsafe(no_mangle)]
extern "C" fn mainspring_connector_new(
    exchange: Option<&mainspring_exchange>,
    url: mainspring_text,
    settings: mainspring_texts,
    out: Option<&mut MaybeUninit<*mut mainspring_connector>>,
) -> mainspring_status {
    create(out, || {
        let builder = settings.apply(WebsocketConnector::builder(), |builder, setting| {
            Ok(match setting.key {
                "name" => Some(builder.name(setting.value)),
                "token" => Some(builder.token(setting.parse()?)),
                "plain_token" if setting.parse()? => Some(builder.plain_token()),
                "plain_token" => Some(builder),
                "trust" => Some(builder.trust(setting.value.as_bytes())),
                _ => None,
            })
        })?;
        Ok(mainspring_connector(builder.connect(required(exchange)?.0.clone(), url.get()?)?))
    })
}

/// Returns MAINSPRING_OK while there is a connection, and otherwise MAINSPRING_UNREACHED or MAINSPRING_REFUSED. The
/// connector tries again after both. The caller keeps it. Never blocks. Any threads.
#[unsafe(no_mangle)]
extern "C" fn mainspring_connector_status(
    connector: Option<&mainspring_connector>,
) -> mainspring_status {
    call(|| match required(connector)?.0.status() {
        UpstreamStatus::Connected => Ok(()),
        UpstreamStatus::Connecting => {
            Err(MAINSPRING_UNREACHED.because("the first attempt is under way"))
        }
        UpstreamStatus::Down(error) if error.is_refusal() => Err(MAINSPRING_REFUSED.because(error)),
        UpstreamStatus::Down(error) => Err(MAINSPRING_UNREACHED.because(error)),
    })
}

/// Ends the sinks of the exchange, sends their last states, and ends the exchange. The result is MAINSPRING_LOST if the
/// root has not accepted them in `within_ms`. The caller owns the result. Never blocks. Any threads.
#[unsafe(no_mangle)]
extern "C" fn mainspring_connector_leave(
    connector: Option<&mainspring_connector>,
    within_ms: u64,
    out: Option<&mut MaybeUninit<*mut mainspring_pending>>,
) -> mainspring_status {
    create(out, || {
        Ok(mainspring_pending::of_leave(
            required(connector)?.0.leave(Duration::from_millis(within_ms)),
        ))
    })
}

/// Frees a connector, or NULL. Its exchange elects by itself again. Blocks until the upstream has the close, for two
/// seconds at most. One thread.
#[unsafe(no_mangle)]
extern "C" fn mainspring_connector_free(
    connector: Option<Box<mainspring_connector>>,
) -> mainspring_status {
    free(connector)
}

fn listener_builder(settings: mainspring_texts) -> Outcome<ListenerBuilder> {
    let (mut chain, mut key) = (None, None);
    let builder = settings.apply(WebsocketListener::builder(), |builder, setting| {
        Ok(Some(match (setting.key, setting.value) {
            ("tokens", _) => builder.tokens(setting.parse()?),
            ("open", "observe") => builder.open(Rights::none().observe_all()),
            ("open", "all") => builder.open(Rights::all()),
            ("open", _) => return Err(invalid("open: give observe or all")),
            ("allow_origin", origin) => builder.allow_origin(origin),
            ("allow_host", host) => builder.allow_host(host),
            ("clients_max", _) => builder.clients_max(setting.parse()?),
            ("contracts_max", _) => builder.contracts_max(setting.parse()?),
            ("memory_max", _) => builder.memory_max(setting.parse()?),
            ("show_clients", _) if setting.parse()? => builder.show_clients(),
            ("show_clients", _) => builder,
            ("idle_timeout_ms", _) => builder.idle_timeout(setting.millis()?),
            ("page", _) if setting.parse()? => builder.page(),
            ("page", _) => builder,
            ("tls_cert" | "tls_key", text) => {
                *(if setting.key == "tls_cert" { &mut chain } else { &mut key }) =
                    Some(text.to_owned());
                builder
            }
            _ => return Ok(None),
        }))
    })?;
    match (chain, key) {
        (None, None) => Ok(builder),
        (Some(chain), Some(key)) => Ok(builder.identity(chain.as_bytes(), key.as_bytes())),
        _ => Err(invalid("tls_cert and tls_key go together")),
    }
}

/// Listens at ws://host:port or wss://host:port. That needs tokens or the setting open, unless the address is of the
/// loopback, and the exchange neither belongs to a node nor has a token for its upstream. The caller owns the
/// listener. Blocks to look a host name up. Any threads.
///
/// The settings have the form "key=value". The keys are tokens (the text of a router's file), open (observe or all),
/// allow_origin, allow_host, tls_cert and tls_key (PEM text), clients_max, contracts_max, memory_max (bytes),
/// idle_timeout_ms, and page and show_clients (true or false).
#[unsafe(no_mangle)]
extern "C" fn mainspring_listener_new(
    exchange: Option<&mainspring_exchange>,
    url: mainspring_text,
    settings: mainspring_texts,
    out: Option<&mut MaybeUninit<*mut mainspring_listener>>,
) -> mainspring_status {
    create(out, || {
        Ok(mainspring_listener(
            listener_builder(settings)?.bind(required(exchange)?.0.clone(), url.get()?)?,
        ))
    })
}

/// Writes the URL, with the port that is bound, into the caller's buffer. `len` gets its length without the zero, and
/// may be NULL. Never blocks. Any threads.
#[unsafe(no_mangle)]
extern "C" fn mainspring_listener_url(
    listener: Option<&mainspring_listener>,
    buffer: *mut c_char,
    capacity: usize,
    len: Option<&mut MaybeUninit<usize>>,
) -> mainspring_status {
    call(|| Buffer { start: buffer, capacity, len }.write(required(listener)?.0.url()))
}

/// Replaces the tokens by those in the text of a router's file, which stays the caller's. A client whose rights have
/// changed loses its connection. Never blocks. Any threads.
#[unsafe(no_mangle)]
extern "C" fn mainspring_listener_set_tokens(
    listener: Option<&mainspring_listener>,
    tokens: mainspring_text,
) -> mainspring_status {
    call(|| {
        required(listener)?.0.set_tokens(tokens.get()?.parse().map_err(invalid)?);
        Ok(())
    })
}

/// Frees a listener and its port, or NULL. Blocks until the clients have the close, for two seconds at most. One
/// thread.
#[unsafe(no_mangle)]
extern "C" fn mainspring_listener_free(
    listener: Option<Box<mainspring_listener>>,
) -> mainspring_status {
    free(listener)
}
