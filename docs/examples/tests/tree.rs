//! The two programs of the manual's page on trees, which have the form of hakuban's example for two processes.

use std::process::Stdio;

use mainspring::object::{Exchange, WebsocketListener};

use crate::ports::free_port;

#[test]
fn the_programs_of_the_manual_and_their_router_start_in_any_order() {
    for order in [[0, 1, 2], [0, 2, 1], [1, 0, 2], [1, 2, 0], [2, 0, 1], [2, 1, 0]] {
        let url = format!("ws://127.0.0.1:{}", free_port());
        let start = |program| {
            // `cargo test` builds the examples, unless it is told to run a single file.
            crate::example(program).arg(&url).stdout(Stdio::piped()).spawn().unwrap()
        };
        let (mut _router, mut programs) = (None, Vec::new());
        for part in order {
            match part {
                0 => {
                    _router =
                        Some(WebsocketListener::builder().bind(Exchange::new(), &url).unwrap());
                }
                1 => programs.push(start("tree_observe")),
                _ => programs.push(start("tree_expose")),
            }
        }

        let outputs: Vec<_> =
            programs.into_iter().map(|it| it.wait_with_output().unwrap()).collect();
        assert!(outputs.iter().all(|output| output.status.success()), "{order:?}");
        assert_eq!([&outputs[0].stdout[..], &outputs[1].stdout].concat(), b"21.5 degrees\n");
    }
}

#[test]
fn the_manual_has_these_programs() {
    let page = include_str!("../../../docs/trees.md");
    for program in
        [include_str!("../tasks/tree_observe.rs"), include_str!("../tasks/tree_expose.rs")]
    {
        assert!(page.contains(program[program.find("use ").unwrap()..].trim_end()));
    }
}
