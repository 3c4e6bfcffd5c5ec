//! `status`, `create` and the writer tell what is wrong with a stream and its servers.

use serde_json::Value;

use super::Site;
use crate::namespaces::is_in_own_network;

impl Site {
    /// Returns the words of a `status` that checks each server.
    fn status(&self) -> String {
        let monitors = Vec::from_iter(self.cluster.servers.iter().map(|it| it.monitor.as_str()));
        format!("status URL --monitor {}", monitors.join(","))
    }
}

#[test]
fn status_finds_a_silent_writer_and_a_server_that_syncs_late() {
    let Some(mut site) = Site::start("") else { return };
    site.run("create URL a --replicas 1", "", 0);
    let status = format!("status URL --json --monitor http://{}", site.cluster.servers[0].monitor);
    let report: Value = serde_json::from_str(&site.run(&status, "", 0)).unwrap();
    assert!(report["writer"].is_null() && report["servers"][0]["syncs_always"] == true, "{report}");
    assert!(site.run("status URL --monitor HOST", "", 1).contains("cannot check"));

    drop(site.start_until("append a --stream URL --lease 100ms", "writing"));
    let server = &mut site.cluster.servers[0];
    server.kill();
    server.replace_setting(", sync_interval: always", "").unwrap();
    assert!(site.run("status URL --patience 200ms", "", 1).contains("cannot reach"));
    site.cluster.heal().unwrap();
    let said = site.run(&status, "", 1);
    assert!(
        said.contains("set `sync_interval: always`") && said.contains("silent beyond its lease"),
        "{said}"
    );
}

#[test]
fn create_needs_to_know_that_each_server_syncs() {
    let (Some(mut site), Some(other)) = (Site::start(""), Site::start("")) else { return };
    let create = |site: &Site, options: &str, code| {
        let mut command = site.command(format!("create URL a --replicas 1 {options}").trim());
        super::finish(
            crate::journal::Running::of(command.env_remove("MAINSPRING_TRUST_SYNC")),
            "",
            code,
        )
    };
    let change = |site: &mut Site, old, new| {
        site.cluster.servers[0].kill();
        site.cluster.servers[0].replace_setting(old, new).unwrap();
        site.cluster.heal().unwrap();
    };
    let [own, foreign] =
        [&site, &other].map(|it| format!("--monitor {}", it.cluster.servers[0].monitor));

    assert_says(&create(&site, "", 1), "`jetstream { sync_interval: always }`");
    assert_says(&create(&site, "--monitor HOST", 1), "cannot check");
    change(&mut site, "sync_interval: always", "sync_interval: 2m");
    assert_says(&create(&site, &own, 1), "acknowledges before it syncs");
    assert_says(&site.run("status URL", "", 1), "it does not exist");

    change(&mut site, "sync_interval: 2m", "sync_interval: always");
    change(&mut site, "server_name: n0", "server_name: own");
    assert_says(&create(&site, &foreign, 1), "no monitoring address is that of the server \"own\"");
    create(&site, &own, 0);
    assert_says(&create(&site, "", 1), "it exists already");
    create(&other, "--trust-sync", 0);
}

#[track_caller]
fn assert_says(said: &str, words: &str) {
    assert!(said.contains(words), "{words:?} is not in: {said}");
}

/// A full leader refuses one message and steps down, and no full server is elected.
#[test]
fn full_servers_are_reported_as_full_and_go_on_with_more_room() {
    let settings = "jetstream { store_dir: $DISK, sync_interval: always, max_file_store: 2MB }";
    let Some(mut site) = Site::of(3, settings) else { return };
    let status = site.status();
    site.run("create URL a", "", 0);
    assert_says(&site.run(&status, "", 0), "MiB of 2.00 MiB");

    let lines = ("x".repeat(99_999) + "\n").repeat(40);
    let said = site.run("append a --stream URL --lease 1s --patience 10s", &lines, 1);
    assert_says(&said, "is full");
    assert_says(&site.run(&format!("{status} --patience 1s"), "", 1), "raise its `max_file_store`");

    for server in &mut site.cluster.servers {
        server.kill();
        server.replace_setting("2MB", "20MB").unwrap();
    }
    site.cluster.heal().unwrap();
    site.run("append a --stream URL", "last\n", 0);
}

#[test]
fn status_shows_the_room_below_the_limit_of_a_stream() {
    let limits = "jetstream { max_bytes_required: true }";
    let accounts =
        format!("accounts {{ A {{ {limits}, users: [{{ user: a }}] }} }}\nno_auth_user: a");
    let Some(site) = Site::start(&accounts) else { return };
    assert_says(&site.run("create URL a --replicas 1", "", 1), "--max-bytes");
    assert_says(&site.run("create URL-2 b --replicas 1 --max-bytes 10", "", 1), "keeps its limit");
    assert_says(
        &site.run("create URL a --replicas 1 --max-bytes 999999G", "", 1),
        "within the free space",
    );
    site.run("create URL a --replicas 1 --max-bytes 20K", "", 0);
    let report: Value = serde_json::from_str(&site.run("status URL --json", "", 0)).unwrap();
    assert_eq!(report["room_bytes"], (20 << 10) - report["bytes"].as_u64().unwrap());

    site.run("append a --stream URL", &"x".repeat(16 << 10), 0);
    assert_says(&site.run("status URL", "", 1), "raise its `max_bytes`");
    assert_says(&site.run("append a --stream URL", &"x".repeat(16 << 10), 1), "is full");
}

/// A server whose disk is full turns JetStream off, and tells a client nothing.
#[test]
fn full_disks_of_servers_are_named() {
    if !is_in_own_network(&["mount -t tmpfs -o size=16m none /mnt", "export TMPDIR=/mnt"]) {
        return;
    }
    let Some(site) =
        Site::of(3, "jetstream { store_dir: $DISK, sync_interval: always, max_file_store: 1GB }")
    else {
        return;
    };
    let folder = tempfile::tempdir_in("/tmp").unwrap();
    let folder = folder.path().display();
    site.run(&format!("create URL {folder}"), "", 0);
    let lines = ("x".repeat(99_999) + "\n").repeat(100);
    assert_says(
        &site.run(&format!("append {folder} --stream URL --patience 10s"), &lines, 1),
        "full",
    );
    assert_says(
        &site.run(&format!("{} --patience 1s", site.status()), "", 1),
        "when its disk is full",
    );
}

#[test]
fn status_fails_for_a_hole() {
    let Some(site) = Site::start("") else { return };
    site.run("create URL a --replicas 1", "", 0);
    site.run("append a --stream URL", "1\n", 0);
    site.run("status URL", "", 0);

    let runtime = tokio::runtime::Runtime::new().unwrap();
    let client = runtime.block_on(async_nats::connect(&site.cluster.servers[0].address)).unwrap();
    let blocks = r#"{"filter": "mainspring.lines.*.data"}"#;
    runtime.block_on(client.request("$JS.API.STREAM.PURGE.lines", blocks.into())).unwrap();
    assert_says(&site.run("status URL", "", 1), "the stream has a hole");
}

#[test]
fn a_folder_with_records_is_told_that_the_stream_was_created_empty() {
    let Some(site) = Site::start("") else { return };
    site.run("append orders", "1\n", 0);
    assert_says(
        &site.run("create URL misspelt --replicas 1", "", 0),
        "with an empty journal\nwarning: ",
    );

    assert_says(&site.run("create URL orders --replicas 1", "", 1), "it exists already");
    for words in ["append orders --stream URL", "mirror URL orders --once"] {
        let said = site.run(words, "", 1);
        assert_says(&said, "it was created with an empty journal");
        assert!(
            said.contains("Keep that directory") && !said.contains("empty directory"),
            "{said}"
        );
    }
    assert!(!site.run("create URL-2 orders --replicas 1", "", 0).contains("empty"));
    site.run("mirror URL-2 copy --once", "", 0);
    assert_eq!(site.run("cat copy", "", 0), "1\n");
}
