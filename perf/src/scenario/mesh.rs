//! A mesh of actors: each task has a sender to each other task of its graph, and passes on the tokens that it gets.
//!
//! A token is a number that says how many hops it has left. A hash of that number chooses the next task. So it is known
//! beforehand which tokens each task has to get, and the task ends when it has them.

use super::tasks::Clones;
use super::{Figures, Load, MESSAGE, flow, per};
use crate::contenders::tasks::{TaskReceiver, TaskSender, Tasks};
use crate::message::{Expected, Message};
use crate::task_group::{RuntimeKind, TaskGroup};
use crate::thread_group::Timed;

const GRAPHS: usize = 20;
const TASKS: usize = 13;

/// The bits of a token that count its hops. The others tell the tokens apart.
const HOPS: u64 = u32::MAX as u64;

/// The setting says how many tokens each graph has.
pub(super) fn mesh<C: Tasks, T: Message>(
    load: &Load,
    tokens: [usize; 2],
    clones: Clones,
    on: RuntimeKind,
) -> Figures {
    // Two tasks must not wait for each other's free slots.
    let tokens = tokens[load.setting];
    let capacity = load.capacity.max(tokens).max(TASKS);
    let contender = C::open(&Load { capacity, ..*load })?;
    match clones {
        Clones::Lanes => run(|| contender.mpsc::<T>(capacity), tokens, load, on),
        Clones::Shared => run(|| contender.shared::<T>(capacity), tokens, load, on),
    }
}

fn run<T: Message, S: TaskSender<T> + Clone, R: TaskReceiver<T>>(
    channel: impl Fn() -> (S, R),
    tokens: usize,
    load: &Load,
    on: RuntimeKind,
) -> Figures {
    let hops = load.messages_each(GRAPHS * tokens).min(HOPS);
    let mut tasks = TaskGroup::new(GRAPHS * TASKS, load.spin_up, on)?;
    for graph in 0..GRAPHS {
        let tokens = (graph * tokens..(graph + 1) * tokens).map(|id| (id as u64) << 32 | hops);
        let (senders, receivers): (Vec<_>, Vec<_>) = (0..TASKS).map(|_| channel()).unzip();
        let plans = plan::<T>(tokens);
        for (at, (receiver, plan)) in receivers.into_iter().zip(plans).enumerate() {
            spawn(&mut tasks, at, senders.clone(), receiver, plan);
        }
    }
    let (took, _) = tasks.join(load.timeout())?;
    Ok(vec![per(MESSAGE, took, hops * (GRAPHS * tokens) as u64)])
}

/// What one task has to do.
#[derive(Clone, Default)]
struct Plan {
    /// The tokens with which it begins.
    first: Vec<u64>,
    expected: Expected,
}

fn plan<T: Message>(tokens: impl Iterator<Item = u64>) -> Vec<Plan> {
    let mut plans = vec![Plan::default(); TASKS];
    for (nth, first) in tokens.enumerate() {
        let (mut at, mut token) = (nth % TASKS, first);
        plans[at].first.push(first);
        while let Some(hop) = hop(at, token) {
            (at, token) = hop;
            plans[at].expected.add::<T>(token);
        }
    }
    plans
}

/// Returns the task that gets a token next, and the token with one hop less. None if it has no hop left.
#[inline]
fn hop(at: usize, token: u64) -> Option<(usize, u64)> {
    let dice = token.wrapping_mul(token).wrapping_mul(0x9E37_79B9_7F4A_7C15) >> 40;
    (token & HOPS > 0).then(|| ((at + 1 + dice as usize % (TASKS - 1)) % TASKS, token - 1))
}

fn spawn<T: Message>(
    tasks: &mut TaskGroup<()>,
    at: usize,
    mut senders: Vec<impl TaskSender<T>>,
    mut receiver: impl TaskReceiver<T>,
    Plan { first, expected }: Plan,
) {
    tasks.spawn(async move |start| {
        for sender in &mut senders {
            sender.send(T::of(flow::WARM_UP)).await?;
        }
        for _ in 0..TASKS {
            receiver.recv().await?;
        }
        let began = start.wait().await;

        for (to, token) in first.into_iter().filter_map(|token| hop(at, token)) {
            senders[to].send(T::of(token)).await?;
        }
        let mut sum = 0_u64;
        for _ in 0..expected.count {
            let message = receiver.recv().await?;
            sum = sum.wrapping_add(message.checksum());
            if let Some((to, token)) = hop(at, message.key()) {
                senders[to].send(T::of(token)).await?;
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
