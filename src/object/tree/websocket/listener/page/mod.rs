//! The live page and the metrics of a listener.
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
use crate::object::table::ObjectSnapshot;
use crate::object::tree::rights::{Rights, Scope};

/// The page shows so many objects, and so many clients.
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
        "/metrics" => metrics(server, request),
        "/objects" => objects(server, request).await,
        _ => Err(Answer::refusal(StatusCode::NOT_FOUND, "there is no such page")),
    };
    answer.unwrap_or_else(|refusal| refusal)
}

fn rights(server: &Server, request: &Request) -> Result<Rights, Answer> {
    // A proxy in front may have a password of its own, under another scheme.
    let credentials = headers(request, "Authorization").next().and_then(|it| it.split_once(' '));
    let token = credentials.filter(|(scheme, _)| scheme.eq_ignore_ascii_case("Bearer"));
    let pass = server.clients.pass_for(token.map(|(_, token)| token.trim()));
    pass.map(|pass| pass.rights).map_err(|reason| Answer::refusal(StatusCode::UNAUTHORIZED, reason))
}

fn metrics(server: &Server, request: &Request) -> Result<Answer, Answer> {
    if rights(server, request)?.observe != Scope::All {
        let reason = "the metrics need the right to observe all objects";
        return Err(Answer::refusal(StatusCode::FORBIDDEN, reason));
    }
    Ok(Answer::ok(Stats::OPEN_METRICS_TYPE, server.open_metrics()))
}

async fn objects(server: &Server, request: &Request) -> Result<Answer, Answer> {
    let rights = rights(server, request)?;
    let query = request.uri().query().unwrap_or_default();
    let filter = query.split('&').find_map(|pair| pair.strip_prefix("filter=")).unwrap_or_default();
    let filter = percent_decode_str(filter).decode_utf8_lossy().to_lowercase();
    let is_wanted = |name: &dyn ToString| {
        filter.is_empty() || name.to_string().to_lowercase().contains(&filter)
    };

    let reaches_root = timeout(ROOT_TIMEOUT, server.exchange.settled()).await.is_ok();
    let snapshot = server.snapshots.fresh(&server.exchange).await;
    let ending = || Answer::refusal(StatusCode::SERVICE_UNAVAILABLE, "the listener ends");
    let snapshot = snapshot.ok_or_else(ending)?;
    let objects = snapshot.objects.iter().filter(|it| rights.observe.reaches(&it.descriptor));
    let objects =
        table(objects.filter(|it| is_wanted(&it.descriptor)), |it| object_row(server, it));
    let clients =
        (rights.observe == Scope::All).then(|| table(server.clients.snapshot().iter(), client_row));
    let view = json!({
        "is_root": snapshot.is_home,
        "reaches_root": reaches_root,
        "objects": objects,
        "clients": clients,
    });
    Ok(Answer::ok("application/json", view.to_string()))
}

fn table<T>(mut items: impl Iterator<Item = T>, row: impl Fn(T) -> Value) -> Value {
    let rows: Vec<_> = items.by_ref().take(ROWS_MAX).map(row).collect();
    json!({"total": rows.len() + items.count(), "rows": rows})
}

fn object_row(server: &Server, object: &ObjectSnapshot) -> Value {
    // A node knows the values of only those objects that pass it.
    let value = server.exchange.state(&object.descriptor).map(|state| beginning(&state.data));
    let state = object.state.as_ref().map(|state| {
        let stale = state.stale.map(|reason| reason.to_string());
        json!({"value": value, "bytes": state.size, "age": state.age.as_secs_f64(), "stale": stale})
    });
    let names =
        |all: &[String]| json!({"total": all.len(), "rows": all[..all.len().min(NAMES_MAX)]});
    json!({
        "name": object.descriptor.json_to_string(),
        "tags": object.descriptor.tags_to_strings(),
        "state": state,
        "exposer": object.exposer,
        "standbys": names(&object.standbys),
        "observers": names(&object.observers),
    })
}

fn beginning(data: &[u8]) -> String {
    let text = String::from_utf8_lossy(&data[..data.len().min(VALUE_MAX)]);
    if data.len() > VALUE_MAX { format!("{text}…") } else { text.into_owned() }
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
