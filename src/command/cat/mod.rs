//! `mainspring cat`: one socket of the scalability protocols, with the options and the behaviour of nanocat.
//!
//! Reading order:
//!
//! | file | has |
//! |---|---|
//! | `error.rs` | the errors, with their messages and exit codes |
//! | `format.rs` | how a message is printed |
//! | `args.rs` | the options, also under the names `nanocat`, `nn_push` and so on |
//! | `monitor.rs` | tells why a peer was lost or refused |
//! | `exchange.rs` | the loops that send and receive |

mod args;
mod error;
mod exchange;
mod format;
mod monitor;

pub(crate) use args::Args;

use std::io::{self, Read};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::{fs, thread};

use mainspring::sp::{self, ConfigOption, Message, Session, Socket, Tls};

use super::Failure;
use super::signal::{Signal, watch_terminal};
use super::terminal::say;
use args::SocketType;
use error::Error;
use exchange::Exchange;

/// A request fails when this many connections have ended under it.
const REQUEST_LOSSES_MAX: u32 = 5;

pub(crate) fn run(args: &Args) -> Result<(), Error> {
    let longest_prefix = args.subscribe.iter().map(|prefix| prefix.len()).max().unwrap_or(0);
    if args.recv_maxsz > 0 && longest_prefix as u64 > args.recv_maxsz {
        return Err(Error::LongPrefix(longest_prefix));
    }

    let data = match &args.file {
        Some(path) => Some(read(path)?.into()),
        None => args.data.as_ref().map(|data| Message::from(data.as_bytes())),
    };
    let files = [&args.cacert, &args.cert, &args.key].map(Clone::clone);
    let tls = read_tls(&files)?;
    reload_at_hangup(tls.clone(), files).map_err(sp::Error::System)?;
    let mut session = Session::builder().tls(tls).build()?;
    let mut socket = open(&mut session, args)?;
    thread::scope(|scope| {
        if args.verbose >= args.silent {
            let (context, is_verbose) = (socket.context(), args.verbose > args.silent);
            let monitor = move || monitor::run(context, is_verbose);
            thread::Builder::new().spawn_scoped(scope, monitor).map_err(sp::Error::System)?;
        }
        let exchanged = Exchange::new(&session, &mut socket, args).run(data);
        let closed = socket.close().map_err(Error::from);
        exchanged.and(closed)
    })
}

fn open(session: &mut Session, args: &Args) -> Result<Socket, sp::Error> {
    let socket = args.socket_type().create(session)?;
    socket.set_option(ConfigOption::RecvMaxSize(args.recv_maxsz))?;
    socket.set_option(ConfigOption::ReqLossesMax(Some(REQUEST_LOSSES_MAX)))?;
    if let Some(timeout) = args.send_timeout.0 {
        socket.set_option(ConfigOption::Linger(timeout))?;
    }
    if !args.allow_origin.is_empty() {
        socket.set_option(ConfigOption::WsOrigins(Some(args.allow_origin.clone())))?;
    }
    if let Some(name) = &args.socket_name {
        socket.set_option(ConfigOption::Name(name.clone()))?;
    }
    if args.socket_type() == SocketType::Sub && args.subscribe.is_empty() {
        socket.subscribe("")?;
    }
    for prefix in &args.subscribe {
        socket.subscribe(prefix.as_bytes())?;
    }
    for url in args.binds() {
        let endpoint = socket.bind(&url)?;
        if args.verbose > args.silent {
            say(format_args!("listening at {}", endpoint.url()));
        }
    }
    for url in args.connects() {
        socket.connect(&url)?;
    }
    Ok(socket)
}

/// The files of the authorities, the chain and the key.
type TlsFiles = [Option<PathBuf>; 3];

fn read_tls([authorities, chain, key]: &TlsFiles) -> Result<Tls, Error> {
    let mut tls = Tls::default();
    if let Some(authorities) = authorities {
        tls = tls.trust(&read(authorities)?)?;
    }
    if let Some(chain) = chain {
        tls = tls.identity(&read(chain)?, &read(key.as_ref().unwrap_or(chain))?)?;
    }
    Ok(tls)
}

/// Makes SIGHUP read the files again. Without a file, or with a pipe, the signal keeps its effect.
fn reload_at_hangup(tls: Tls, files: TlsFiles) -> io::Result<()> {
    let mut given = files.iter().flatten().peekable();
    if given.peek().is_none() || !given.all(|path| path != "-" && path.is_file()) {
        return Ok(());
    }
    let has_terminal_closed = watch_terminal();
    let mut signals = Signal::Hangup.catch()?;
    let reload = move || {
        while signals.read_exact(&mut [0]).is_ok() {
            if has_terminal_closed() {
                std::process::exit(Signal::Hangup.exit_code().into());
            }
            match read_tls(&files).and_then(|new| Ok(tls.replace(&new)?)) {
                Ok(()) => say(format_args!("note: the certificates are reloaded")),
                Err(error) => {
                    let cause = Failure::from(error).messages.concat();
                    say(format_args!("warning: the certificates stay as they were: {cause}"));
                }
            }
        }
    };
    thread::Builder::new().name("signal".to_owned()).spawn(reload).map(drop)
}

/// Reads a file, or standard input for `-`.
fn read(path: &Path) -> Result<Vec<u8>, Error> {
    let bytes = if path == "-" {
        let mut bytes = Vec::new();
        io::stdin().read_to_end(&mut bytes).map(|_| bytes)
    } else {
        fs::read(path)
    };
    bytes.map_err(|source| Error::File(path.to_owned(), source))
}
