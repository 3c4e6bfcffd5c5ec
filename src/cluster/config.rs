//! The settings of a member.

use std::time::Duration;

/// How a member watches the other members, and how it spreads news.
///
/// Periods and time-outs are taken as at least a millisecond and at most an hour.
///
/// ```
/// use mainspring::cluster::Config;
/// let config = Config { cluster: "orders, test".into(), ..Config::lan() };
/// assert_ne!(config, Config::wan());
/// ```
#[derive(Clone, Debug, PartialEq)]
pub struct Config {
    /// The name of the cluster. Members refuse what comes from another one.
    pub cluster: String,
    /// A member probes one other member in each period.
    pub probe_period: Duration,
    /// An answer that takes longer makes the member ask other members to probe, too. At most half of the period.
    pub probe_timeout: Duration,
    /// How many of them it asks.
    pub indirect_probes: usize,
    /// How long a suspicion lasts at least, for ten members, in periods. It grows with the logarithm of their number.
    ///
    /// The shortest timeout is this number times the decimal logarithm of the cluster's size, and at least this number.
    /// A suspicion begins with six times as much, because the prober's own network may be at fault. The timeout shrinks
    /// as the probes of further members fail. If fewer than three other members are unsuspected, too few could confirm
    /// the suspicion, so the shortest timeout applies from the start.
    ///
    /// A member that receives no message at all has probably lost its network, so its suspicions have the longest
    /// timeout. It declares all other members dead after a silence of four times this number, but only after two failed
    /// probes and eight further periods. The survivor of two members waits for the longest timeout instead.
    pub suspicion_periods: f64,
    /// How often a member sends news, while it has some, and looks whether a suspicion is over.
    pub gossip_period: Duration,
    /// To how many members it sends them each time.
    pub gossip_members: usize,
    /// How often it sends each piece of news: so many times the logarithm of the number of members.
    pub transmissions: usize,
    /// How often a member compares what it knows with what another one knows.
    pub exchange_period: Duration,
    /// How often a member tries to reach one that it holds for down: after a partition, the two halves find each other.
    pub reconnect_period: Duration,
    /// How long it remembers a member that is down.
    pub forget_after: Duration,
    /// How long [`leave`](super::Membership::leave) waits for confirmations.
    pub leave_timeout: Duration,
}

impl Config {
    /// Settings for members of one data centre. A crash is known to all after some ten seconds.
    pub fn lan() -> Self {
        Self {
            cluster: String::new(),
            probe_period: Duration::from_secs(1),
            probe_timeout: Duration::from_millis(500),
            indirect_probes: 3,
            suspicion_periods: 4.0,
            gossip_period: Duration::from_millis(200),
            gossip_members: 3,
            transmissions: 4,
            exchange_period: Duration::from_secs(30),
            reconnect_period: Duration::from_secs(30),
            forget_after: Duration::from_secs(24 * 3600),
            leave_timeout: Duration::from_secs(1),
        }
    }

    /// Settings for members that are far apart.
    pub fn wan() -> Self {
        Self {
            probe_period: Duration::from_secs(5),
            probe_timeout: Duration::from_millis(2500),
            gossip_period: Duration::from_millis(500),
            gossip_members: 4,
            exchange_period: Duration::from_secs(60),
            leave_timeout: Duration::from_secs(3),
            ..Self::lan()
        }
    }
}

impl Config {
    /// The same settings, as far as a member can follow them.
    pub(super) fn within_limits(mut self) -> Self {
        const HOUR: Duration = Duration::from_secs(3600);
        for time in [
            &mut self.probe_period,
            &mut self.probe_timeout,
            &mut self.gossip_period,
            &mut self.exchange_period,
            &mut self.reconnect_period,
            &mut self.leave_timeout,
        ] {
            *time = (*time).clamp(Duration::from_millis(1), HOUR);
        }
        self.probe_timeout = self.probe_timeout.min(self.probe_period / 2);
        self.transmissions = self.transmissions.min(1000);
        // `max` makes 0 of what is no number.
        self.suspicion_periods = self.suspicion_periods.clamp(0.0, 1000.0).max(0.0);
        self
    }
}
