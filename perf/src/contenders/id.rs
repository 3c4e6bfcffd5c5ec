//! All contenders: their types, names, packages and descriptions.

use clap::builder::PossibleValue;

use super::Wait;
use crate::load::Variant;
use crate::versions;

macro_rules! contenders {
    ($($id:ident: $adapter:ty = $name:literal in $package:literal, $about:literal;)*) => {
        /// A contender, by name.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub(crate) enum ContenderId { $($id),* }

        /// The adapter of each [`ContenderId`]. Contenders with one adapter share their machine code.
        pub(crate) mod types {
            use crate::contenders::*;
            $(pub(crate) type $id = $adapter;)*
        }

        impl ContenderId {
            pub(crate) const ALL: &[Self] = &[$(Self::$id),*];

            /// The name on the command line and in tables.
            pub(crate) fn name(self) -> &'static str { [$($name),*][self as usize] }
            /// The package whose version a table shows.
            pub(crate) fn package(self) -> &'static str { [$($package),*][self as usize] }
            pub(crate) fn about(self) -> &'static str { [$($about),*][self as usize] }
        }
    };
}

contenders! {
    Mainspring: mainspring::Mainspring = "mainspring" in "mainspring",
        "mainspring; a waiting thread runs the dispatcher (Drive::Callers)";
    Thread: mainspring::Mainspring = "mainspring-thread" in "mainspring",
        "mainspring with a dispatcher thread that parks when idle (Drive::Thread, Idle::Park)";
    Plain: mainspring::Mainspring = "mainspring-plain" in "mainspring",
        "mainspring with send in place of send_stamped";
    Alone: mainspring::Mainspring = "mainspring-alone" in "mainspring",
        "mainspring without the disturbance of the scenario";
    Crossbeam: channels::Crossbeam = "crossbeam-channel" in "crossbeam-channel",
        "crossbeam_channel::bounded, one channel for each receiver";
    Select: gateways::Select = "crossbeam-select" in "crossbeam-channel",
        "several channels of crossbeam_channel, received with a Select";
    OneEnum: gateways::OneEnum = "crossbeam-enum" in "crossbeam-channel",
        "one channel of crossbeam_channel, with an enum that has a variant for each input";
    Rtrb: rtrb::Rtrb = "rtrb" in "rtrb",
        "a plain ring with one sender and one receiver, read by pop";
    RtrbChunks: rtrb::RtrbChunks = "rtrb-chunks" in "rtrb",
        "the same ring, read in chunks of all available messages";
    Disruptor: disruptor::Disruptor = "disruptor" in "disruptor",
        "one ring for all receivers, which read batches in place";
    PhotonRing: photon_ring::PhotonRing = "photon-ring" in "photon-ring",
        "one ring of plain data for all receivers, which copy single messages";
    TokioBroadcast: broadcasts::TokioBroadcast = "tokio" in "tokio",
        "tokio::sync::broadcast, used from threads or from tasks";
    TokioMpsc: tasks::TokioMpsc = "tokio-mpsc" in "tokio",
        "tokio::sync::mpsc::channel (bounded), used from tasks";
    Flume: tasks::Flume = "flume" in "flume",
        "flume::bounded, used from tasks";
    Kanal: tasks::Kanal = "kanal" in "kanal",
        "kanal::bounded_async, used from tasks";
    Std: channels::Std = "std-mpsc" in "std",
        "std::sync::mpsc::sync_channel";
    ClockedDispatch: clocked_dispatch::ClockedDispatch = "clocked-dispatch" in "clocked-dispatch",
        "one dispatcher thread and one order for all channels; runs have a hundredth of the messages";
    AsyncChannel: tasks::AsyncChannel = "async-channel" in "async-channel",
        "async_channel::bounded, used from tasks";
    MutexCrossbeam: sequencers::MutexCrossbeam = "mutex-crossbeam" in "crossbeam-channel",
        "a parking_lot mutex, in which a sender takes a number and sends with crossbeam";
    MutexRtrb: sequencers::MutexRtrb = "mutex-rtrb" in "rtrb",
        "a parking_lot mutex, in which a sender takes a number and sends over a ring";
    SequencerRtrb: sequencers::RingSequencer = "sequencer-rtrb" in "rtrb",
        "a thread that numbers all messages, with a ring from each sender and to each receiver";
    ReceiverSequencer: sequencers::ReceiverSequencer = "numbered-by-receiver" in "rtrb",
        "a ring from each sender; the only receiver polls them and numbers the messages";
    TokioWatch: states::TokioWatch = "tokio-watch" in "tokio",
        "tokio::sync::watch, used from threads";
    ArcSwap: states::ArcSwap = "arc-swap" in "arc-swap",
        "arc_swap::ArcSwap; readers poll";
    Crossfire: channels::Crossfire = "crossfire" in "crossfire",
        "crossfire::spsc for one sender, otherwise mpsc (bounded), used from tasks or from threads";
    Rapidfire: channels::Rapidfire = "rapidfire" in "rapidfire",
        "rapidfire::mpsc::bounded, with recv_many";
    Tachyonix: tasks::Tachyonix = "tachyonix" in "tachyonix",
        "tachyonix::channel, used from tasks";
    Fanring: channels::Fanring = "fanring" in "fanring",
        "fanring::mpsc, or mpmc for several receivers: a ring for each sender";
}

impl ContenderId {
    /// The version with which this program was built.
    pub(crate) fn version(self) -> &'static str {
        versions::of(self.package()).unwrap_or("of the toolchain")
    }

    /// Whether this is mainspring, in any drive.
    pub(crate) fn is_mainspring(self) -> bool {
        self.package() == Self::Mainspring.package()
    }

    /// The waits that a thread of this contender can have where a scenario uses the blocking calls.
    pub(crate) fn waits(self) -> &'static [Wait] {
        match self.package() {
            "mainspring" | "clocked-dispatch" => &[Wait::Own],
            "rtrb" | "disruptor" | "photon-ring" => Wait::POLLING,
            _ => Wait::ALL,
        }
    }

    pub(crate) fn variant(self) -> Variant {
        match self {
            Self::Thread => Variant::Thread,
            Self::Plain => Variant::Plain,
            Self::Alone => Variant::Alone,
            _ => Variant::Usual,
        }
    }
}

impl clap::ValueEnum for ContenderId {
    fn value_variants<'a>() -> &'a [Self] {
        Self::ALL
    }

    fn to_possible_value(&self) -> Option<PossibleValue> {
        let short = (*self == Self::Crossbeam).then_some("crossbeam");
        Some(PossibleValue::new(self.name()).aliases(short))
    }
}
