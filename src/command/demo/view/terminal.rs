//! Shows the table in the terminal, and reads keys.
//!
//! The demo uses the alternate screen in raw mode. The terminal is restored whatever ends the demo; at a panic, that
//! happens before its message.

use std::io;
use std::time::{Duration, Instant};

use ratatui::DefaultTerminal;
use ratatui::crossterm::event::{self, Event, KeyCode, KeyEvent, KeyEventKind, KeyModifiers};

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
    let mut terminal = ratatui::try_init().map_err(Error::Terminal)?;
    let shown = show_frames(&mut terminal, &mut sampler, stop, signals, end);
    // That fails only if the terminal is gone. The drop of `terminal` shows the cursor again.
    ratatui::try_restore().ok();
    shown.map_err(Error::Terminal)
}

fn show_frames(
    terminal: &mut DefaultTerminal,
    sampler: &mut Sampler<'_>,
    stop: &StopFlag,
    signals: &StopSignals,
    end: Instant,
) -> io::Result<()> {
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
