//! Many real nodes in one cluster: 12, or as many as `MAINSPRING_NODES` says.

use crate::support::{LONG, Nodes, start};

#[test]
fn many_nodes_form_one_cluster_and_a_message_reaches_all() {
    let count = std::env::var("MAINSPRING_NODES").map_or(12, |text| text.parse().unwrap());
    let patience = LONG * (1 + count as u32 / 16);
    let nodes = Nodes::new();
    let start = |number: usize, join: &[_]| start(nodes.builder(&format!("node-{number}"), join));
    let mut all = vec![start(0, &[])];
    let seed = [all[0].address()];
    all.extend((1..count).map(|number| start(number, &seed)));

    let topics = Vec::from_iter(all.iter().map(|node| node.topic::<u32>("t").unwrap()));
    let mut receivers = Vec::from_iter(topics.iter().map(|topic| topic.subscribe().unwrap()));
    for (node, topic) in all.iter().zip(&topics) {
        assert!(topic.wait_for_subscribers(count).wait_timeout(patience).is_some(), "{node:?}");
        let mut events = node.events();
        while node.members().len() < count - 1 {
            events.recv_timeout(patience).unwrap();
        }
    }

    topics[count - 1].publisher().send(7).unwrap();
    for receiver in &mut receivers {
        assert_eq!(receiver.recv_timeout(patience).unwrap().1, 7);
    }
}
