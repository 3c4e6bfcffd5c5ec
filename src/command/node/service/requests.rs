//! The requests of `ask`: its argument, the lines of standard input, or that input as a whole.

use std::collections::VecDeque;
use std::ffi::{OsStr, OsString};
use std::io;
use std::os::unix::ffi::OsStrExt;

use bytes::Bytes;
use indicatif::ProgressBar;

use crate::command::input::{FieldArgs, ProtectedFiles, RecordOptions, Records};
use crate::command::node::error::Error;
use crate::command::node::read_ahead::{LINE_MAX, ReadAhead};

#[derive(Debug, clap::Args)]
pub(super) struct RequestArgs {
    /// The request [default: each line of standard input is one]
    request: Option<OsString>,

    /// The key of all requests: equal keys reach the same server
    #[arg(short = 'K', long, value_name = "DATA", conflicts_with = "key")]
    key_text: Option<OsString>,

    #[command(flatten)]
    fields: FieldArgs,

    /// Send all of standard input as one request; without its last line feed, unless --raw is given
    ///
    /// An empty input is a request, too. For binary data, give --raw here and to `mainspring serve`: the answer is
    /// then printed without a line feed.
    #[arg(long, conflicts_with_all = ["request", "key", "jsonl", "table"])]
    whole: bool,

    /// Decode nothing: send the bytes between the line feeds as they are
    #[arg(long, conflicts_with = "encoding")]
    raw: bool,
}

pub(super) struct Request {
    pub(super) body: Bytes,
    /// Without a key, any free server gets the request.
    pub(super) key: Option<Bytes>,
}

pub(super) struct Requests {
    waiting: VecDeque<Request>,
    /// None if the request is an argument, and after a whole input.
    input: Option<ReadAhead>,
    /// With `--whole`: what was read so far.
    whole: Option<Vec<u8>>,
    is_raw: bool,
    /// The key of all requests.
    key: Option<Bytes>,
    has_key_fields: bool,
}

impl Requests {
    pub(super) fn open(args: &RequestArgs) -> Result<Self, Error> {
        let to_bytes = |word: &OsStr| Bytes::copy_from_slice(word.as_bytes());
        let mut this = Self {
            waiting: VecDeque::new(),
            input: None,
            whole: args.whole.then(Vec::new),
            is_raw: args.raw,
            key: args.key_text.as_deref().map(to_bytes),
            has_key_fields: args.fields.key().is_some(),
        };

        if let Some(request) = &args.request {
            if this.has_key_fields || args.fields.needs_text() {
                let advice = "--key, --jsonl, --csv and --tsv are for standard input; \
                              --key-text gives the key of a REQUEST";
                return Err(Error::Usage(advice.to_owned()));
            }
            this.waiting.push_back(Request { body: to_bytes(request), key: this.key.clone() });
            return Ok(this);
        }

        let records = Records::open(RecordOptions {
            files: &[],
            fields: &args.fields,
            is_raw: args.raw,
            line_max: LINE_MAX,
            protected: ProtectedFiles::of(None, &[]).map_err(Error::Input)?,
            bar: Some(ProgressBar::hidden()),
        });
        this.input = Some(ReadAhead::start(records.map_err(Error::Input)?)?);
        Ok(this)
    }

    pub(super) fn have_keys(&self) -> bool {
        self.has_key_fields || self.key.is_some()
    }

    /// Whether the input is one request of any bytes, and no lines.
    pub(super) fn is_binary(&self) -> bool {
        self.whole.is_some() && self.is_raw
    }

    /// Returns the next request; none at the end. Not to be called after the end or an error. Cancel safe.
    pub(super) async fn next(&mut self) -> Result<Option<Request>, Error> {
        self.read_whole().await?;
        if self.waiting.is_empty()
            && let Some(input) = &mut self.input
            && let Some(batch) = input.next().await?
        {
            for (body, fields) in batch.lines() {
                let own_key = self.has_key_fields.then(|| Bytes::copy_from_slice(fields));
                self.waiting.push_back(Request { body, key: own_key.or_else(|| self.key.clone()) });
            }
        }
        Ok(self.waiting.pop_front())
    }

    /// With `--whole`, reads the input to its end, and queues it as the only request. Cancel safe.
    async fn read_whole(&mut self) -> Result<(), Error> {
        let (Some(input), Some(text)) = (&mut self.input, &mut self.whole) else { return Ok(()) };
        while let Some(batch) = input.next().await? {
            text.extend_from_slice(&batch.text);
            if text.len() > LINE_MAX {
                let source = io::Error::other(format!("is longer than {LINE_MAX} bytes"));
                return Err(Error::File { name: batch.name().to_owned(), source });
            }
        }

        // `serve` adds it again.
        text.pop_if(|last| *last == b'\n' && !self.is_raw);
        let body = std::mem::take(text).into();
        self.waiting.push_back(Request { body, key: self.key.clone() });
        self.input = None;
        Ok(())
    }
}
