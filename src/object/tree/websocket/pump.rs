//! `Pump`: carries the messages of a link over a socket, and finds a dead peer.
//!
//! One turn reads a little and writes one message, so neither direction and no other connection has to wait long.
//! The link is asked for a message only when the socket has taken the last one: until then it conflates.
//!
//! A blocked socket does not prove that the peer has stopped reading: a proxy takes megabytes at once, and then nothing
//! until the peer has read most of them. So the pump puts pings between the data. Every WebSocket answers a ping when
//! it reads it, so the pongs show the peer's progress through any proxy.

use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use futures_util::{SinkExt, StreamExt};
use tokio::time::{Instant, Sleep, sleep, timeout};
use tungstenite::{Bytes, Message};

use super::socket::{CLOSE_TIMEOUT, End, Socket, data_of};
use crate::object::time;
use crate::object::tree::pieces::MESSAGE_MAX;
use crate::object::tree::reason::CloseReason;

/// Each side sends so many pings in the idle timeout.
const BEATS: u32 = 4;
/// A few bytes can mean much work, such as a contract for a large tag. So a turn handles frames for a limited time.
const TURN: Duration = Duration::from_millis(1);
/// After a longer turn, the connection is not read for as long again. The runtime attends to the others meanwhile.
const LONG_TURN: Duration = Duration::from_millis(5);

/// The fewest bytes between two pings. A peer has to read so many in the idle timeout.
const STRIDE_MIN: usize = 4 << 10;
/// A faster peer gets a ping for each such fraction of what it has read since the last beat.
const STRIDES_A_BEAT: u64 = 8;

/// The state machine at one end of a connection.
pub(super) trait Link {
    fn wants_input(&self) -> bool;
    /// How many of these bytes end one frame. None if the peer may take as long as it likes.
    fn frame_len(&self, bytes: &[u8]) -> Option<usize>;
    fn handle(&mut self, bytes: &[u8]) -> Result<(), CloseReason>;
    fn transmit(&mut self) -> Result<Option<Vec<u8>>, CloseReason>;
    /// Is called in each turn, also while the socket is blocked.
    fn check(&mut self) -> Result<(), CloseReason> {
        Ok(())
    }
}

/// Returns the waker of the calling task.
pub(super) async fn own_waker() -> Waker {
    poll_fn(|cx| Poll::Ready(cx.waker().clone())).await
}

/// How far the peer has read. Each field is a position in the bytes of all messages, and at most `sent`.
#[derive(Default)]
struct Positions {
    sent: u64,
    /// The position of the last ping, which is also its payload.
    pinged: u64,
    /// The position of the last ping that the peer has answered.
    read: u64,
    read_at_beat: u64,
}

impl Positions {
    /// How many bytes may be sent before the next ping.
    fn until_ping(&self) -> usize {
        let stride = (self.read - self.read_at_beat) / STRIDES_A_BEAT;
        let stride = stride.clamp(STRIDE_MIN as u64, MESSAGE_MAX as u64);
        (self.pinged + stride).saturating_sub(self.sent) as usize
    }

    fn ping(&mut self) -> Message {
        self.pinged = self.sent;
        Message::Ping(Bytes::copy_from_slice(&self.sent.to_le_bytes()))
    }

    /// Returns whether the pong shows progress. A peer may also send pongs without reading anything.
    fn handle_pong(&mut self, payload: &[u8]) -> bool {
        let position = payload.try_into().map_or(0, u64::from_le_bytes);
        let is_progress = self.read < position && position <= self.pinged;
        if is_progress {
            self.read = position;
        }
        is_progress
    }
}

pub(super) struct Pump<'a, L> {
    socket: &'a mut Socket,
    link: L,
    /// The rest of the last message.
    unhandled: Bytes,
    pause: Option<Pin<Box<Sleep>>>,
    /// The socket has yet to take the last message.
    is_blocked: bool,
    is_beat_due: bool,
    /// The beats since a message has arrived, and since the socket has taken one or the peer has read on.
    silent: u32,
    unread: u32,
    positions: Positions,
    period: Duration,
}

impl<'a, L: Link> Pump<'a, L> {
    /// The link has to wake the task that runs the pump.
    pub(super) fn new(socket: &'a mut Socket, link: L, idle_timeout: Duration) -> Self {
        Self {
            socket,
            link,
            unhandled: Bytes::new(),
            pause: None,
            is_blocked: false,
            is_beat_due: false,
            silent: 0,
            unread: 0,
            positions: Positions::default(),
            period: idle_timeout / BEATS,
        }
    }

    /// Runs until the connection ends, or `stop` gives a reason to end it.
    pub(super) async fn run(mut self, stop: impl Future<Output = CloseReason>) -> End {
        let mut beat = pin!(sleep(self.period));
        let running = poll_fn(|cx| match self.turn(beat.as_mut(), cx) {
            Ok(()) => Poll::Pending,
            Err(end) => Poll::Ready(end),
        });
        let reason = tokio::select! {
            biased;
            end = running => return end,
            reason = stop => reason,
        };
        if reason == CloseReason::GoingAway {
            timeout(CLOSE_TIMEOUT, self.send_rest()).await.ok();
        }
        reason.into()
    }

    fn turn(&mut self, beat: Pin<&mut Sleep>, cx: &mut Context<'_>) -> Result<(), End> {
        self.keep_time(beat, cx)?;
        self.link.check()?;
        let has_read = self.read(cx)?;
        let has_written = self.write(cx)?;
        if has_read || has_written {
            cx.waker().wake_by_ref();
        }
        Ok(())
    }

    /// Beats are counted, not time: a process that was paused does not blame its peer.
    fn keep_time(&mut self, mut beat: Pin<&mut Sleep>, cx: &mut Context<'_>) -> Result<(), End> {
        while beat.as_mut().poll(cx).is_ready() {
            beat.as_mut().reset(Instant::from_std(time::now()) + self.period);
            self.is_beat_due = true;
            self.positions.read_at_beat = self.positions.read;
            self.silent += u32::from(
                self.link.wants_input() && self.unhandled.is_empty() && self.pause.is_none(),
            );
            self.unread += u32::from(self.is_blocked);
            if self.silent > BEATS {
                return Err(CloseReason::Silent.into());
            }
            if self.unread > BEATS {
                return Err(CloseReason::Unread.into());
            }
        }
        Ok(())
    }

    /// Returns whether there may be more to read.
    fn read(&mut self, cx: &mut Context<'_>) -> Result<bool, End> {
        self.pause.take_if(|pause| pause.as_mut().poll(cx).is_ready());
        if self.pause.is_some() || !self.link.wants_input() {
            return Ok(false);
        }
        if self.unhandled.is_empty() {
            let Poll::Ready(next) = self.socket.poll_next_unpin(cx) else { return Ok(false) };
            if let Some(Ok(Message::Pong(payload))) = &next
                && self.positions.handle_pong(payload)
            {
                self.unread = 0;
            }
            self.unhandled = data_of(next)?;
            self.silent = 0;
        }

        let (began, mut rest) = (time::now(), &self.unhandled[..]);
        while !rest.is_empty() {
            let frame_len = self.link.frame_len(rest);
            let frame;
            (frame, rest) = rest.split_at(frame_len.unwrap_or(rest.len()));
            self.link.handle(frame)?;

            let spent = time::now() - began;
            if frame_len.is_some() && spent > TURN {
                self.pause = (spent > LONG_TURN).then(|| Box::pin(sleep(spent)));
                break;
            }
        }
        self.unhandled = self.unhandled.slice_ref(rest);
        Ok(true)
    }

    /// Returns whether there may be more to write.
    fn write(&mut self, cx: &mut Context<'_>) -> Result<bool, End> {
        if !self.is_blocked {
            if std::mem::take(&mut self.is_beat_due) {
                // A browser answers a ping even while its page sleeps, but the page sees only a message.
                self.socket.start_send_unpin(self.positions.ping())?;
                self.socket.start_send_unpin(Message::Binary(Bytes::new()))?;
            } else if let Some(message) = self.link.transmit()? {
                self.queue(message.into())?;
            } else {
                return Ok(false);
            }
        }
        self.is_blocked = self.socket.poll_flush_unpin(cx)?.is_pending();
        if !self.is_blocked {
            self.unread = 0;
        }
        Ok(!self.is_blocked)
    }

    /// Cuts the data into messages at each ping. A slow peer needs short ones: it takes half a message for silence.
    fn queue(&mut self, mut data: Bytes) -> Result<(), End> {
        while !data.is_empty() {
            let len = data.len().min(self.positions.until_ping());
            self.positions.sent += len as u64;
            self.socket.start_send_unpin(match len {
                0 => self.positions.ping(),
                _ => Message::Binary(data.split_to(len)),
            })?;
        }
        Ok(())
    }

    /// Sends the states that are due.
    async fn send_rest(&mut self) -> Option<()> {
        loop {
            self.socket.flush().await.ok()?;
            let message = self.link.transmit().ok()??;
            self.socket.feed(Message::Binary(message.into())).await.ok()?;
        }
    }
}
