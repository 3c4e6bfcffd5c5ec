//! Draws progress bars through the queue of standard error, so that a stopped terminal does not stop the work.

use std::io;

use indicatif::{ProgressDrawTarget, TermLike};
use parking_lot::Mutex;
use rustix::termios::tcgetwinsize;

use super::stderr;

const FRAMES_PER_SECOND: u8 = 20;

/// Returns the target for a bar. It is hidden if standard error cannot show one.
pub(crate) fn draw_target() -> ProgressDrawTarget {
    if ProgressDrawTarget::stderr().is_hidden() {
        return ProgressDrawTarget::hidden();
    }
    ProgressDrawTarget::term_like_with_hz(Box::new(Frame::default()), FRAMES_PER_SECOND)
}

/// One picture of a bar. It is written or dropped as a whole.
#[derive(Debug, Default)]
struct Frame(Mutex<String>);

impl Frame {
    fn move_cursor(&self, steps: usize, direction: char) -> io::Result<()> {
        // A terminal reads 0 as 1.
        if steps == 0 { Ok(()) } else { self.write_str(&format!("\x1b[{steps}{direction}")) }
    }
}

impl TermLike for Frame {
    fn width(&self) -> u16 {
        let columns = tcgetwinsize(io::stderr()).ok().map(|size| size.ws_col);
        columns.filter(|columns| *columns > 0).unwrap_or(80)
    }

    fn move_cursor_up(&self, steps: usize) -> io::Result<()> {
        self.move_cursor(steps, 'A')
    }

    fn move_cursor_down(&self, steps: usize) -> io::Result<()> {
        self.move_cursor(steps, 'B')
    }

    fn move_cursor_right(&self, steps: usize) -> io::Result<()> {
        self.move_cursor(steps, 'C')
    }

    fn move_cursor_left(&self, steps: usize) -> io::Result<()> {
        self.move_cursor(steps, 'D')
    }

    fn write_line(&self, text: &str) -> io::Result<()> {
        self.write_str(&format!("{text}\n"))
    }

    fn write_str(&self, text: &str) -> io::Result<()> {
        self.0.lock().push_str(text);
        Ok(())
    }

    fn clear_line(&self) -> io::Result<()> {
        self.write_str("\r\x1b[2K")
    }

    fn flush(&self) -> io::Result<()> {
        let frame = std::mem::take(&mut *self.0.lock());
        if !frame.is_empty() {
            stderr::write_log(frame);
        }
        Ok(())
    }
}
