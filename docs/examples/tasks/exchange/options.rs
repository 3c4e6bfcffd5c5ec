//! The command line.

use std::time::SystemTime;

use mainspring::Seq;

use super::Result;

pub(crate) const USAGE: &str = "\
usage: exchange [DIR] [OPTION]...    the directory is target/exchange by default
  --no-traders                 start without the two made-up clients
  --at TIME                    only print the book as it was just before a time in UTC: '2026-12-31 10:31:00'
  --snapshot-every N           the most records between two snapshots [1000000]
  --history-bytes N            the size of the kept snapshots and records [1073741824]
  --fills-kept N               fills that are kept for each client, in a new directory [1000]
with the feature jetstream:
  --failover                   kill a writer, and watch its standby go on
  --servers                    run three servers of NATS until Ctrl-C
  --stream URL --listen ADDRESS    stand by, and then serve
  --lease TIME                 a standby takes over when the writer is silent for so long [5s]";

#[derive(Clone, Copy)]
pub(crate) enum Mode {
    Help,
    Serve,
    Follow(Seq),
    ShowAt(SystemTime),
    #[cfg(feature = "jetstream")]
    Failover,
    #[cfg(feature = "jetstream")]
    Servers,
}

pub(crate) struct Options {
    pub(crate) mode: Mode,
    pub(crate) folder: String,
    pub(crate) address: String,
    pub(crate) has_traders: bool,
    pub(crate) snapshot_every: u64,
    pub(crate) history_bytes: u64,
    pub(crate) fills_kept: u16,
    #[cfg(feature = "jetstream")]
    pub(crate) stream: Option<String>,
    #[cfg(feature = "jetstream")]
    pub(crate) lease: std::time::Duration,
}

impl Options {
    pub(crate) fn parse(words: impl Iterator<Item = String>) -> Result<Self> {
        let mut words = words.peekable();
        let folder = words.next_if(|word| !word.starts_with('-'));
        let mut options = Self {
            mode: Mode::Serve,
            folder: folder.unwrap_or_else(|| "target/exchange".into()),
            address: "127.0.0.1:0".into(),
            has_traders: true,
            snapshot_every: 1_000_000,
            history_bytes: 1 << 30,
            fills_kept: 1000,
            #[cfg(feature = "jetstream")]
            stream: None,
            #[cfg(feature = "jetstream")]
            lease: std::time::Duration::from_secs(5),
        };
        while let Some(word) = words.next() {
            let value = || words.next().unwrap_or_default();
            options.set(&word, value).map_err(|cause| format!("{word}: {cause}\n{USAGE}"))?;
        }
        Ok(options)
    }

    fn set(&mut self, option: &str, value: impl FnOnce() -> String) -> Result {
        match option {
            "--no-traders" => self.has_traders = false,
            "--listen" => self.address = value(),
            "--snapshot-every" => self.snapshot_every = value().parse()?,
            "--history-bytes" => self.history_bytes = value().parse()?,
            "--fills-kept" => self.fills_kept = value().parse()?,
            "--at" => self.mode = Mode::ShowAt(humantime::parse_rfc3339_weak(&value())?),
            "--follow" => self.mode = Mode::Follow(Seq::new(value().parse()?)),
            #[cfg(feature = "jetstream")]
            "--stream" => (self.stream, self.has_traders) = (Some(value()), false),
            #[cfg(feature = "jetstream")]
            "--lease" => self.lease = humantime::parse_duration(&value())?,
            #[cfg(feature = "jetstream")]
            "--failover" => self.mode = Mode::Failover,
            #[cfg(feature = "jetstream")]
            "--servers" => self.mode = Mode::Servers,
            "--help" | "-h" => self.mode = Mode::Help,
            _ => return Err("there is no such option".into()),
        }
        Ok(())
    }
}
