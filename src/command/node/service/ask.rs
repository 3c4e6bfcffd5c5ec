//! `mainspring ask`: sends requests to a service, and prints the answers in the order of the requests.

use std::collections::VecDeque;
use std::pin::pin;
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt;
use futures_util::future::OptionFuture;
use mainspring::Engine;
use mainspring::node::{Ask, AskError, Node, Service};
use tokio::task::unconstrained;
use tokio::time::timeout;

use super::others::other_services;
use super::outcomes::Outcomes;
use super::requests::{Request, RequestArgs, Requests};
use crate::command::node::connection::{ConnectionArgs, MEMBERS_TIMEOUT, PATIENCE, runtime};
use crate::command::node::early_end::{EarlyEnd, FAREWELL, OnEarlyEnd};
use crate::command::node::error::Error;
use crate::command::pipe::reader_gone;
use crate::command::route::check_stdout;
use crate::command::terminal::say;
use crate::command::values::{number, time};

/// So many requests can wait for a free server, with the default settings of a service.
const PARALLEL_MAX: usize = 1024;

/// Send requests to a service, and print the answers.
///
/// Each request goes to one server, and is never repeated. The error of a failed request says whether it may have run.
#[derive(Debug, clap::Args)]
#[command(after_long_help = AFTER_HELP, after_help = "`--help` shows examples and exit codes.")]
pub(crate) struct Args {
    /// The service
    service: String,

    #[command(flatten)]
    requests: RequestArgs,

    /// Time limit of each request, and of the wait for servers, as 5, 200ms or 2m
    ///
    /// There is no limit by default.
    #[arg(short, long, value_name = "TIME", value_parser = time)]
    timeout: Option<Duration>,

    /// Number of servers to wait for; with 0, a request fails if none is running
    ///
    /// With keys, the command also waits for all running servers, and warns of members that do not answer.
    #[arg(short, long, value_name = "N", default_value = "0", value_parser = number(0_usize..))]
    wait_for: usize,

    /// Number of requests that may be open at once
    #[arg(short = 'P', long, value_name = "N", default_value = "1")]
    #[arg(value_parser = number(1..=PARALLEL_MAX))]
    parallel: usize,

    /// Print one JSON object for each request, also for a failed one
    #[arg(long)]
    json: bool,

    #[command(flatten)]
    pub(in crate::command) connection: ConnectionArgs,
}

const AFTER_HELP: &str = "\
The answers are printed in the order of the requests, each with a line feed. A failed request has a
line on standard error instead, and the next ones are sent all the same.

After a signal, the command sends no further request. It prints each answer that has arrived, and
names each other open request as one that may have run. If its output is not read for three seconds,
it may give up the remaining answers, and then says so.

With --json:
  {\"request\":1,\"text\":\"...\"}
  {\"request\":2,\"error\":\"...\",\"may_have_run\":false}
  Requests count from 1. An answer that is not UTF-8 has \"base64\" instead of \"text\".

Examples:
  mainspring ask upper hello                            to a `mainspring serve upper`
  mainspring ask upper hello --wait-for 1 --timeout 5   if the server may still be starting
  mainspring ask orders 'buy 5' --key-text ada          to the server that has the key `ada`
  mainspring ask orders --jsonl -k account < orders     each line by a field of JSON Lines
  mainspring ask resize --parallel 8 --json < images    eight requests at once
  mainspring ask lint --whole < config.yaml             all lines as one request

Exit codes:
  0    every request was answered
  1    a failed request may have run, or the input or the output has failed
  2    wrong usage
  3    the other nodes refuse this one: another secret, or its name is taken
  4    requests have failed, and none of these has run: they can be sent again
  130  interrupted (Ctrl-C); 143 terminated (SIGTERM); 129 hung up (SIGHUP)
  141  the reader of standard output has closed it, as `head` does";

pub(crate) fn run(args: &Args) -> Result<(), Error> {
    check_stdout().or(Err(Error::ClosedStdout))?;
    let requests = Requests::open(&args.requests)?;
    let engine = Engine::new();
    let connection = args.connection.start(&engine, OnEarlyEnd::CloseThenPrint, Vec::new())?;
    let service = connection.node.service(&args.service).map_err(|it| connection.not_opened(it))?;

    let asking = Asking { args, node: &connection.node, service, early_end: &connection.early_end };
    let asked = runtime()?.block_on(asking.run(requests));
    connection.end(FAREWELL).and(asked)
}

struct Asking<'a> {
    args: &'a Args,
    node: &'a Node,
    service: Service<Bytes, Bytes>,
    early_end: &'a EarlyEnd,
}

impl Asking<'_> {
    /// The error of an early end is left to the connection.
    async fn run(self, requests: Requests) -> Result<(), Error> {
        tokio::select! {
            biased;
            () = self.early_end.wait() => return Ok(()),
            found = self.find_servers(requests.have_keys()) => found?,
            error = reader_gone() => return Err(Error::Output(error)),
        }
        self.ask_all(requests).await
    }

    async fn find_servers(&self, has_keys: bool) -> Result<(), Error> {
        let Args { wait_for, timeout: limit, .. } = *self.args;
        let enough = timeout(limit.unwrap_or(Duration::MAX), self.wait_for_servers(wait_for));
        if enough.await.is_err() {
            let found = match self.service.servers().len() {
                0 => format!("no server{}", self.other_services().await),
                servers => format!("{servers} server(s)"),
            };
            let found = format!("the service {:?} has {found}", self.args.service);
            return Err(Error::TooFewServers { wanted: wait_for, found });
        }

        // A key selects among all servers. Without keys, one server is enough, and a dead member delays nothing.
        let running = self.service.wait_for_running_servers(limit.unwrap_or(MEMBERS_TIMEOUT));
        tokio::select! {
            _ = self.service.wait_for_servers(1), if !has_keys => {}
            found = running => if let Err(unreached) = found {
                say(format_args!("warning: servers may be missing, {unreached}"));
            }
        }
        Ok(())
    }

    async fn wait_for_servers(&self, count: usize) {
        // It fails only after an early end.
        let mut enough = pin!(self.service.wait_for_servers(count));
        if timeout(PATIENCE, &mut enough).await.is_ok() {
            return;
        }
        say(format_args!("note: waiting for a server of {:?}", self.args.service));

        if self.service.servers().is_empty() {
            // The search must not delay the first request.
            let others = tokio::select! {
                _ = &mut enough => return,
                others = self.other_services() => others,
            };
            say(format_args!("note: the service {:?} has no server{others}", self.args.service));
        }
        enough.await.ok();
    }

    /// Returns a remark that names the other services, or nothing after an early end.
    async fn other_services(&self) -> String {
        tokio::select! {
            biased;
            () = self.early_end.wait() => String::new(),
            remark = other_services(self.node, &self.service, self.args.timeout) => remark,
        }
    }

    async fn ask_all(&self, mut requests: Requests) -> Result<(), Error> {
        let Args { service, json, .. } = self.args;
        let mut outcomes = Outcomes::new(service, *json, requests.is_binary(), self.early_end);
        let mut has_named_others = false;
        let mut open = VecDeque::new();
        let mut reader_gone = pin!(reader_gone());
        // How the input has ended. The open requests get their outcomes also after an error.
        let mut input_end = None;
        while input_end.is_none() || !open.is_empty() {
            let may_ask = input_end.is_none() && open.len() < self.args.parallel;
            tokio::select! {
                biased;
                Some(outcome) = OptionFuture::from(open.front_mut()) => {
                    open.pop_front();
                    if outcome == Err(AskError::NoServer) && !has_named_others {
                        has_named_others = true;
                        outcomes.add_no_server(&self.other_services().await)?;
                    } else {
                        outcomes.add(outcome)?;
                    }
                }
                () = self.early_end.wait() => break,
                next = requests.next(), if may_ask => match next {
                    Ok(Some(request)) => open.push_back(self.ask(request)),
                    end => input_end = Some(end.map(drop)),
                },
                error = &mut reader_gone => return Err(Error::Output(error)),
            }
        }

        // Answers may wait behind a request that is still open. No cooperative budget may hide them: tokio's is
        // switched off, and an ask yields once at most for its own.
        for mut ask in open {
            match (0..2).find_map(|_| unconstrained(&mut ask).now_or_never()) {
                Some(outcome) => outcomes.add(outcome)?,
                None => outcomes.add_abandoned()?,
            }
        }
        input_end.transpose()?;
        outcomes.finish()
    }

    fn ask(&self, Request { body, key }: Request) -> Ask<Bytes> {
        let ask = match key {
            Some(key) => self.service.ask_keyed(&key[..], body),
            None => self.service.ask(body),
        };
        match self.args.timeout {
            Some(limit) => ask.within(limit),
            None => ask,
        }
    }
}
