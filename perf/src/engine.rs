//! `cargo perf engine`, `ordered` and `latency`: the trials that the manual shows.

use std::io::Write;

use gauge::{QUANTILES, RATES};

use crate::contenders::ContenderId::{self, *};
use crate::effort::Effort;
use crate::failure::Result;
use crate::trial::{self, Trial};

/// Each scenario, with its peers.
type Table = &'static [(&'static str, &'static [ContenderId])];

#[rustfmt::skip]
pub(crate) const ENGINE: Table = &[
    ("one-to-one",          &[Crossbeam, Rtrb, RtrbChunks, Disruptor, Crossfire, Rapidfire]),
    ("one-to-one-batches",  &[Crossbeam, Rtrb, Disruptor]),
    ("four-to-one",         &[Crossbeam, Disruptor, Crossfire, Rapidfire, Fanring]),
    ("four-to-one-batches", &[Crossbeam, Disruptor]),
    ("four-shared-to-one",  &[Crossbeam, Disruptor, Crossfire]),
    ("work-queue",          &[Crossbeam, Fanring]),
    ("four-pairs",          &[Crossbeam, Rtrb, Disruptor]),
    ("random",              &[Crossbeam]),
    ("total-order",         &[ReceiverSequencer, ClockedDispatch]),
    ("total-order-4",       &[MutexRtrb, SequencerRtrb]),
    ("broadcast",           &[Crossbeam, Disruptor, PhotonRing]),
    ("broadcast-by-ref",    &[Disruptor, PhotonRing]),
    ("broadcast-in-place",  &[Disruptor, PhotonRing]),
    ("merge",               &[Crossbeam, Crossfire, Disruptor]),
    ("merge-lanes",         &[Crossbeam, Crossfire, Disruptor]),
    ("merge-broadcasts",    &[Crossbeam, Crossfire, Disruptor]),
    ("diamond",             &[Disruptor, PhotonRing]),
    ("diamond-batches",     &[Disruptor, PhotonRing]),
    ("keyed",               &[Crossbeam, Crossfire, Rtrb, RtrbChunks]),
    ("by-turn",             &[Crossfire, Rtrb, RtrbChunks]),
    ("log-pipeline",        &[Crossbeam, Crossfire, Rtrb]),
    ("same-thread",         &[Crossbeam, Rapidfire]),
    ("empty-poll",          &[Crossbeam]),
    ("polled-stream",       &[Crossbeam, Rtrb]),
    ("polled-trip",         &[Crossbeam, Rtrb]),
    ("channels-10",         &[Crossbeam]),
    ("channels-10000",      &[Crossbeam]),
    ("ping-pong",           &[Crossbeam, Rtrb, Thread]),
    ("ping-pong-parked",    &[Crossbeam]),
    ("busy-receiver",       &[Thread]),
    ("churn",               &[Crossbeam]),
    ("churn-shared",        &[Crossbeam]),
    ("publishes",           &[TokioWatch, ArcSwap]),
    ("publishes-read",      &[TokioWatch]),
    ("async-one-to-one",    &[Flume, Crossfire]),
    ("async-four-to-one",   &[Crossfire]),
    ("async-request-reply", &[TokioMpsc]),
    ("async-ask",           &[TokioMpsc, Crossfire]),
    ("local-one-to-one",    &[Flume, Crossfire]),
    ("funnels",             &[TokioMpsc, Tachyonix]),
    ("funnels-shared",      &[TokioMpsc, Kanal]),
    ("shared-tasks-16",     &[TokioMpsc]),
    ("shared-tasks-64",     &[TokioMpsc]),
    ("mesh",                &[TokioMpsc, Tachyonix]),
    ("mesh-shared",         &[TokioMpsc]),
    ("select",              &[TokioMpsc]),
    ("ask",                 &[TokioMpsc]),
    ("short-actors",        &[TokioMpsc]),
];

#[rustfmt::skip]
pub(crate) const ORDERED: Table = &[
    ("hello",                &[Select, OneEnum, Crossfire, Disruptor]),
    ("hello-batches",        &[Select, Disruptor]),
    ("hello-watched",        &[Select]),
    ("hello-stamped",        &[Select, Disruptor]),
    ("hello-mixed",          &[Select]),
    ("gateways-4",           &[Select, Disruptor]),
    ("hello-shared",         &[MutexCrossbeam]),
    ("gateways-shared",      &[MutexCrossbeam]),
    ("gateway-tasks",        &[TokioMpsc]),
    ("gateway-tasks-shared", &[TokioMpsc]),
    ("stamped",              &[Disruptor]),
    ("stamped-trip",         &[Plain]),
    ("stamped-crowd",        &[Plain]),
    ("two-senders",          &[Crossbeam]),
    ("progress",             &[Crossbeam]),
    ("events",               &[Crossbeam]),
    ("merge-2",              &[Select, Crossfire, Disruptor]),
    ("merge-32",             &[Select, Crossfire, Disruptor]),
    ("merge-tasks",          &[TokioMpsc]),
    ("polled-broadcast",     &[TokioBroadcast, PhotonRing]),
    ("chat",                 &[TokioBroadcast]),
    ("group-visit",          &[TokioBroadcast, PhotonRing]),
    ("polled-stages",        &[Crossbeam, PhotonRing]),
    ("stage-trip",           &[Crossbeam, PhotonRing]),
    ("workers",              &[AsyncChannel]),
    ("beside-clock",         &[Alone]),
];

const LATENCY_METHOD: &str = "One thread sends messages of 8 bytes to another, on a schedule, for 30 ms. A latency \
    lasts from when a message is due until it is received. Each peer has its fastest wait. The receivers of rtrb and \
    disruptor never sleep.";

pub(crate) fn run(part: &str, table: Table, effort: Effort, out: &mut impl Write) -> Result<()> {
    let trials = Vec::from_iter(table.iter().map(|&(name, peers)| Trial::new(name, peers)));
    Ok(trial::measure(&trials, effort, effort.tally(part, trial::METHOD)?)?.finish(out)?)
}

pub(crate) fn run_latency(effort: Effort, out: &mut impl Write) -> Result<()> {
    let tally = effort.tally("latency", LATENCY_METHOD)?;
    Ok(trial::measure(&latency_trials(), effort, tally)?.finish(out)?)
}

/// One trial for each point of the manual's plot.
pub(crate) fn latency_trials() -> Vec<Trial> {
    let trial = |quantile, rate| Trial {
        what: gauge::latency_measure(quantile, rate),
        ..Trial::new(&format!("{quantile}-at-{rate}"), [Rtrb, Disruptor, Crossfire, Crossbeam])
    };
    QUANTILES.iter().flat_map(|quantile| RATES.map(|rate| trial(quantile, rate))).collect()
}
