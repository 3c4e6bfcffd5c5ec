//! The state folder and secret files. `version_1` has those that commit 368ed83 wrote, with a killed node's entry.

use std::fs::{self, File, Permissions};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::Path;
use std::process::Command;
use std::sync::mpsc;

use mainspring::Engine;
use mainspring::node::{Node, Secret, StartError};
use tempfile::TempDir;

use crate::support::{CHILDREN, LONG, connect};

const SECRET: &str = include_str!("version_1/secret");
const ENTRY_NAME: &str = "nodes/orders_1.26038.56584";
const ENTRY: &str = include_str!("version_1/nodes/orders_1.26038.56584");

fn version_1() -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    let path = |name| folder.path().join(name);
    fs::create_dir(path("nodes")).unwrap();
    fs::write(path(ENTRY_NAME), ENTRY).unwrap();
    fs::write(path("secret"), SECRET).unwrap();
    fs::set_permissions(path("secret"), Permissions::from_mode(0o600)).unwrap();
    folder
}

fn start(folder: &TempDir) -> Node {
    Node::builder().name("orders/1").state_dir(folder.path()).start(&Engine::new()).unwrap()
}

fn at_port_of(node: &Node, text: &str) -> String {
    text.replace("56584", &node.address().port().to_string())
}

#[test]
fn a_secret_file_of_version_1_is_read_and_written_alike() {
    let text = include_str!("version_1/cluster.secret");
    assert_eq!(format!("{}\n", text.parse::<Secret>().unwrap()), text);
}

#[test]
fn a_locked_entry_of_version_1_leads_to_its_node_with_the_folders_secret() {
    let folder = version_1();
    let first = Node::builder().secret(SECRET.parse().unwrap()).start(&Engine::new()).unwrap();
    let path = folder.path().join(at_port_of(&first, ENTRY_NAME));
    fs::write(&path, at_port_of(&first, ENTRY)).unwrap();
    let entry = File::open(path).unwrap();
    entry.lock().unwrap();

    let second = start(&folder);
    let (topic, mut receiver) = connect(&first, &second);
    topic.broadcaster().send(7).unwrap();
    assert_eq!(receiver.recv().unwrap().1, 7);
}

#[test]
fn a_node_writes_its_entry_in_version_1_and_deletes_only_those_of_ended_nodes() {
    let folder = version_1();
    let path = |name: &str| folder.path().join(name);
    let others = [("notes", ENTRY), ("copy.1.2", ENTRY), ("list.1.56584", "one\ntwo\n")];
    for (name, text) in others {
        fs::write(path("nodes").join(name), text).unwrap();
    }

    let node = start(&folder);
    let own = format!("nodes/orders_1.{}.{}", std::process::id(), node.address().port());
    assert_eq!(fs::read_to_string(path(&own)).unwrap(), at_port_of(&node, ENTRY));
    assert!(!path(ENTRY_NAME).exists());
    for (name, text) in others {
        assert_eq!(fs::read_to_string(path("nodes").join(name)).unwrap(), text);
    }
    assert_eq!(fs::read_to_string(path("secret")).unwrap(), SECRET);
}

#[test]
fn a_secret_that_links_to_no_file_is_an_error() {
    let folder = tempfile::tempdir().unwrap();
    let secret = folder.path().join("secret");
    symlink(folder.path().join("missing"), &secret).unwrap();
    let error = Node::builder().state_dir(folder.path()).start(&Engine::new()).unwrap_err();
    assert!(matches!(error, StartError::File { path, .. } if path == secret));
}

#[test]
fn whatever_lies_in_the_folder_a_start_works_or_names_the_file() {
    type Make = fn(&Path);
    let things: [Make; 7] = [
        |path| {
            let _children = CHILDREN.read();
            assert!(
                Command::new("mkfifo").args(["-m", "600"]).arg(path).status().unwrap().success()
            );
        },
        |path| fs::create_dir(path).unwrap(),
        |path| symlink(path, path).unwrap(),
        |path| symlink("/dev/zero", path).unwrap(),
        |path| fs::write(path, "").unwrap(),
        |path| fs::write(path, [0xff; 100]).unwrap(),
        |path| File::create(path).unwrap().set_len(1 << 30).unwrap(),
    ];
    for (number, make) in things.into_iter().enumerate() {
        for name in ["secret", "nodes", ENTRY_NAME] {
            let folder = tempfile::tempdir().unwrap();
            let path = folder.path().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            make(&path);

            let builder = Node::builder().state_dir(folder.path());
            let (started, has_started) = mpsc::channel();
            std::thread::spawn(move || started.send(builder.start(&Engine::new()).map(drop)));
            match has_started.recv_timeout(LONG).unwrap() {
                Ok(()) => assert_ne!(name, "secret", "thing {number}"),
                Err(StartError::File { path: named, .. }) if name != ENTRY_NAME => {
                    assert_eq!(named, path);
                }
                Err(error) => panic!("thing {number} as {name}: {error}"),
            }
        }
    }
}
