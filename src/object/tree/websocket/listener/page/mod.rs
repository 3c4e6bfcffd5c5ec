//! The live page, the metrics and the health of a listener.
//!
//! The files of the page hold no data, so they need no token. Its script asks for `objects` again and again, with the
//! token in a header. That observes nothing: a look at the page elects no exposer.

use std::time::Duration;

use percent_encoding::percent_decode_str;
use serde_json::{Value, json};
use tokio::time::timeout;
use tungstenite::handshake::server::Request;
use tungstenite::http::{Method, StatusCode};

use super::clients::ClientSnapshot;
use super::http::{Answer, headers};
use super::server::Server;
use crate::Stats;
use crate::object::state::ObjectState;
use crate::object::table::{ObjectSnapshot, TagSnapshot};
use crate::object::tree::rights::Scope;
use crate::object::tree::websocket::token::Pass;

pub(super) const HEALTH: &str = "/health";

/// The page shows so many rows of each table.
const ROWS_MAX: usize = 500;
/// It shows so many bytes of a value, and so many names in a cell.
const VALUE_MAX: usize = 300;
const NAMES_MAX: usize = 3;

/// A root that takes longer to answer counts as not reached.
const ROOT_TIMEOUT: Duration = Duration::from_secs(1);

pub(super) async fn answer(server: &Server, request: &Request) -> Answer {
    if !server.has_page {
        return Answer::refusal(StatusCode::UPGRADE_REQUIRED, "this is a WebSocket of mainspring");
    }
    if !matches!(*request.method(), Method::GET | Method::HEAD) {
        let known = ["POST", "PUT", "PATCH", "DELETE", "CONNECT", "OPTIONS", "TRACE"];
        let status = match known.contains(&request.method().as_str()) {
            true => StatusCode::METHOD_NOT_ALLOWED,
            false => StatusCode::NOT_IMPLEMENTED,
        };
        return Answer::refusal(status, "only GET and HEAD are served");
    }
    let answer = match request.uri().path() {
        "/" => Ok(Answer::ok("text/html; charset=utf-8", include_str!("index.html"))),
        "/page.css" => Ok(Answer::ok("text/css; charset=utf-8", include_str!("page.css"))),
        "/page.js" => Ok(Answer::ok("text/javascript; charset=utf-8", include_str!("page.js"))),
        HEALTH => health(server).await,
        "/metrics" => metrics(server, request),
        "/objects" => objects(server, request).await,
        _ => Err(Answer::refusal(StatusCode::NOT_FOUND, "there is no such page")),
    };
    answer.unwrap_or_else(|refusal| refusal)
}

/// Needs no token: a probe has none, and learns only this one fact.
async fn health(server: &Server) -> Result<Answer, Answer> {
    match reaches_root(server).await {
        true => Ok(Answer::ok("text/plain; charset=utf-8", "ok\n")),
        false => Err(Answer::refusal(StatusCode::SERVICE_UNAVAILABLE, "the root is not reached")),
    }
}

/// Asks the root, because a link further up may be broken or silent.
async fn reaches_root(server: &Server) -> bool {
    // An exchange that leaves has no path, and answers each question itself.
    let is_linked = || server.exchange.shared.with(|it| it.has_home() && it.path().is_some());
    is_linked() && timeout(ROOT_TIMEOUT, server.exchange.settled()).await.is_ok() && is_linked()
}

fn pass(server: &Server, request: &Request) -> Result<Pass, Answer> {
    // A proxy in front may have a password of its own, under another scheme.
    let credentials = headers(request, "Authorization").next().and_then(|it| it.split_once(' '));
    let token = credentials.filter(|(scheme, _)| scheme.eq_ignore_ascii_case("Bearer"));
    let token = token.map(|(_, token)| token.trim());
    let pass = server.check_protection().and_then(|()| server.clients.pass_for(token));
    pass.map_err(|reason| Answer::refusal(StatusCode::UNAUTHORIZED, reason))
}

fn metrics(server: &Server, request: &Request) -> Result<Answer, Answer> {
    if pass(server, request)?.rights.observe != Scope::All {
        let reason = "the metrics need the right to observe all objects";
        return Err(Answer::refusal(StatusCode::FORBIDDEN, reason));
    }
    Ok(Answer::ok(Stats::OPEN_METRICS_TYPE, server.open_metrics()))
}

async fn objects(server: &Server, request: &Request) -> Result<Answer, Answer> {
    let pass = pass(server, request)?;
    let scope = &pass.rights.observe;
    let query = request.uri().query().unwrap_or_default();
    let filter = query.split('&').find_map(|pair| pair.strip_prefix("filter=")).unwrap_or_default();
    let filter = percent_decode_str(filter).decode_utf8_lossy().to_lowercase();
    let is_wanted = |name: &dyn ToString| {
        filter.is_empty() || name.to_string().to_lowercase().contains(&filter)
    };

    let reaches_root = reaches_root(server).await;
    let snapshot = server.snapshots.fresh(&server.exchange).await;
    let ending = || Answer::refusal(StatusCode::SERVICE_UNAVAILABLE, "the listener ends");
    let snapshot = snapshot.ok_or_else(ending)?;

    let objects = snapshot.objects.iter().filter(|it| scope.reaches(&it.descriptor));
    let objects = objects.filter(|it| is_wanted(&it.descriptor));
    let tags = snapshot.tags.iter().filter(|it| it.exposers.len() + it.observers.len() > 0);
    let tags = tags.filter(|it| scope.has(&it.descriptor) && is_wanted(&it.descriptor));
    let sees_clients = *scope == Scope::All && !pass.hides_clients;
    let clients = sees_clients.then(|| table(server.clients.snapshot().iter(), client_row));
    let view = json!({
        "is_root": snapshot.is_home,
        "reaches_root": reaches_root,
        "has_tokens": server.clients.has_tokens(),
        "objects": table(objects, |it| object_row(server, it, &pass)),
        "tags": table(tags, |it| tag_row(it, &pass)),
        "clients": clients,
    });
    Ok(Answer::ok("application/json", view.to_string()))
}

fn table<T>(mut items: impl Iterator<Item = T>, row: impl Fn(T) -> Value) -> Value {
    let rows: Vec<_> = items.by_ref().take(ROWS_MAX).map(row).collect();
    json!({"total": rows.len() + items.count(), "rows": rows})
}

fn object_row(server: &Server, object: &ObjectSnapshot, pass: &Pass) -> Value {
    // A node knows the values of only those objects that pass it.
    let value = server.exchange.state(&object.descriptor).map(|state| beginning(&state));
    let state = object.state.as_ref().map(|state| {
        json!({
            "value": value,
            "is_binary": value == Some(None),
            "format": *state.format,
            "bytes": state.size,
            "age": state.age.as_secs_f64(),
            "stale": state.stale.map(|reason| reason.to_string()),
        })
    });
    json!({
        "name": object.descriptor.json_to_string(),
        "tags": object.descriptor.tags_to_strings(),
        "state": state,
        "exposer": object.exposer.as_deref().map(|name| pass.shown_name(name)),
        "standbys": names(&object.standbys, pass),
        "observers": names(&object.observers, pass),
    })
}

fn tag_row(tag: &TagSnapshot, pass: &Pass) -> Value {
    json!({
        "name": tag.descriptor.json_to_string(),
        "objects": tag.objects,
        "exposers": names(&tag.exposers, pass),
        "observers": names(&tag.observers, pass),
    })
}

fn names(all: &[String], pass: &Pass) -> Value {
    let rows: Vec<_> = all.iter().take(NAMES_MAX).map(|name| pass.shown_name(name)).collect();
    json!({"total": all.len(), "rows": rows})
}

/// Returns the beginning of a state as text, or none if it is binary.
fn beginning(ObjectState { data, format, .. }: &ObjectState) -> Option<String> {
    let is_cut = data.len() > VALUE_MAX;
    let text = match str::from_utf8(&data[..data.len().min(VALUE_MAX)]) {
        Ok(text) => text,
        // The cut has split a character.
        Err(error) if is_cut && error.error_len().is_none() => {
            str::from_utf8(&data[..error.valid_up_to()]).ok()?
        }
        Err(_) => return None,
    };

    // Small numbers in a binary format are valid UTF-8, too.
    let claims_text = format.last().is_some_and(|name| name == "JSON" || name == "text");
    let is_binary = |c: char| c == '\0' || !claims_text && c.is_control() && !c.is_whitespace();
    (!text.contains(is_binary)).then(|| format!("{text}{}", if is_cut { "…" } else { "" }))
}

fn client_row(client: &ClientSnapshot) -> Value {
    json!({
        "name": client.name,
        "address": client.address.to_string(),
        "token": client.token_name,
        "contracts": client.contracts,
        "age": client.age.as_secs_f64(),
    })
}
