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

#[test]
fn a_visitor_sees_no_address_and_no_name_of_a_token_unless_that_is_allowed() {
    let builder = WebsocketListener::builder().page().tokens(tokens([("admin", Rights::all())]));
    let builder = builder.open(Rights::all());
    for (builder, is_shown) in [(builder.clone(), false), (builder.show_clients(), true)] {
        let listener = builder.bind(Exchange::new(), FREE_PORT).unwrap();
        // Without a name, the client is listed by its address in each of its roles.
        let (unnamed, _connector) =
            client_with(WebsocketConnector::builder().token(token("admin")), listener.url());
        let _observer = unnamed.tag_observe_contract("room").build();
        let _exposer = expose(&unnamed);
        let _standby = unnamed.tag_expose_contract("room").with_capacity(0).build();
        settle(&unnamed);

        let page = get(&listener, "/objects", &[]).1;
        assert_eq!(page.contains("admin"), is_shown, "{page}");
        let snapshot = WebsocketConnector::builder().snapshot(listener.url()).unwrap().wait();
        for seen in [page, format!("{snapshot:?}")] {
            assert!(seen.contains("temperature"), "{seen}");
            assert_eq!(seen.contains("127.0.0.1"), is_shown, "{seen}");
        }
        assert_eq!(view(&listener, "/objects", "admin")["clients"]["rows"][0]["token"], "admin");
    }
}

#[test]
fn the_page_lists_the_contracts_for_the_tags_that_the_token_may_observe() {
    let (listener, _rest) = site();
    let builder = WebsocketConnector::builder().token(token("admin")).name("panel");
    let (panel, _connector) = client_with(builder, listener.url());
    let _rooms = panel.tag_observe_contract("room").build();
    let _squares = panel.tag_expose_contract("square").build();
    settle(&panel);

    let (one, none) = (json!({"total": 1, "rows": ["panel"]}), json!({"total": 0, "rows": []}));
    let room = json!({"name": "\"room\"", "objects": 1, "exposers": none, "observers": one});
    let square = json!({"name": "\"square\"", "objects": 0, "exposers": one, "observers": none});
    assert_eq!(view(&listener, "/objects", "admin")["tags"]["rows"], json!([room, square]));
    assert_eq!(view(&listener, "/objects", "guest")["tags"]["rows"], json!([room]));
}

#[test]
fn a_binary_state_is_shown_by_its_size_and_format() {
    let root = Exchange::new();
    let listener = WebsocketListener::builder().page().bind(root.clone(), FREE_PORT).unwrap();
    let _observed = Observer::new(&root);
    let (_contract, sink) = expose(&root);
    let cut_in_a_character = format!("x{}", "é".repeat(200));
    for (data, format, is_binary) in [
        (&b"\x89PNG"[..], "png", true),
        (b"\x01\x02", "postcard", true),
        (b"a\xc3", "text", true),
        (b"\x1b[1m", "text", false),
        (b"a\tb\r\n", "csv", false),
        (cut_in_a_character.as_bytes(), "text", false),
    ] {
        sink.publish(ObjectState::new(data.to_vec().into()).with_format([format])).unwrap();
        let state = &view(&listener, "/objects", "any")["objects"]["rows"][0]["state"];
        assert!(
            state["is_binary"] == is_binary && state["value"].is_null() == is_binary,
            "{state}"
        );
        assert!(state["bytes"] == data.len() && state["format"] == json!([format]), "{state}");
    }
}

#[test]
fn the_health_needs_no_token_and_fails_while_a_link_further_up_is_broken() {
    let (root, wire) = (listen(&Exchange::new()), Wire::new());
    let (branch, _upper) = client(&wire.url, "branch");
    let branch = listen(&branch);
    let (leaf, lower) = client(branch.url(), "leaf");
    let builder = WebsocketListener::builder().page().tokens(Tokens::new());
    let listener = builder.bind(leaf.clone(), FREE_PORT).unwrap();
    let health = || get(&listener, "/health", &[]).0;
    assert_eq!(health(), 503);

    wire.lead_to(&root);
    settle(&leaf);
    // On a loaded machine, one answer of the root may be late.
    assert!((0..60).any(|_| health() == 200));
    wire.silence();
    assert_eq!(send(&listener, b"GET /health HTTP/1.0\r\n\r\n").0, 503);
    lower.leave(std::time::Duration::ZERO).wait();
    assert_eq!(health(), 503);
}
