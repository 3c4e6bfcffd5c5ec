//! Shows the table in the terminal, and reads keys.
//!
//! The demo uses the alternate screen in raw mode. The terminal is restored whatever ends the demo. Only the main
//! thread writes to it. If another thread panics, the message is printed after the terminal is restored: on the
//! alternate screen it would disturb the table and be lost at the end.

use std::io::{self, Write};
use std::panic;
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use ratatui::crossterm::event::{self, Event, KeyCode, KeyEvent, KeyEventKind, KeyModifiers};
use ratatui::crossterm::terminal::{
    EnterAlternateScreen, LeaveAlternateScreen, disable_raw_mode, enable_raw_mode,
};
use ratatui::crossterm::{cursor, execute};
use ratatui::{Terminal, backend::CrosstermBackend};

use super::sampler::Sampler;
use super::table::draw_table;
use crate::command::demo::error::Error;
use crate::command::demo::stop::StopFlag;
use crate::command::signal::StopSignals;

/// The time between two frames.
const FRAME_INTERVAL: Duration = Duration::from_millis(100);

/// Shows the table until `end`, or until a key or signal ends it.
pub(crate) fn show_table(
    mut sampler: Sampler<'_>,
    stop: &StopFlag,
    signals: &StopSignals,
    end: Instant,
) -> Result<(), Error> {
    let guard = TerminalGuard::enter().map_err(Error::Terminal)?;
    let shown = show_frames(&mut sampler, stop, signals, end).map_err(Error::Terminal);
    drop(guard);
    shown
}

fn show_frames(
    sampler: &mut Sampler<'_>,
    stop: &StopFlag,
    signals: &StopSignals,
    end: Instant,
) -> io::Result<()> {
    let mut terminal = Terminal::new(CrosstermBackend::new(io::stdout()))?;
    let mut next = Instant::now();
    loop {
        let sample = sampler.sample();
        terminal.draw(|frame| draw_table(&sample, frame))?;
        // After a slow frame the next ones are not faster.
        next = (next + FRAME_INTERVAL).max(Instant::now()).min(end);
        while event::poll(next.saturating_duration_since(Instant::now()))? {
            if is_quit(&event::read()?) {
                return Ok(());
            }
        }
        if stop.is_set() || next >= end || signals.wait(Duration::ZERO)?.is_some() {
            return Ok(());
        }
    }
}

/// Whether the event is q, Esc, Ctrl-C or Ctrl-D.
fn is_quit(event: &Event) -> bool {
    let Event::Key(KeyEvent { code, modifiers, kind, .. }) = event else { return false };
    let is_press = *kind != KeyEventKind::Release;
    let control = modifiers.contains(KeyModifiers::CONTROL);
    let is_quit_key = match code {
        KeyCode::Char('q' | 'Q') | KeyCode::Esc => true,
        // In raw mode Ctrl-C is a key and causes no signal.
        KeyCode::Char('c' | 'd') => control,
        _ => false,
    };
    is_press && is_quit_key
}

/// Restores the terminal when it is dropped.
struct TerminalGuard {
    panics: PanicMessages,
}

/// The messages of panics while the table is shown. `None` afterwards: then they are printed at once.
type PanicMessages = Arc<Mutex<Option<Vec<String>>>>;

impl TerminalGuard {
    fn enter() -> io::Result<Self> {
        let panics = PanicMessages::new(Mutex::new(Some(Vec::new())));
        let (messages, previous_hook) = (Arc::clone(&panics), panic::take_hook());
        panic::set_hook(Box::new(move |info| {
            match messages.lock().unwrap_or_else(PoisonError::into_inner).as_mut() {
                Some(messages) => {
                    let thread = thread::current();
                    messages.push(format!("thread '{}' {info}", thread.name().unwrap_or_default()));
                }
                None => previous_hook(info),
            }
        }));
        // The guard exists before the terminal changes, so a failure below restores it too.
        let guard = Self { panics };
        enable_raw_mode()?;
        execute!(io::stdout(), EnterAlternateScreen, cursor::Hide)?;
        Ok(guard)
    }
}

impl Drop for TerminalGuard {
    fn drop(&mut self) {
        // These fail only if the terminal is gone.
        execute!(io::stdout(), LeaveAlternateScreen, cursor::Show).ok();
        disable_raw_mode().ok();
        let messages = self.panics.lock().unwrap_or_else(PoisonError::into_inner).take();
        for message in messages.into_iter().flatten() {
            writeln!(io::stderr(), "{message}").ok();
        }
    }
}

#[cfg(test)]
mod tests {
    use ratatui::crossterm::event::{Event, KeyCode, KeyEvent, KeyModifiers};

    use super::is_quit;

    #[test]
    fn only_q_escape_and_control_c_end_the_table() {
        let key = |code, modifiers| Event::Key(KeyEvent::new(code, modifiers));
        let none = KeyModifiers::NONE;
        for code in [KeyCode::Char('q'), KeyCode::Esc] {
            assert!(is_quit(&key(code, none)));
        }
        assert!(is_quit(&key(KeyCode::Char('c'), KeyModifiers::CONTROL)));
        for code in [KeyCode::Char('c'), KeyCode::Enter, KeyCode::Up] {
            assert!(!is_quit(&key(code, none)));
        }
        assert!(!is_quit(&Event::Resize(80, 24)));
    }
}
