//! A member that leaves or closes gets each broadcast whose send had returned, and no later one.

use mainspring::{Engine, Receiver};

use crate::support::{by_hand, engines};

fn each_drive() -> impl Iterator<Item = Engine> {
    engines().into_iter().chain([by_hand()])
}

fn read(engine: &Engine, member: &mut Receiver<u32>) -> Vec<u32> {
    engine.run_until_idle();
    std::iter::from_fn(|| member.try_recv().ok()).map(|(_, value)| value).collect()
}

#[test]
fn a_leave_goes_by_the_sends_of_each_kind_of_source() {
    for (engine, closes) in each_drive().flat_map(|it| [(it.clone(), false), (it, true)]) {
        let group = engine.group();
        let (mut member, mut feed, mut out) =
            (group.subscribe(), group.broadcaster(), engine.outbox());
        let target = out.add_group(&group).unwrap();
        (0..50).for_each(|value| feed.send(value).unwrap());
        (50..99).for_each(|value| out.send_all(target, value).unwrap());
        group.broadcaster().send(99).unwrap();

        if closes {
            member.close();
        } else {
            assert!(group.leave(&member.address()));
        }
        feed.send(100).unwrap();
        out.send_all(target, 101).unwrap();

        let mut values = read(&engine, &mut member);
        values.sort_unstable();
        assert_eq!((values, member.missed()), ((0..100).collect(), 0));
    }
}

/// With manual passes, these are many more changes than eight passes apply.
#[test]
fn joins_and_leaves_take_effect_in_their_order() {
    for engine in each_drive() {
        let group = engine.options().capacity(4096).group().unwrap();
        let (mut member, mut feed) = (engine.receiver(), group.broadcaster());
        member.keep_open().unwrap();
        for round in 0..1200 {
            group.leave(&member.address());
            feed.send(2 * round).unwrap();
            group.join(&member.address()).unwrap();
            feed.send(2 * round + 1).unwrap();
        }
        member.close();
        feed.send(0).unwrap();
        assert!(read(&engine, &mut member).into_iter().eq((1..2400).step_by(2)));
    }
}

#[test]
fn a_removal_after_a_leave_counts_what_the_member_was_owed() {
    for engine in each_drive() {
        let group = engine.group();
        let (mut member, mut feed) = (group.subscribe(), group.broadcaster());
        engine.run_until_idle();
        (0..5).for_each(|value| feed.send(value).unwrap());
        assert!(group.leave(&member.address()));
        assert!(group.remove(&member.address()));
        assert_eq!((read(&engine, &mut member), member.missed()), (vec![], 5));
    }
}

#[test]
fn a_skipping_member_keeps_all_by_closing_and_one_capacity_by_leaving() {
    for engine in each_drive() {
        let group = engine.options().capacity(8).group().unwrap();
        let (mut closing, mut leaving) = (group.subscribe_skipping(), group.subscribe_skipping());
        let mut feeds = [(); 3].map(|()| group.broadcaster());
        feeds.iter_mut().for_each(|feed| (0..6).for_each(|value| feed.send(value).unwrap()));

        closing.close();
        group.leave(&leaving.address());
        assert_eq!((read(&engine, &mut closing).len(), closing.missed()), (18, 0));
        assert_eq!((read(&engine, &mut leaving).len(), leaving.missed()), (8, 10));
    }
}

#[test]
fn a_stage_that_closes_lets_pass_what_each_of_its_groups_had_sent() {
    for engine in each_drive() {
        let (mut stage, mut desk) = (engine.receiver(), engine.receiver());
        desk.behind(&[stage.stage()]).unwrap();
        let mut feeds = [(); 2].map(|()| {
            let group = engine.group();
            group.join(&stage.address()).unwrap();
            group.join(&desk.address()).unwrap();
            group.broadcaster()
        });
        feeds.iter_mut().for_each(|feed| (0..3).for_each(|_| feed.send(1).unwrap()));

        stage.close();
        feeds.iter_mut().for_each(|feed| feed.send(2).unwrap());
        assert_eq!(read(&engine, &mut stage), [1; 6]);
        stage.handled(mainspring::Seq::MAX);
        assert_eq!(read(&engine, &mut desk), [1; 6]);
    }
}
