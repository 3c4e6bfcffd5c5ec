//! `Silence`: for how long the way to another node has been cut.
//!
//! The way is cut while there is no connection, and while the connection sends without an acknowledgement. What
//! arrives proves nothing: a cut may stop only one direction.
//!
//! The time is counted in looks. So a process that was suspended does not blame the other node for that.

use quinn::Connection;

use super::congestion::Acknowledged;

/// What a connection has carried by now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::node) struct Counts {
    connection: usize,
    /// Frames that the other node has to acknowledge. Keep-alives and the probes after a loss are among them.
    sent: u64,
    acknowledgements: u64,
}

impl Counts {
    pub(in crate::node) fn of(connection: &Connection) -> Self {
        let stats = connection.stats();
        Self {
            connection: connection.stable_id(),
            // A probe for larger datagrams has a ping, too, and may well be lost.
            sent: (stats.frame_tx.stream + stats.frame_tx.datagram + stats.frame_tx.ping)
                .saturating_sub(stats.path.sent_plpmtud_probes),
            acknowledgements: Acknowledged::of(connection).frames,
        }
    }
}

#[derive(Debug, Default)]
pub(in crate::node) struct Silence {
    /// The counts at the look that has found the last acknowledgement.
    answered: Option<Counts>,
    looks: u64,
}

impl Silence {
    /// Takes the counts of the present connection. Returns how many looks in a row have found the way cut.
    pub(in crate::node) fn look(&mut self, counts: Option<Counts>) -> u64 {
        let is_same = |now: Counts, before: Counts| {
            (now.connection, now.acknowledgements) == (before.connection, before.acknowledgements)
        };
        match (counts, self.answered) {
            (Some(now), Some(before)) if is_same(now, before) => {
                self.looks += u64::from(now.sent > before.sent);
            }
            (Some(_), _) => *self = Self { answered: counts, looks: 0 },
            (None, _) => *self = Self { answered: None, looks: self.looks + 1 },
        }
        self.looks
    }
}

#[cfg(test)]
mod tests {
    use super::{Counts, Silence};

    #[test]
    fn only_what_stays_unanswered_counts_as_a_cut() {
        let mut silence = Silence::default();
        let counts = |connection, sent, acknowledgements| {
            Some(Counts { connection, sent, acknowledgements })
        };
        for (step, (counts, expected)) in [
            (counts(1, 5, 5), 0),
            (counts(1, 5, 5), 0), // idle
            (counts(1, 6, 5), 1),
            (counts(1, 9, 6), 0),
            (counts(1, 10, 6), 1),
            (counts(1, 10, 6), 2),
            (None, 3), // the connection has broken
            (counts(2, 10, 6), 0),
        ]
        .into_iter()
        .enumerate()
        {
            assert_eq!(silence.look(counts), expected, "step {step}");
        }
    }
}
