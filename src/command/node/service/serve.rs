//! `mainspring serve`: answers each request of a service by a run of a program.
//!
//! A run without an answer drops its reply, which is an error at the asker.

use std::ffi::OsString;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use mainspring::node::Service;
use mainspring::{Engine, Receiver, Reply};
use tokio::runtime::Builder;
use tokio::sync::SetOnce;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::program::{Program, check_program};
use crate::command::file_limit::raise_file_limit;
use crate::command::node::connection::ConnectionArgs;
use crate::command::node::early_end::{EarlyEnd, FAREWELL, OnEarlyEnd};
use crate::command::node::error::Error;
use crate::command::terminal::say;
use crate::command::values::{number, time};

const PARALLEL_MAX: usize = 256;
/// The descriptors of a run: two pipes, and the process.
const FILES_PER_RUN: u64 = 3;
/// For the node, and for the start of a run.
const SPARE_FILES: u64 = 32;

/// Answer the requests of a service, each by a run of a program.
///
/// The request is the standard input of the program, and its standard output is the answer. The servers of one service
/// share the requests.
#[derive(Debug, clap::Args)]
#[command(after_long_help = AFTER_HELP, after_help = "`--help` shows examples and exit codes.")]
#[command(override_usage = "mainspring serve [OPTIONS] <SERVICE> --exec <PROGRAM> [ARGS]...")]
pub(crate) struct Args {
    /// The service
    service: String,

    /// The program and its arguments: the rest of the command line. No shell reads them
    ///
    /// A run lasts until its standard output is closed, also by the program's background processes. The program
    /// writes directly to the server's standard error. If an asker gives up, a run that has started still finishes.
    #[arg(short = 'x', long, value_name = "PROGRAM", required = true)]
    #[arg(num_args = 1.., allow_hyphen_values = true)]
    exec: Vec<OsString>,

    /// Name under which this server gets the same keys after a restart
    #[arg(long, value_name = "NAME")]
    id: Option<String>,

    /// Number of runs at once; with more than 1, the requests of a key can overlap
    ///
    /// The server holds as many requests of each asker.
    #[arg(short = 'P', long, value_name = "N", default_value = "1")]
    #[arg(value_parser = number(1..=PARALLEL_MAX))]
    parallel: usize,

    /// Kill a run after this time, as 5, 200ms or 2m
    ///
    /// The server kills the program's whole process group, and the asker gets an error.
    #[arg(short, long, value_name = "TIME", value_parser = time)]
    timeout: Option<Duration>,

    /// Time to finish the accepted requests after a signal
    #[arg(long, value_name = "TIME", default_value = "30s", value_parser = time)]
    grace: Duration,

    /// Add no line feed to a request, and take none from the end of an answer
    #[arg(long)]
    raw: bool,

    #[command(flatten)]
    pub(in crate::command) connection: ConnectionArgs,
}

const AFTER_HELP: &str = "\
The asker gets an error if the program cannot start, ends with another code than 0, or prints more
than 1 MiB. The cause is a warning here, and the server goes on. No part of a request reaches the
command line or the environment of the program. The asker gets neither the cause nor the output of a
failed program. To pass a cause on, print it as the answer, and exit with 0.

After a signal the server finishes the requests that it has. The last server of a service also takes
those that wait at their askers by then. It kills the programs that still run after --grace.
At a second Ctrl-C, or a second SIGTERM, the server exits at once and leaves them running.

Examples:
  mainspring serve upper --exec tr a-z A-Z              for `mainspring ask upper hello`
  mainspring serve total -P 4 --exec jq '.a + .b'       four runs at once
  mainspring serve orders --id shard-1 --exec ./book    gets its keys back after a restart
  mainspring serve greet --exec sh -c 'read -r name; echo \"hello, $name\"'

Exit codes:
  1    an asker has removed the server
  2    wrong usage, or the program is missing or may not be run
  3    the other nodes refuse this one: another secret, or its name is taken
  130  interrupted (Ctrl-C); 143 terminated (SIGTERM); 129 hung up (SIGHUP)";

pub(crate) fn run(args: &Args) -> Result<(), Error> {
    check_program(&args.exec[0]).map_err(|why| Error::Usage(format!("--exec: {why}")))?;
    let needed = SPARE_FILES + FILES_PER_RUN * args.parallel as u64;
    if raise_file_limit(needed) < needed {
        return Err(Error::Usage(format!(
            "the server needs {needed} open files: give a smaller --parallel, or raise `ulimit -n`"
        )));
    }
    let runtime = Builder::new_current_thread().enable_all().build().map_err(Error::System)?;
    let engine = Engine::new();
    let connection = args.connection.start(&engine, OnEarlyEnd::Continue, Vec::new())?;
    let service = connection.node.service(&args.service).map_err(|it| connection.not_opened(it))?;

    let served = Server::open(args, &service)
        .and_then(|server| runtime.block_on(server.run(&service, &connection.early_end)));
    connection.end(FAREWELL).and(served)
}

struct Server<'a> {
    args: &'a Args,
    inbox: Receiver<(Bytes, Reply<Bytes>)>,
    program: Arc<Program>,
    runs: JoinSet<()>,
}

impl<'a> Server<'a> {
    fn open(args: &'a Args, service: &Service<Bytes, Bytes>) -> Result<Self, Error> {
        // Further requests wait at their asker, where another server can take them.
        let mut options = service.serve_options().prefetch(args.parallel);
        if let Some(id) = &args.id {
            options = options.id(id);
        }
        let inbox = options.open().map_err(Error::Topic)?;

        let (path, arguments) = args.exec.split_first().expect("--exec has a value");
        let program = Arc::new(Program {
            path: path.clone(),
            arguments: arguments.to_vec(),
            is_raw: args.raw,
            timeout: args.timeout,
            cancelled: SetOnce::new(),
        });
        Ok(Self { args, inbox, program, runs: JoinSet::new() })
    }

    /// The error of an early end is left to the connection.
    async fn run(
        mut self,
        service: &Service<Bytes, Bytes>,
        early_end: &EarlyEnd,
    ) -> Result<(), Error> {
        tokio::select! {
            biased;
            () = early_end.wait() => {}
            () = self.answer_all() => return Err(Error::Removed),
        }

        let (drained, grace) = (service.drain(&self.inbox), self.args.grace);
        if !self.runs.is_empty() {
            say(format_args!("note: finishing the accepted requests, for {grace:?} at most"));
        }
        if timeout(grace, async { tokio::join!(self.answer_all(), drained) }).await.is_err() {
            say(format_args!("warning: requests may be unanswered after {grace:?}"));
            self.program.cancelled.set(()).ok();
            self.runs.join_all().await;
        }
        Ok(())
    }

    /// Returns when the inbox has closed, and all runs have ended. Cancel safe.
    async fn answer_all(&mut self) {
        loop {
            tokio::select! {
                Some(_) = self.runs.join_next() => {}
                Ok((_, (request, reply))) = self.inbox.recv_async(),
                    if self.runs.len() < self.args.parallel =>
                {
                    self.runs.spawn(answer(self.program.clone(), request, reply));
                }
                else => return,
            }
        }
    }
}

async fn answer(program: Arc<Program>, request: Bytes, reply: Reply<Bytes>) {
    // The asker has given up while the request waited.
    if reply.is_closed() {
        return;
    }
    match program.answer(&request).await {
        // An asker that has given up meanwhile knows that the request may have run.
        Ok(answer) => drop(reply.send(answer)),
        Err(cause) => {
            say(format_args!(
                "warning: a request has no answer: {} {cause}",
                program.path.display()
            ));
        }
    }
}
