//! The one deadline of `--timeout`. Its time runs only while the command waits for the cluster.

use std::time::Duration;

/// What the subscribers have done, as the topic's statistics tell.
#[derive(Clone, Copy, Default)]
pub(super) struct Standing {
    pub(super) subscribers: usize,
    /// The lines that the present subscribers have handled. So it falls when one of them goes.
    pub(super) handled: u64,
}

#[derive(Clone, Copy)]
pub(super) struct Deadline {
    limit: Duration,
    /// How long the command has waited since a subscriber last came or handled a line.
    waited: Duration,
    standing: Standing,
}

impl Deadline {
    pub(super) fn new(limit: Duration) -> Self {
        Self { limit, waited: Duration::ZERO, standing: Standing::default() }
    }

    /// The command has waited for a further `time`, and finds the subscribers so.
    pub(super) fn advance(&mut self, time: Duration, standing: Standing) {
        let before = std::mem::replace(&mut self.standing, standing);
        let has_moved =
            standing.subscribers > before.subscribers || standing.handled > before.handled;
        self.waited = if has_moved { Duration::ZERO } else { self.waited + time };
    }

    pub(super) fn time_left(&self) -> Duration {
        self.limit.saturating_sub(self.waited)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_handled_line_or_a_new_subscriber_moves_the_deadline() {
        let mut deadline = Deadline::new(Duration::from_secs(25));
        let standings = [(2, 0), (2, 0), (2, 9), (2, 9), (1, 4), (1, 4), (1, 5), (0, 0), (1, 0)];
        let left = standings.map(|(subscribers, handled)| {
            deadline.advance(Duration::from_secs(10), Standing { subscribers, handled });
            deadline.time_left().as_secs()
        });
        assert_eq!(left, [25, 15, 25, 15, 5, 0, 25, 15, 25]);
    }
}
