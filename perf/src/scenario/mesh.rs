//! A mesh of actors: each task has a sender to each other task of its graph, and passes on the token when it gets it.
//!
//! A token is a number that says how many hops it has left. A hash of that number chooses the next task. So it is known
//! beforehand which tokens each task has to get, and the task ends when it has them.

use super::{Load, flow, per};
use crate::contenders::Clones;
use crate::contenders::tasks::{TaskReceiver, TaskSender, Tasks};
use crate::failure::Result;
use crate::message::Expected;
use crate::task_group::{RuntimeKind, TaskGroup};
use crate::thread_group::Timed;

const GRAPHS: usize = 20;
const TASKS: usize = 13;

/// The bits of a token that count its hops. The others tell the tokens apart.
const HOPS: u64 = u32::MAX as u64;

/// Each graph has one token, so no channel fills.
pub(super) fn mesh<C: Tasks>(load: &Load, clones: Clones) -> Result<f64> {
    let contender = C::open(load)?;
    match clones {
        Clones::Lanes => run(|| contender.mpsc(load), C::new_lane, load),
        Clones::Shared => run(|| contender.shared(load), Clone::clone, load),
    }
}

fn run<S: TaskSender, R: TaskReceiver>(
    channel: impl Fn() -> (S, R),
    another: impl Fn(&S) -> S,
    load: &Load,
) -> Result<f64> {
    let hops = load.messages_each(GRAPHS).min(HOPS);
    let mut tasks = TaskGroup::new(GRAPHS * TASKS, load.spin_up, RuntimeKind::TwoWorkers)?;
    for graph in 0..GRAPHS {
        let token = (graph as u64) << 32 | hops;
        let (senders, receivers): (Vec<_>, Vec<_>) = (0..TASKS).map(|_| channel()).unzip();
        for (at, (receiver, expected)) in receivers.into_iter().zip(plan(token)).enumerate() {
            let own = senders.iter().map(&another).collect();
            spawn(&mut tasks, at, own, receiver, (at == 0).then_some(token), expected);
        }
    }
    let (took, _) = tasks.join(load.timeout())?;
    Ok(per(took, hops * GRAPHS as u64))
}

/// Returns what each task has to get of a token that starts at the first task.
fn plan(mut token: u64) -> [Expected; TASKS] {
    let (mut expected, mut at) = ([Expected::default(); TASKS], 0);
    while let Some(hop) = hop(at, token) {
        (at, token) = hop;
        expected[at].add(token);
    }
    expected
}

/// Returns the task that gets a token next, and the token with one hop less. None if it has no hop left.
#[inline]
fn hop(at: usize, token: u64) -> Option<(usize, u64)> {
    let dice = token.wrapping_mul(token).wrapping_mul(0x9E37_79B9_7F4A_7C15) >> 40;
    (token & HOPS > 0).then(|| ((at + 1 + dice as usize % (TASKS - 1)) % TASKS, token - 1))
}

fn spawn(
    tasks: &mut TaskGroup<()>,
    at: usize,
    mut senders: Vec<impl TaskSender>,
    mut receiver: impl TaskReceiver,
    first: Option<u64>,
    expected: Expected,
) {
    tasks.spawn(async move |start| {
        for sender in &mut senders {
            sender.send(flow::WARM_UP).await?;
        }
        for _ in 0..TASKS {
            receiver.recv().await?;
        }
        let began = start.wait().await;

        if let Some((to, token)) = first.and_then(|token| hop(at, token)) {
            senders[to].send(token).await?;
        }
        let mut sum = 0_u64;
        for _ in 0..expected.count {
            let message = receiver.recv().await?;
            sum = sum.wrapping_add(message);
            if let Some((to, token)) = hop(at, message) {
                senders[to].send(token).await?;
            }
        }
        expected.check(sum)?;
        Ok(Timed::until_now(began, ()))
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_uses_each_lane_about_equally_often() {
        let mut uses = [[0; TASKS]; TASKS];
        let (mut at, mut token) = (0, 156_000);
        while let Some((to, next)) = hop(at, token) {
            uses[at][to] += 1;
            (at, token) = (to, next);
        }
        for (from, to) in (0..TASKS).flat_map(|from| (0..TASKS).map(move |to| (from, to))) {
            let wanted = if from == to { 0..1 } else { 850..1_150 };
            assert!(wanted.contains(&uses[from][to]), "{uses:?}");
        }
    }
}
