//! The example `chat` on tokio's `broadcast`, with the same limits, buffers and system calls.
//!
//! It lacks what the clients of the benchmark do not use: the commands, and the orderly end.

use std::io;
use std::sync::Arc;

use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::broadcast::error::{RecvError, TryRecvError};
use tokio::sync::broadcast::{Receiver, Sender};

use super::example::{BACKLOG_MAX, LINE_BYTES_MAX, WRITE_BYTES};

type Line = Arc<str>;

pub(super) async fn serve(listener: TcpListener) -> io::Result<()> {
    let lobby = Sender::new(BACKLOG_MAX);
    for guest in 1..u64::MAX {
        let (socket, _) = listener.accept().await?;
        let room = lobby.clone();
        tokio::spawn(async move {
            let name = format!("guest{guest}");
            serve_client(&name, &room, socket).await.ok();
            room.send(format!("* {name} has left").into()).ok();
        });
    }
    Ok(())
}

async fn serve_client(name: &str, room: &Sender<Line>, mut socket: TcpStream) -> io::Result<()> {
    let mut lines = room.subscribe();
    socket.set_nodelay(true)?;
    let (input, mut output) = socket.split();
    let mut input = BufReader::new(input);
    let mut typed = Vec::new();
    room.send(format!("* {name} has joined").into()).ok();
    loop {
        let mut limited = (&mut input).take((LINE_BYTES_MAX - typed.len()) as u64);
        tokio::select! {
            received = lines.recv() => {
                let first = match received {
                    Ok(line) => Ok(line),
                    Err(RecvError::Lagged(missed)) => Err(TryRecvError::Lagged(missed)),
                    Err(RecvError::Closed) => return Ok(()),
                };
                output.write_all(gather(first, &mut lines).as_bytes()).await?;
            }
            read = limited.read_until(b'\n', &mut typed) => {
                read?;
                if typed.pop() != Some(b'\n') {
                    return Ok(());
                }
                let line = String::from_utf8_lossy(&typed).replace(char::is_control, "");
                typed.clear();
                room.send(format!("{name}: {line}").into()).ok();
            }
        }
    }
}

/// Returns the text of a received line and of those that wait behind it.
fn gather(mut received: Result<Line, TryRecvError>, lines: &mut Receiver<Line>) -> String {
    let mut text = String::new();
    loop {
        match received {
            Ok(line) => text.extend([&*line, "\n"]),
            Err(TryRecvError::Lagged(missed)) => {
                text += &format!("* you have missed {missed} lines\n");
            }
            Err(TryRecvError::Empty | TryRecvError::Closed) => return text,
        }
        if text.len() >= WRITE_BYTES {
            return text;
        }
        received = lines.try_recv();
    }
}
