//! The options of `mainspring cat`: all of nanocat's, and those of nngcat that PAIR1 and TLS need.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process;

use clap::{ArgAction, ArgGroup, Parser};
use mainspring::sp::{self, Session, Socket};

use super::format::Format;
use crate::command::usage;
use crate::command::values::{TimeOrNone, number, size, time_or_none};

const AFTER_HELP: &str = "\
Examples:
  mainspring cat --rep --bind tcp://127.0.0.1:5555 --data pong --ascii
  mainspring cat --req --connect tcp://127.0.0.1:5555 --data ping --ascii
  mainspring cat --pub --bind ipc://news.ipc --data 'sport 2:1' --interval 1
  mainspring cat --sub --connect ipc://news.ipc --subscribe sport --quoted

A link to this program that is named nanocat runs this command. A link named nn_push, nn_pull and
so on also chooses the socket type.

Exit codes: 0 done, 1 output failed, 2 bad options (1 through a link) or unreadable file,
3 the socket or its URL failed, a message was lost, or --count was not reached.

--recv-timeout ends with 0, as in nanocat. It ends with 3 if the only peers were refused, if --rep
or --respondent has data, or (not through a link) if a request has no reply.";

/// Send and receive messages of nanomsg and nng, as nanocat does.
#[derive(Debug, Parser)]
#[command(
    after_help = AFTER_HELP,
    infer_long_args = true,
    args_override_self = true,
    allow_negative_numbers = true,
    group = ArgGroup::new("type").required(true),
    group = ArgGroup::new("address").required(true).multiple(true),
    group = ArgGroup::new("print").conflicts_with_all(["push", "pub"]),
    group = ArgGroup::new("payload").conflicts_with_all(["pull", "sub"]),
)]
pub(crate) struct Args {
    /// Also report addresses, connections and failed attempts; twice: also show the log
    #[arg(short, long, action = ArgAction::Count)]
    pub(in crate::command) verbose: u8,
    /// Do not warn about peers that are refused
    #[arg(short = 'q', long, action = ArgAction::Count)]
    pub(super) silent: u8,

    /// Listen at a URL: tcp://, ipc://, ws://, tls+tcp:// or wss://
    #[arg(long, visible_alias = "listen", value_name = "URL", group = "address")]
    bind: Vec<String>,
    /// Connect to a URL, and reconnect
    #[arg(long, visible_alias = "dial", value_name = "URL", group = "address")]
    connect: Vec<String>,
    /// Listen at ipc://PATH
    #[arg(short = 'X', long, value_name = "PATH", group = "address")]
    bind_ipc: Vec<String>,
    /// Connect to ipc://PATH
    #[arg(short = 'x', long, value_name = "PATH", group = "address")]
    connect_ipc: Vec<String>,
    /// Listen at tcp://127.0.0.1:PORT
    #[arg(short = 'L', long, value_name = "PORT", group = "address", value_parser = number(0..=u16::MAX))]
    bind_local: Vec<u16>,
    /// Connect to tcp://127.0.0.1:PORT
    #[arg(short = 'l', long, value_name = "PORT", group = "address", value_parser = number(0..=u16::MAX))]
    connect_local: Vec<u16>,
    /// Admit only the web pages of this origin, such as https://example.org, or of all with *; may be repeated
    /// [default: the listener's own origin, and on the loopback all loopback origins]
    #[arg(long, value_name = "ORIGIN")]
    pub(super) allow_origin: Vec<String>,
    /// The socket's name in statistics
    #[arg(long, value_name = "NAME")]
    pub(super) socket_name: Option<String>,
    /// Send the data N times and end. Without data, and for a --pair or --bus that is given an option
    /// such as --format, also receive N messages. A --req waits for each reply
    #[arg(short = 'C', long, value_name = "N", value_parser = number(1_u64..))]
    pub(super) count: Option<u64>,

    #[command(flatten)]
    types: TypeFlags,
    /// Whether the program was started as `nanocat` or `nn_TYPE`.
    #[arg(skip)]
    pub(super) is_link: bool,

    /// The message, request or answer
    #[arg(
        short = 'D',
        long,
        group = "payload",
        allow_hyphen_values = true,
        help_heading = "Sending"
    )]
    pub(super) data: Option<OsString>,
    /// Take the data from a file; - is standard input
    #[arg(short = 'F', long, value_name = "PATH", group = "payload", help_heading = "Sending")]
    pub(super) file: Option<PathBuf>,
    /// Send again after this time, as 5, 200ms or 2m; -1 sends once
    #[arg(short, long, value_name = "TIME", value_parser = time_or_none, default_value = "-1")]
    #[arg(conflicts_with_all = ["pull", "sub"], help_heading = "Sending")]
    pub(super) interval: TimeOrNone,
    /// Wait before the first message, so that peers can connect
    #[arg(short, long, value_name = "TIME", value_parser = time_or_none, default_value = "0")]
    #[arg(help_heading = "Sending")]
    pub(super) delay: TimeOrNone,
    /// Fail if no peer takes a message in this time; -1 is no limit
    #[arg(long, value_name = "TIME", value_parser = time_or_none, default_value = "-1")]
    #[arg(help_heading = "Sending")]
    pub(super) send_timeout: TimeOrNone,

    /// End if no message comes in this time; -1 is no limit
    #[arg(long, value_name = "TIME", value_parser = time_or_none, default_value = "-1")]
    #[arg(help_heading = "Receiving")]
    pub(super) recv_timeout: TimeOrNone,
    /// Disconnect a peer that sends a larger message; 0 is no limit
    #[arg(short = 'Z', long, value_name = "SIZE", default_value = "1MiB", value_parser = size::<u64>)]
    #[arg(help_heading = "Receiving")]
    pub(super) recv_maxsz: u64,
    /// With --sub: only messages that begin with PREFIX; may be repeated
    #[arg(long, value_name = "PREFIX", allow_hyphen_values = true, help_heading = "Receiving")]
    #[arg(conflicts_with_all = TYPE_NAMES.iter().filter(|name| **name != "sub"))]
    pub(super) subscribe: Vec<OsString>,
    /// How messages are printed [default: line; under the name nanocat: no]
    #[arg(long, group = "print", help_heading = "Receiving")]
    format: Option<Format>,
    /// Print the bytes, with nothing between messages
    #[arg(long, group = "print", help_heading = "Receiving")]
    raw: bool,
    /// Print a line, with a dot for each unprintable byte
    #[arg(short = 'A', long, group = "print", help_heading = "Receiving")]
    ascii: bool,
    /// Print a line in quotes, with the escapes of C
    #[arg(short = 'Q', long, group = "print", help_heading = "Receiving")]
    quoted: bool,
    /// Print a binary value of MessagePack
    #[arg(long, group = "print", help_heading = "Receiving")]
    msgpack: bool,
    /// Print a line in quotes, with each byte as \xNN
    #[arg(long, group = "print", help_heading = "Receiving")]
    hex: bool,
    /// Print one JSON object a line, with "text", or with "base64" if the message is not UTF-8
    #[arg(long, group = "print", help_heading = "Receiving")]
    json: bool,

    /// Accept only peers that show one of these certificates, or one that they have signed (PEM)
    #[arg(long, value_name = "PATH", help_heading = "TLS")]
    pub(super) cacert: Option<PathBuf>,
    /// The certificate chain that peers are shown (PEM); SIGHUP reads all files of TLS again
    #[arg(short = 'E', long, value_name = "PATH", help_heading = "TLS")]
    pub(super) cert: Option<PathBuf>,
    /// The certificate's private key, unless it is in the same file (PEM)
    #[arg(long, value_name = "PATH", requires = "cert", help_heading = "TLS")]
    pub(super) key: Option<PathBuf>,
}

/// Gives each protocol a flag and a variant.
macro_rules! socket_types {
    ($($protocol:ident $field:ident $name:literal $help:literal $(, $key:ident = $value:literal)?;)+) => {
        const TYPE_NAMES: &[&str] = &[$($name),+];

        #[derive(Debug, clap::Args)]
        struct TypeFlags {
            $(
                #[arg(id = $name, long = $name, help = $help, group = "type" $(, $key = $value)?)]
                #[arg(help_heading = "Socket types")]
                $field: bool,
            )+
        }

        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub(super) enum SocketType {
            $($protocol,)+
        }

        impl SocketType {
            pub(super) fn create(self, session: &mut Session) -> Result<Socket, sp::Error> {
                match self {
                    $(Self::$protocol => session.create_socket::<sp::$protocol>(),)+
                }
            }
        }

        impl Args {
            pub(super) fn socket_type(&self) -> SocketType {
                chosen([$((self.types.$field, SocketType::$protocol)),+]).expect("a type is required")
            }
        }
    };
}

socket_types! {
    Push push "push" "Send the data to one puller", requires = "payload";
    Pull pull "pull" "Receive from pushers";
    Pub publish "pub" "Send the data to all subscribers", requires = "payload";
    Sub sub "sub" "Receive from publishers";
    Req req "req" "Send the data as a request, and receive the reply", requires = "payload";
    Rep rep "rep" "Receive requests, and reply with the data";
    Surveyor surveyor "surveyor" "Send the data as a survey, and receive answers", requires = "payload";
    Respondent respondent "respondent" "Receive surveys, and answer with the data";
    Bus bus "bus" "Send to and receive from all peers";
    Pair pair "pair" "Send to and receive from one peer", alias = "pair0";
    Pair1 pair1 "pair1" "Version 1 of --pair, which only nng has";
}

impl Args {
    /// Parses the command line if the program was started as `nanocat` or `nn_TYPE`. Exits after a mistake.
    pub(crate) fn of_link(words: &[OsString]) -> Option<Self> {
        let program = Path::new(words.first()?).file_name()?.to_str()?;
        let mut words = words.to_vec();
        if program != "nanocat" {
            let name = program.strip_prefix("nn_").filter(|name| TYPE_NAMES.contains(name))?;
            words.insert(1, format!("--{name}").into());
        }
        let args = usage::parse(&words).unwrap_or_else(|error| {
            error.print().ok(); // the exit code still tells
            process::exit(error.use_stderr().into())
        });
        Some(Self { is_link: true, ..args })
    }

    pub(super) fn binds(&self) -> Vec<String> {
        urls(&self.bind, &self.bind_ipc, &self.bind_local)
    }

    pub(super) fn connects(&self) -> Vec<String> {
        urls(&self.connect, &self.connect_ipc, &self.connect_local)
    }

    pub(super) fn format(&self) -> Format {
        // nanocat prints nothing without a format.
        let prints =
            !self.is_link && !matches!(self.socket_type(), SocketType::Push | SocketType::Pub);
        self.given_format().unwrap_or(if prints { Format::Line } else { Format::No })
    }

    pub(super) fn given_format(&self) -> Option<Format> {
        let flags = [
            (self.raw, Format::Raw),
            (self.ascii, Format::Ascii),
            (self.quoted, Format::Quoted),
            (self.msgpack, Format::Msgpack),
            (self.hex, Format::Hex),
            (self.json, Format::Json),
        ];
        chosen(flags).or(self.format)
    }
}

fn chosen<T>(flags: impl IntoIterator<Item = (bool, T)>) -> Option<T> {
    flags.into_iter().find_map(|(is_set, value)| is_set.then_some(value))
}

fn urls(whole: &[String], paths: &[String], ports: &[u16]) -> Vec<String> {
    let paths = paths.iter().map(|path| format!("ipc://{path}"));
    let ports = ports.iter().map(|port| format!("tcp://127.0.0.1:{port}"));
    whole.iter().cloned().chain(paths).chain(ports).collect()
}
