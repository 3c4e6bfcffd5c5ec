//! The options of a socket: one table gives the setter's enum, the getter's struct and the defaults.

use std::time::Duration;

use super::error::Error;

macro_rules! options {
    ($($(#[$doc:meta])+ $variant:ident $field:ident: $type:ty = $default:expr;)+) => {
        /// The options of a socket, as [`Socket::options`](super::Socket::options) returns them.
        #[derive(Clone, Debug, PartialEq, Eq)]
        #[non_exhaustive]
        pub struct Options {
            $($(#[$doc])+ pub $field: $type,)+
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
                Self { $($field: $default,)+ }
            }
        }

        impl Options {
            pub(super) fn set(&mut self, option: ConfigOption) -> Result<(), Error> {
                option.check().map_err(Error::BadOption)?;
                match option {
                    $(ConfigOption::$variant(value) => self.$field = value,)+
                }
                Ok(())
            }
        }
    };
}

pub(super) const PRIORITY_DEFAULT: u8 = 8;

options! {
    /// The name of the socket's queue in the engine's statistics, if set before the first message. Default: `sp`.
    Name name: String = "sp".to_owned();
    /// How long a closed socket or endpoint goes on writing what is queued. Default: 1 s.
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
    /// How long a message may take from its first byte to its last. Per endpoint. Default: 30 s.
    FrameTimeout frame_timeout: Duration = Duration::from_secs(30);
    /// With more unfinished handshakes than this, the socket closes the oldest. Default: 1,024.
    MaxHandshakes max_handshakes: usize = 1024;
    /// The socket refuses peers beyond this number. Default: 65,536.
    MaxPipes max_pipes: usize = 1 << 16;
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
            Self::MaxTtl(0) | Self::MaxHandshakes(0) | Self::MaxPipes(0) => {
                Err("the limit must be at least 1")
            }
            Self::RetryIvl(Duration::ZERO)
            | Self::ReqResendIvl(Some(Duration::ZERO))
            | Self::SurveyDeadline(Duration::ZERO)
            | Self::HandshakeTimeout(Duration::ZERO)
            | Self::FrameTimeout(Duration::ZERO) => Err("the time must be above zero"),
            _ => Ok(()),
        }
    }
}
