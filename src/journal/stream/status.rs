//! What an operator can learn of a stream without a folder.

use std::time::Duration;

use serde::Serialize;

use super::link::{Link, RETRY_PAUSE};
use super::message::{Invalid, StreamMessage};
use super::server_calls::{Attempt, Info, Label, Lookup, ServerStatus};
use super::settings::Stream;
use crate::journal::error::{Result, StreamRefusal};

/// A server lags, or the stream has a hole, only if so many reports in a row say so.
const REPORTS_OF_A_LAG: usize = 5;

/// The state of a stream, from [`Stream::status`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct StreamStatus {
    /// The name of the writer. None before the first claim, and after a close.
    pub writer: Option<String>,
    /// The writer's lease. If the silence is longer, the writer has failed, and no standby has taken over.
    pub lease: Duration,
    /// The age of the last message, by the servers' clocks.
    pub silence: Duration,
    /// The messages that are not purged.
    pub messages: u64,
    /// The stream's setting `max_msgs`, which only the tools of NATS set.
    pub messages_max: Option<u64>,
    /// The messages that the leader has lost between its first and its last one. No new mirror gets past such a hole.
    ///
    /// The other servers are not checked.
    pub lost: u64,
    /// The size of the stream on each server.
    pub bytes: u64,
    /// The stream's [limit](Stream::max_bytes) on that size.
    pub bytes_max: Option<u64>,
    /// The servers that have a replica, the leader first.
    pub servers: Vec<ServerStatus>,
}

impl Stream {
    /// Asks the servers which process writes, and whether each of them keeps up.
    ///
    /// # Blocking
    ///
    /// Blocks the thread until the stream's leader has answered, at most for about the patience.
    ///
    /// # Errors
    ///
    /// [`Stream`](crate::journal::Error::Stream) with its reason, also while the stream is being uploaded.
    /// [`Unreachable`](crate::journal::Error::Unreachable).
    pub fn status(&self) -> Result<StreamStatus> {
        let (info, named, has_beginning) = Link::new(self.clone()).retry(|link| {
            let info = settled_info(link)?;
            let named = link
                .transfer(|it, timeout| it.get(Lookup::Last(info.token, Label::Writer), timeout))?;
            let has_beginning =
                info.first <= 1 || link.last_beginning(info.token, u64::MAX)?.is_some();
            Ok((info, named, has_beginning))
        })?;

        // The first message with a name is the mark that ends the upload. No prune removes the last one.
        let named = match named.as_deref().map(StreamMessage::decode) {
            Some(Ok((named, _))) if has_beginning => named,
            Some(Err(Invalid::Version(version))) => {
                return Err(self.refused(StreamRefusal::Version(version)));
            }
            None if info.first <= 1 => return Err(self.refused(StreamRefusal::Unfinished)),
            _ => return Err(self.refused(StreamRefusal::Altered)),
        };
        Ok(StreamStatus {
            writer: (named.lease_ms > 0).then(|| String::from_utf8_lossy(named.piece.bytes).into()),
            lease: Duration::from_millis(named.lease_ms.into()),
            // A claim may have come between the two answers.
            silence: if named.index > info.last { Duration::ZERO } else { info.silence },
            messages: (info.last + 1).saturating_sub(info.first).saturating_sub(info.lost),
            messages_max: info.messages_max,
            lost: info.lost,
            bytes: info.bytes,
            bytes_max: info.bytes_max,
            servers: info.servers,
        })
    }
}

fn settled_info(link: &mut Link) -> Attempt<Info> {
    let mut info = link.connection()?.info()?;
    for _ in 1..REPORTS_OF_A_LAG {
        if info.lost == 0 && info.servers.iter().all(|server| server.is_current) {
            break;
        }
        link.stream.servers().pause(RETRY_PAUSE);
        let later = link.info(info.token)?;
        info.lost = info.lost.min(later.lost);
        for server in &mut info.servers {
            server.is_current |=
                later.servers.iter().any(|it| it.name == server.name && it.is_current);
        }
    }
    Ok(info)
}
