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
use std::path::Path;
use std::{fs, thread};

use mainspring::sp::{self, ConfigOption, Message, Session, Socket, Tls};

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
    let mut session = Session::builder().tls(tls(args)?).build()?;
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
    socket.set_option(match args.send_timeout.0 {
        Some(timeout) => ConfigOption::Linger(timeout),
        None => ConfigOption::LingerExtends(true),
    })?;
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

fn tls(args: &Args) -> Result<Tls, Error> {
    let mut tls = Tls::default();
    if let Some(authorities) = &args.cacert {
        tls = tls.trust(&read(authorities)?)?;
    }
    if let Some(chain) = &args.cert {
        tls = tls.identity(&read(chain)?, &read(args.key.as_ref().unwrap_or(chain))?)?;
    }
    Ok(tls)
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
