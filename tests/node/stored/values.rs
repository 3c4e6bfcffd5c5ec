//! What the stored values have to contain, in the form of JSON. The numbers differ, so that a shifted field shows.

use serde_json::{Value, json};

fn time(secs: u64) -> Value {
    json!({"secs": secs, "nanos": 500})
}

pub(super) fn seq() -> Value {
    json!(5_000_000_000_u64)
}

pub(super) fn node_id() -> Value {
    json!({"name": "orders/1", "life": 1_700_000_000_000_000_u64})
}

pub(super) fn engine_stats() -> Value {
    let lane = |held_up: Option<&str>| {
        json!({
            "sent": 21, "depth": 22, "unnumbered": 23, "capacity": 24, "stalls": 25, "outbox": 26,
            "held_up": held_up, "held_by": 27, "passed": 28,
        })
    };
    let receiver = json!({
        "name": "orders", "id": 11, "closed": true, "received": 12, "missed": 13, "depth": 14, "lag": 15,
        "lag_time": time(16), "handled": 17, "stalls": 18,
        "lanes": [lane(Some("lane_full")), lane(Some("behind")), lane(None)],
    });
    let outbox = json!({
        "name": "router", "id": 31, "sent": 32, "depth": 33, "capacity": 34, "stalls": 35, "held_by": 36,
    });
    json!({
        "clock": 1, "clock_age": time(2), "passes": 3, "short_ways": 4, "kicks": 5, "messages_per_pass": 6.5,
        "discarded": 7, "receivers": [receiver], "outboxes": [outbox],
    })
}

pub(super) fn journal_stats() -> Value {
    let reader = json!({
        "id": 41, "name": "matcher", "applied": 42, "records_behind": 43, "time_behind": time(44),
        "backlog_limit": 45,
    });
    json!({
        "last": 1, "records": 2, "gaps": 3, "bytes": 4, "syncs": 5, "sync_time": time(6), "sync_time_max": time(7),
        "has_failed": true, "clock_lead": time(8), "role": "Mirror", "messages_behind": 9, "silence": time(10),
        "retries": 11, "syncs_within": Vec::from_iter(20..36), "readers": [reader],
    })
}

pub(super) fn node_stats() -> Value {
    let other = json!({"name": "b", "life": 2});
    let subscriber =
        json!({"node": other, "sent": 11, "handled": 12, "waiting": 13, "sent_earlier": 14});
    let worker = json!({"node": other, "id": "first", "held": 21});
    let pool = json!({"name": "workers", "waiting": 22, "oldest": time(23), "workers": [worker]});
    let topic = json!({
        "name": "orders", "subscriptions": 4, "received": 5, "undelivered": 6, "subscribers": [subscriber],
        "unheard": 7, "pools": [pool],
    });
    json!({
        "id": node_id(), "address": "127.0.0.1:7001",
        "peers": [{"id": other, "address": "[::1]:7002", "round_trip": time(3)}],
        "topics": [topic], "version": "0.1.3",
    })
}
