//! All contenders: their types, names, packages and descriptions.

use mainspring::Idle;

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

            /// The name on the command line and in reports.
            pub(crate) fn name(self) -> &'static str { [$($name),*][self as usize] }
            /// The package whose version a report shows.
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
    Yield: mainspring::Mainspring = "mainspring-yield" in "mainspring",
        "mainspring with a dispatcher thread that yields when idle (Drive::Thread, Idle::Yield)";
    Plain: gateways::Plain = "mainspring-plain" in "mainspring",
        "mainspring with send in place of send_stamped, so that its channels have no common order of arrival";
    Crossbeam: channels::Crossbeam = "crossbeam-channel" in "crossbeam-channel",
        "crossbeam_channel::bounded, one channel for each receiver";
    Select: select::Select = "crossbeam-select" in "crossbeam-channel",
        "several channels of crossbeam_channel, received with select! or a Select";
    Rtrb: rtrb::Rtrb = "rtrb" in "rtrb",
        "a plain ring with one sender and one receiver; waiting threads spin, then yield";
    Disruptor: disruptor::Disruptor = "disruptor" in "disruptor",
        "one ring that all receivers read by polling";
    Bus: broadcasts::Bus = "bus" in "bus",
        "a broadcast ring with one sender";
    TokioBroadcast: broadcasts::TokioBroadcast = "tokio" in "tokio",
        "tokio::sync::broadcast, used from threads or from tasks";
    TokioMpsc: channels::TokioMpsc = "tokio-mpsc" in "tokio",
        "tokio::sync::mpsc::channel (bounded), used from tasks, or from threads (blocking_recv)";
    TokioMpscSpin: channels::TokioMpsc = "tokio-mpsc-spin" in "tokio",
        "tokio-mpsc from threads; waiting threads spin and yield before they sleep";
    Flume: channels::Flume = "flume" in "flume",
        "flume::bounded, used from tasks (recv_async), or from threads (recv)";
    FlumeSpin: channels::Flume = "flume-spin" in "flume",
        "flume from threads; waiting threads spin and yield before they sleep";
    Kanal: channels::Kanal = "kanal" in "kanal",
        "kanal::bounded, used from tasks, or from threads, which spin briefly before they sleep";
    KanalSpin: channels::Kanal = "kanal-spin" in "kanal",
        "kanal; waiting threads spin and yield before they call its blocking operations";
    Std: channels::Std = "std-mpsc" in "std",
        "std::sync::mpsc::sync_channel";
    StdSpin: channels::Std = "std-mpsc-spin" in "std",
        "std-mpsc; waiting threads spin and yield before they sleep";
    Thingbuf: channels::Thingbuf = "thingbuf" in "thingbuf",
        "thingbuf::mpsc::blocking";
    ThingbufSpin: channels::Thingbuf = "thingbuf-spin" in "thingbuf",
        "thingbuf; waiting threads spin and yield before they sleep";
    ClockedDispatch: clocked_dispatch::ClockedDispatch = "clocked-dispatch" in "clocked-dispatch",
        "one dispatcher thread and one order for all channels; runs have a hundredth of the messages";
    AsyncChannel: tasks::AsyncChannel = "async-channel" in "async-channel",
        "async_channel::bounded, used from tasks";
    MutexCrossbeam: sequencers::MutexSequencer<Crossbeam> = "mutex-crossbeam" in "crossbeam-channel",
        "a parking_lot mutex, in which a sender takes a number and sends with crossbeam";
    MutexRtrb: sequencers::MutexSequencer<Rtrb> = "mutex-rtrb" in "rtrb",
        "a parking_lot mutex, in which a sender takes a number and sends over a ring";
    SequencerCrossbeam: sequencers::ThreadSequencer = "sequencer-crossbeam" in "crossbeam-channel",
        "a thread that numbers all messages, with crossbeam channels to and from it";
    SequencerRtrb: sequencers::RingSequencer = "sequencer-rtrb" in "rtrb",
        "a thread that numbers all messages, with a ring from each sender and to each receiver";
    ReceiverSequencer: sequencers::ReceiverSequencer = "numbered-by-receiver" in "rtrb",
        "a ring from each sender; the only receiver polls them and numbers the messages";
    TokioWatch: states::TokioWatch = "tokio-watch" in "tokio",
        "tokio::sync::watch, used from threads";
    ArcSwap: states::ArcSwap = "arc-swap" in "arc-swap",
        "arc_swap::ArcSwap; readers poll, spin, then yield";
    Crossfire: channels::Crossfire = "crossfire" in "crossfire",
        "crossfire::spsc for one sender, otherwise mpsc (bounded), used from tasks or from threads";
    CrossfireSpin: channels::Crossfire = "crossfire-spin" in "crossfire",
        "crossfire; waiting threads spin and yield before they call its blocking operations";
    Rapidfire: channels::Rapidfire = "rapidfire" in "rapidfire",
        "rapidfire::mpsc::bounded, with recv_many; waiting threads spin and yield before they sleep";
    Tachyonix: tasks::Tachyonix = "tachyonix" in "tachyonix",
        "tachyonix::channel, used from tasks";
    Fanring: channels::Fanring = "fanring" in "fanring",
        "fanring::mpsc, or mpmc for several receivers: a ring for each sender";
}

impl ContenderId {
    pub(crate) fn named(name: &str) -> Option<Self> {
        let name = if name == "crossbeam" { Self::Crossbeam.name() } else { name };
        Self::ALL.iter().copied().find(|id| id.name() == name)
    }

    /// The version with which this program was built.
    pub(crate) fn version(self) -> &'static str {
        versions::of(self.package()).unwrap_or("of the toolchain")
    }

    /// Whether this is mainspring, in any drive.
    pub(crate) fn is_mainspring(self) -> bool {
        self.package() == Self::Mainspring.package()
    }

    /// What mainspring's dispatcher thread does when idle. `None` for `Drive::Callers` and for
    /// peers.
    pub(crate) fn thread(self) -> Option<Idle> {
        match self {
            Self::Thread => Some(Idle::Park),
            Self::Yield => Some(Idle::Yield),
            _ => None,
        }
    }

    /// Whether a waiting thread polls for a while before it calls the channel's blocking operation.
    pub(crate) fn spins(self) -> bool {
        self == Self::Rapidfire || self.name().ends_with("-spin")
    }

    /// The messages of a run between threads. The slowest contenders get fewer, down to 200.
    pub(crate) fn shorten(self, messages: u64) -> u64 {
        let divisor = match self {
            Self::ClockedDispatch => 100,
            Self::Flume | Self::Std | Self::Thingbuf | Self::TokioMpsc => 4,
            _ => 1,
        };
        (messages / divisor).max(messages.min(200))
    }
}
