//! The steps of a run, from the arguments to the reports of the outputs.
//!
//! A mistake must not cost the user a file. So a run first tries the inputs, then creates the outputs and starts the
//! threads, and only then removes the files of an earlier run.
//!
//! If a step fails, dropping the reader ends the writer threads, and dropping their outputs ends the commands.

use std::fs::File;
use std::panic;
use std::sync::mpsc;
use std::thread::{self, Scope, ScopedJoinHandle};

use mainspring::Engine;

use super::args::Args;
use super::distributor::{Distributor, Feed};
use super::error::Error;
use super::file_limit;
use super::output::{
    Commands, Directory, Output, OutputReport, OutputWriter, WriterThread, open_stdout,
};
use super::progress::ProgressDisplay;
use super::reader::Reader;
use super::stop::{StopListener, StopNotifier};
use crate::command::input::{Inputs, Line, ProtectedFiles, Warning, Warnings};

/// Lines between the reader and the slowest writer thread.
const LANE: usize = 32 << 10;

/// How a run ended that has started.
pub(super) struct Outcome {
    pub(super) reports: Vec<OutputReport>,
    /// Lines that were sent.
    pub(super) sent: u64,
    /// The errors that belong to no receiver.
    pub(super) errors: Vec<Error>,
}

enum Destination<'a> {
    Stdout(File),
    Directory(Directory),
    Commands(Commands<'a>),
}

pub(super) fn route(args: &Args) -> Result<Outcome, Error> {
    let (paths, trial) = (args.paths()?, args.splitter(Warnings::default())?);
    let memory = args.memory_plan();
    file_limit::raise(memory.open_inputs, Destination::descriptors(args))?;
    let mut protected = ProtectedFiles::default();
    let destination = Destination::new(args, &mut protected)?;
    let inputs = Inputs::open(paths, memory.open_inputs, &protected)?;

    let (stop, notifier) = StopListener::new(args.out.is_none(), args.quiet)
        .map_err(Error::system("catching signals"))?;
    let engine = Engine::builder().capacity(LANE).build();
    let engine = engine.map_err(|error| Error::Engine(error.to_string()))?;
    let (distributor, feeds) = Distributor::new(&engine, args.writer_threads());
    let progress = ProgressDisplay::new(args, inputs.bytes(), engine.clock());
    if args.reads_csv_as_words() {
        progress.warnings().print(&Warning::CsvAsWords);
    }
    // The first line of a pipe may take long. The start waits for it only if it can change the outputs.
    let reads_ahead = inputs.bytes().is_some()
        || args.fields.has_header()
        || (args.needs_text() && args.out.is_some())
        || args.force;
    let splitter = args.splitter(progress.warnings())?;
    let mut reader = Reader::new(inputs, args, splitter, distributor, &stop, progress.counter());
    reader.try_files(trial)?;
    if reads_ahead {
        reader.read_ahead()?;
    }

    let mut outcome = run_threads(args, destination, reader, feeds, progress, &notifier)?;
    // Ctrl-C also ends the commands, perhaps after the reader has ended.
    let is_noticed = matches!(outcome.errors[..], [Error::Signal(_), ..]);
    if !is_noticed && outcome.reports.iter().any(|report| report.error.is_some()) {
        outcome.errors.extend(stop.signal().map(Error::Signal));
    }
    Ok(outcome)
}

/// Creates the outputs, and runs the reader in this thread until all other threads have ended.
fn run_threads(
    args: &Args,
    destination: Destination<'_>,
    reader: Reader<'_>,
    feeds: Vec<Feed>,
    progress: ProgressDisplay,
    stop: &StopNotifier,
) -> Result<Outcome, Error> {
    let (mut outcome, command_ends) = thread::scope(|scope| {
        let (mut outputs, mut watchers, mut new_files) = (Vec::new(), Vec::new(), None);
        match &destination {
            Destination::Stdout(file) => {
                let file = file.try_clone().map_err(Error::system("standard output"))?;
                outputs.push(Output::Stdout(file));
            }
            Destination::Directory(directory) => {
                let files = new_files.insert(directory.begin()?);
                for number in 1..=args.receivers {
                    outputs.push(files.create(number, args.extension())?);
                }
            }
            Destination::Commands(commands) => {
                for number in 1..=args.receivers {
                    let (output, process) =
                        commands.start(number).map_err(Error::system("starting a command"))?;
                    outputs.push(output);
                    watchers.push(spawn(scope, "watcher", || commands.watch(process, stop))?);
                }
            }
        }
        let writers = start_writers(scope, args, outputs, reader.header(), feeds, stop)?;
        // No message is sent: the channel closes at the end of the run.
        let (_running, ended) = mpsc::channel();
        spawn(scope, "progress", move || progress.show_until(&ended))?;
        if let Some(files) = new_files {
            files.replace_earlier()?;
        }

        let (sent, error) = reader.run();
        let reports = writers.into_iter().flat_map(join).collect();
        let outcome = Outcome { reports, sent, errors: Vec::from_iter(error) };
        Ok::<_, Error>((outcome, watchers.into_iter().map(join).collect()))
    })?;
    if let Destination::Commands(commands) = destination {
        outcome.errors.extend(commands.finish(command_ends, &mut outcome.reports));
    }
    Ok(outcome)
}

/// Starts a thread for each of `feeds`, with an equal share of the receivers.
fn start_writers<'scope>(
    scope: &'scope Scope<'scope, '_>,
    args: &'scope Args,
    outputs: Vec<Output>,
    header: Option<Line<'_>>,
    feeds: Vec<Feed>,
    stop: &'scope StopNotifier,
) -> Result<Vec<ScopedJoinHandle<'scope, Vec<OutputReport>>>, Error> {
    let mut outputs = outputs.into_iter().map(|to| OutputWriter::new(to, args, header, stop));
    let threads = feeds.len();
    let start = |(nth, Feed { lines, chunks })| {
        let receivers = args.receivers * nth / threads..args.receivers * (nth + 1) / threads;
        let outputs = outputs.by_ref().take(receivers.len()).collect();
        spawn(scope, "writer", || {
            WriterThread::new(receivers, outputs, chunks).run(lines, args.quiet)
        })
    };
    feeds.into_iter().enumerate().map(start).collect()
}

impl<'a> Destination<'a> {
    fn new(args: &'a Args, protected: &mut ProtectedFiles) -> Result<Self, Error> {
        Ok(match (&args.out, &args.exec) {
            (Some(dir), _) => Self::Directory(Directory::new(
                dir,
                args.force,
                args.earlier_extensions(),
                protected,
            )?),
            (_, Some(script)) => {
                Self::Commands(Commands::new(script, args, open_stdout(protected)?))
            }
            (None, None) => Self::Stdout(open_stdout(protected)?),
        })
    }

    /// The descriptors that the outputs need at once.
    fn descriptors(args: &Args) -> usize {
        match (&args.out, &args.exec) {
            (Some(_), _) => args.receivers,
            // Standard output and the start of a process need as many as two commands.
            (_, Some(_)) => (args.receivers + 2) * Commands::DESCRIPTORS,
            (None, None) => 2,
        }
    }
}

fn spawn<'scope, T: Send + 'scope>(
    scope: &'scope Scope<'scope, '_>,
    name: &str,
    work: impl FnOnce() -> T + Send + 'scope,
) -> Result<ScopedJoinHandle<'scope, T>, Error> {
    let thread = thread::Builder::new().name(name.to_owned());
    thread.spawn_scoped(scope, work).map_err(Error::system("starting a thread"))
}

fn join<T>(thread: ScopedJoinHandle<'_, T>) -> T {
    // A panic in a thread is a bug of the command: pass it on.
    thread.join().unwrap_or_else(|panic| panic::resume_unwind(panic))
}
