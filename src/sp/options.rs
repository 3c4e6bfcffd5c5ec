//! The options of a socket: one table gives the setter's enum, the getter's struct and the defaults.

use std::ops::RangeInclusive;
use std::time::Duration;

use super::error::Error;

macro_rules! options {
    ($($(#[$doc:meta])+ $variant:ident $field:ident: $type:ty = $default:expr;)+) => {
        /// The options of a socket, as [`Socket::options`](super::Socket::options) returns them.
        #[derive(Clone, Debug, PartialEq, Eq)]
        #[non_exhaustive]
        pub struct Options {
            $($(#[$doc])+ pub $field: $type,)+
            pub(super) is_linger_set: bool,
        }

        /// One option with its value, for [`Socket::set_option`](super::Socket::set_option).
        ///
        /// An endpoint copies the options marked *per endpoint* when it is made. The others act at once.
        #[derive(Clone, Debug, PartialEq, Eq)]
        #[non_exhaustive]
        pub enum ConfigOption {
            $($(#[$doc])+ $variant($type),)+
        }

        impl Default for Options {
            fn default() -> Self {
                Self { $($field: $default,)+ is_linger_set: false }
            }
        }

        impl Options {
            pub(super) fn set(&mut self, option: ConfigOption) -> Result<(), Error> {
                option.check().map_err(Error::BadOption)?;
                self.is_linger_set |= matches!(option, ConfigOption::Linger(_));
                match option {
                    $(ConfigOption::$variant(value) => self.$field = value,)+
                }
                Ok(())
            }
        }
    };
}

pub(super) const PRIORITY_DEFAULT: u8 = 8;
/// What Linux accepts for the times of keepalive.
const KEEP_ALIVE_SECONDS: RangeInclusive<u64> = 1..=32_767;

options! {
    /// The name of the socket's queue in the engine's statistics, if set before the first message. Default: `sp`.
    Name name: String = "sp".to_owned();
    /// How long a closed socket or endpoint goes on writing what is queued. Default: 1 s, or longer as follows.
    ///
    /// Unless this option is set, PUSH and PAIR go on with unsent messages until the peer has taken nothing for 30 s.
    /// Other protocols go on only in [`Socket::close`](super::Socket::close), until it has taken nothing for 1 s. A
    /// peer takes bytes when it reads its connection, so it seems idle while its program works off a receive queue.
    ///
    /// If a peer has not closed by the end of the linger, a thread keeps its connection open. So a late answer causes
    /// no reset, and what the system has taken still arrives. The thread ends when the peer closes or takes nothing for
    /// 30 s. A process has at most 64 such threads, and does not wait for them.
    Linger linger: Duration = Duration::from_secs(1);
    /// How long `send` waits. Default: no limit.
    SendTimeout send_timeout: Option<Duration> = None;
    /// How long `recv` waits. Default: no limit.
    RecvTimeout recv_timeout: Option<Duration> = None;
    /// PUSH and REQ prefer pipes with a lower number, from 1 to 16. Per endpoint. Default: 8.
    SendPriority send_priority: u8 = PRIORITY_DEFAULT;
    /// Pipes with a lower number are read first, from 1 to 16. Per endpoint. Default: 8.
    RecvPriority recv_priority: u8 = PRIORITY_DEFAULT;
    /// A pipe is full while it has more than this many bytes queued. Per endpoint. Default: 256 KiB.
    ///
    /// A pipe queues this many bytes and one more message, or one reply for each context of a REP, or 64 MiB of a raw
    /// REP's replies.
    SendBuffer send_buffer: usize = 256 << 10;
    /// The receive queue is full with more than this many bytes, or with 256 messages. Default: 256 KiB.
    RecvBuffer recv_buffer: usize = 256 << 10;
    /// A full receive queue drops its oldest message, and applies no backpressure. Default: false.
    RecvPreferNew recv_prefer_new: bool = false;
    /// A larger message, header included, closes its pipe; 0 means no limit. Per endpoint. Default: 1 MiB.
    RecvMaxSize recv_max_size: u64 = 1 << 20;
    /// The wait before the next attempt to connect, less up to a quarter at random. Per endpoint. Default: 100 ms.
    RetryIvl retry_ivl: Duration = Duration::from_millis(100);
    /// The wait doubles after each failed attempt, up to this. Per endpoint. Default: it does not grow.
    RetryIvlMax retry_ivl_max: Option<Duration> = None;
    /// Switches Nagle's algorithm off. The socket batches by itself. Per endpoint. Default: true.
    TcpNoDelay tcp_no_delay: bool = true;
    /// Uses only the IPv4 addresses of a host's name. Per endpoint. Default: false.
    Ipv4Only ipv4_only: bool = false;
    /// REQ sends an unanswered request again after this time; `None` never resends. Default: 60 s.
    ReqResendIvl req_resend_ivl: Option<Duration> = Some(Duration::from_secs(60));
    /// How long a survey accepts answers. Default: 1 s.
    SurveyDeadline survey_deadline: Duration = Duration::from_secs(1);
    /// A request, survey or PAIR1 message with more hops is dropped. Default: 8, which allows 7 devices.
    MaxTtl max_ttl: u8 = 8;
    /// How long connecting and the handshake may take. Per endpoint. Default: 5 s.
    HandshakeTimeout handshake_timeout: Duration = Duration::from_secs(5);
    /// An incomplete message must grow by 4 KiB, or become complete, within this time. Per endpoint. Default: 30 s.
    FrameTimeout frame_timeout: Duration = Duration::from_secs(30);
    /// With more unfinished handshakes than this, the socket closes the oldest. Default: 1,024.
    MaxHandshakes max_handshakes: usize = 1024;
    /// The socket refuses peers beyond this number. Default: 65,536.
    MaxPipes max_pipes: usize = 1 << 16;
    /// TCP probes a connection that was idle for this long; `None` never probes. Per endpoint. Default: 15 s.
    ///
    /// TCP does not probe while it retransmits, so then the system's limit applies: `net.ipv4.tcp_retries2` on Linux.
    TcpKeepAlive tcp_keep_alive: Option<Duration> = Some(Duration::from_secs(15));
    /// The time between two unanswered probes of TCP. Per endpoint. Default: 5 s.
    TcpKeepAliveIvl tcp_keep_alive_ivl: Duration = Duration::from_secs(5);
    /// A pipe ends after this many unanswered probes, from 1 to 127. Per endpoint. Default: 6.
    TcpKeepAliveProbes tcp_keep_alive_probes: u8 = 6;
    /// A request fails when this many pipes have ended under it. Default: no limit.
    ReqLossesMax req_losses_max: Option<u32> = None;
    /// A WebSocket listener admits web pages only of these origins, such as `https://example.com`; `*` stands for all.
    /// A client that names no origin is no browser, and is admitted. Per endpoint. Default: the listener's own origin,
    /// and at a loopback address all loopback origins. A host name is its own only if it is bound by that name.
    WsOrigins ws_origins: Option<Vec<String>> = None;
    /// The mode of the file that binding to `ipc://` creates, such as `0o660`. Per endpoint. Default: by the umask.
    IpcPermissions ipc_permissions: Option<u32> = None;
}

impl Options {
    /// Returns the size of the largest message that a pipe may receive.
    pub fn size_limit(&self) -> u64 {
        if self.recv_max_size == 0 { u64::MAX } else { self.recv_max_size }
    }
}

impl ConfigOption {
    fn check(&self) -> Result<(), &'static str> {
        match *self {
            Self::SendPriority(0 | 17..) | Self::RecvPriority(0 | 17..) => {
                Err("a priority must be from 1 to 16")
            }
            Self::MaxTtl(0)
            | Self::MaxHandshakes(0)
            | Self::MaxPipes(0)
            | Self::ReqLossesMax(Some(0)) => Err("the limit must be at least 1"),
            Self::TcpKeepAlive(Some(time)) | Self::TcpKeepAliveIvl(time)
                if !KEEP_ALIVE_SECONDS.contains(&time.as_secs()) =>
            {
                Err("a time of keepalive must be from 1 to 32,767 seconds")
            }
            Self::TcpKeepAliveProbes(0 | 128..) => Err("the probes must be from 1 to 127"),
            Self::WsOrigins(Some(ref origins)) if !origins.iter().all(|it| is_origin(it)) => {
                Err("an origin has the form scheme://host or scheme://host:port, without a path")
            }
            Self::IpcPermissions(Some(0o1000..)) => Err("the mode must be from 0 to 0o777"),
            Self::RetryIvl(Duration::ZERO)
            | Self::ReqResendIvl(Some(Duration::ZERO))
            | Self::SurveyDeadline(Duration::ZERO)
            | Self::HandshakeTimeout(Duration::ZERO)
            | Self::FrameTimeout(Duration::ZERO) => Err("the time must be above zero"),
            _ => Ok(()),
        }
    }
}

/// Returns whether a browser could send this text as its `Origin`.
fn is_origin(text: &str) -> bool {
    let is_host = |host: &str| !host.is_empty() && !host.contains(['/', '*']);
    matches!(text, "null" | "*") || text.split_once("://").is_some_and(|(_, host)| is_host(host))
}
