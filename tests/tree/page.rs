//! The page, the metrics and snapshots obey the rights of a token.

use mainspring::object::*;
use serde_json::{Value, json};

use super::support::*;

/// A listener with two objects that have states, and one that has no observer.
fn site() -> (WebsocketListener, impl Sized) {
    let root = Exchange::new();
    let entries = [("admin", Rights::all()), ("guest", Rights::none().observe(tag("room")))];
    let listener = WebsocketListener::builder().page().tokens(tokens(entries));
    let listener = listener.bind(root.clone(), FREE_PORT).unwrap();
    let sensor = client_with(
        WebsocketConnector::builder().token(token("admin")).name("sensor"),
        listener.url(),
    );

    let mut observed = Observer::new(&root);
    let exposer = expose(&sensor.0);
    exposer.1.publish(state(21)).unwrap();
    observed.expect(21, None);
    let secret = (["vault"], "code");
    let mut vault =
        (root.object_observe_contract(secret).build(), root.object_expose_contract(secret).build());
    let sink = vault.1.recv().unwrap();
    sink.publish(ObjectState::new("x".repeat(1000)).json_serialize()).unwrap();
    let idle = root.object_expose_contract(("idle",)).build();
    (listener, (sensor, observed, exposer, vault, sink, idle))
}

fn ask(listener: &WebsocketListener, path: &str, name: &str) -> (u16, String) {
    get(listener, path, &[&format!("Authorization: Bearer {}", token_text(name))])
}

fn view(listener: &WebsocketListener, path: &str, name: &str) -> Value {
    let (status, answer) = ask(listener, path, name);
    assert_eq!(status, 200, "{answer}");
    assert!(!answer.contains("the-secret"), "{answer}");
    serde_json::from_str(answer.split_once("\r\n\r\n").unwrap().1).unwrap()
}

#[test]
fn the_page_shows_what_the_token_may_observe() {
    let (listener, _rest) = site();
    let (status, page) = get(&listener, "/", &[]);
    assert!(
        status == 200 && page.contains("content-security-policy: default-src 'self'"),
        "{page}"
    );
    assert_eq!(
        [get(&listener, "/objects", &[]).0, ask(&listener, "/objects", "stranger").0],
        [401; 2]
    );

    let guest = view(&listener, "/objects", "guest");
    assert_eq!((&guest["objects"]["total"], &guest["clients"]), (&json!(1), &Value::Null));
    let row = &guest["objects"]["rows"][0];
    assert_eq!(
        [&row["name"], &row["state"]["value"], &row["exposer"]],
        [r#""temperature""#, "21", "sensor"]
    );

    let admin = view(&listener, "/objects", "admin");
    let [code, idle, _] = &admin["objects"]["rows"].as_array().unwrap()[..] else {
        panic!("{admin}")
    };
    assert!(
        code["state"]["value"].as_str().unwrap().ends_with("x…") && code["state"]["bytes"] == 1002
    );
    assert_eq!(
        [&idle["state"], &idle["exposer"]],
        [&Value::Null; 2],
        "a look has elected an exposer"
    );
    assert_eq!(
        [&admin["clients"]["rows"][0]["name"], &admin["clients"]["rows"][0]["token"]],
        ["sensor", "admin"]
    );

    for (name, total) in [("admin", 1), ("guest", 0)] {
        assert_eq!(view(&listener, "/objects?filter=%22VAULT", name)["objects"]["total"], total);
    }
}

#[test]
fn the_metrics_need_the_right_to_observe_all() {
    let (listener, _rest) = site();
    assert_eq!(
        [get(&listener, "/metrics", &[]).0, ask(&listener, "/metrics", "guest").0],
        [401, 403]
    );
    let (_, text) = ask(&listener, "/metrics", "admin");
    for line in [
        "listener_clients 1\n",
        "listener_contracts 1\n",
        "listener_refused_requests_total 2\n",
        "clock ",
    ] {
        assert!(text.contains(&format!("\nmainspring_{line}")), "{line} is not in {text}");
    }
    assert!(text.ends_with("\n# EOF\n") && text.matches("# EOF").count() == 1);
}

#[test]
fn a_snapshot_has_what_the_token_may_observe() {
    let (listener, _rest) = site();
    let snapshot = |name| {
        WebsocketConnector::builder().token(token(name)).snapshot(listener.url()).unwrap().wait()
    };
    let sizes = ["admin", "guest"]
        .map(|name| snapshot(name).map(|it| (it.objects.len(), it.tags.len())).unwrap());
    assert_eq!(sizes, [(3, 2), (1, 1)]);
    assert!(matches!(snapshot("stranger"), Err(UpstreamError::Closed(CloseReason::WrongToken))));
}

#[test]
fn a_listener_without_a_page_serves_none() {
    let listener = listen(&Exchange::new());
    assert_eq!(["/", "/objects", "/metrics"].map(|path| get(&listener, path, &[]).0), [426; 3]);
}
