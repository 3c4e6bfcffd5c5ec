//! Draws a sample as a table with two curves.
//!
//! It needs 80 columns and 24 lines. A larger terminal gets empty lines between the parts, and taller curves. A
//! narrower one loses whole columns and figures, from the right: a number without some of its digits is a wrong number.

use indicatif::HumanCount;
use ratatui::Frame;
use ratatui::layout::{Alignment, Constraint, Layout, Rect};
use ratatui::style::{Color, Modifier, Style};
use ratatui::text::{Line, Span};
use ratatui::widgets::{Paragraph, Row, Sparkline, Table};

use super::sampler::{ReceiverFigures, ReceiverRow, Sample, SenderRow};

const LEGEND: &str =
    "Watch `slow`: its clock trails the others, and only its own senders wait (◀).";

/// The lag that fills the bar of a receiver.
const FULL_BAR_LAG: u64 = 128;
/// The width of that bar.
const BAR_WIDTH: usize = 6;
/// A curve has one line, and up to so many more.
const EXTRA_CURVE_LINES: usize = 7;

const BOLD: Style = Style::new().add_modifier(Modifier::BOLD);
const DIM: Style = Style::new().fg(Color::DarkGray);
const RATE: Style = Style::new().fg(Color::Green);
const LAG: Style = Style::new().fg(Color::Yellow);
const BLOCKED: Style = Style::new().fg(Color::Red);
const HEADER: Style = Style::new().fg(Color::Cyan);

pub(super) fn draw_table(sample: &Sample, frame: &mut Frame<'_>) {
    let area = frame.area();
    let rows = sample.receivers.len() + sample.senders.len() + 2;
    // Spare lines go to the curves, and to empty lines between the parts.
    let spare = usize::from(area.height).saturating_sub(rows + 3);
    let gap = u16::from(spare >= 3);
    let curves = 1 + spare.saturating_sub(3).min(EXTRA_CURVE_LINES) as u16;
    let [top, _, curve, _, receivers, _, senders] = Layout::vertical([
        Constraint::Length(2),
        Constraint::Length(gap),
        Constraint::Length(curves),
        Constraint::Length(gap),
        Constraint::Length(sample.receivers.len() as u16 + 1),
        Constraint::Length(gap),
        Constraint::Fill(1),
    ])
    .areas(area);
    frame.render_widget(Paragraph::new(vec![title(sample, area.width), Line::from(LEGEND)]), top);
    draw_curves(sample, frame, curve);
    frame.render_widget(receiver_table(&sample.receivers, area.width), receivers);
    frame.render_widget(sender_table(&sample.senders, area.width), senders);
}

/// The name, and as many of the engine's figures as fit.
fn title(sample: &Sample, width: u16) -> Line<'static> {
    let passes = rounded(sample.passes_per_second);
    let parts = [
        Span::styled(format!("  clock {}", HumanCount(sample.clock)), BOLD),
        Span::raw(format!("  {} messages/s", rounded(sample.messages_per_second))),
        Span::raw(format!("  {:.1} s left", sample.left.as_secs_f64())),
        Span::styled("  q ends", DIM),
        Span::raw(format!("  {passes} passes/s, {:.1} each", sample.messages_per_pass)),
        Span::raw(format!("  {} requests/s", rounded(sample.kicks_per_second))),
    ];
    let mut line = Line::from(Span::styled("mainspring demo", BOLD));
    for part in parts {
        if line.width() + part.width() > usize::from(width) {
            break;
        }
        line.push_span(part);
    }
    line
}

/// Draws the two curves side by side, each after its name.
fn draw_curves(sample: &Sample, frame: &mut Frame<'_>, area: Rect) {
    let [rate_name, rates, lag_name, lags] = Layout::horizontal([
        Constraint::Length(11),
        Constraint::Fill(1),
        Constraint::Length(13),
        Constraint::Fill(1),
    ])
    .areas(area);
    let lag = format!("lag {} ", HumanCount(sample.lags.last().copied().unwrap_or_default()));
    let curves = [
        ("messages/s ".to_owned(), Alignment::Left, rate_name, &sample.rates, rates, RATE),
        (lag, Alignment::Right, lag_name, &sample.lags, lags, LAG),
    ];
    for (name, alignment, at, points, curve, style) in curves {
        if name.len() > usize::from(at.width) {
            continue;
        }
        let last_line = Rect { y: at.bottom().saturating_sub(1), height: at.height.min(1), ..at };
        frame.render_widget(Paragraph::new(name).style(DIM).alignment(alignment), last_line);
        let from = points.len().saturating_sub(usize::from(curve.width));
        frame.render_widget(Sparkline::default().data(&points[from..]).style(style), curve);
    }
}

fn receiver_table(rows: &[ReceiverRow], width: u16) -> Table<'static> {
    let titles = ["receiver", "clock", "behind", "received", "messages/s", "depth", "lag", ""];
    let rows = rows.iter().map(|row| {
        let name = name_with_joins(row.name, row.joined);
        let Some(figures) = row.figures else {
            return vec![Line::styled(name, DIM), Line::styled("-", DIM).right_aligned()];
        };
        let ReceiverFigures { received, messages_per_second, depth, lag, clock, behind } = figures;
        let figures = [clock, behind, received, messages_per_second.round() as u64, depth, lag];
        cells(name, &figures, [Line::styled(bar(lag), LAG)])
    });
    table(titles, [13, 11, 9, 11, 10, 6, 6, 1], rows.collect(), width)
}

fn sender_table(rows: &[SenderRow], width: u16) -> Table<'static> {
    let titles = ["sender", "sent", "messages/s", "depth", "stalls", "to", ""];
    let rows = rows.iter().map(|row| {
        let name = name_with_joins(row.name, row.joined);
        let figures = [row.sent, row.messages_per_second as u64, row.depth, row.stalls];
        let blocked_by = row.blocked_by.as_ref().map_or(String::new(), |by| format!("◀ {by}"));
        cells(name, &figures, [Line::from(row.to), Line::styled(blocked_by, BLOCKED)])
    });
    table(titles, [13, 11, 10, 6, 7, 16, 1], rows.collect(), width)
}

fn cells<const N: usize>(
    name: String,
    figures: &[u64],
    rest: [Line<'static>; N],
) -> Vec<Line<'static>> {
    let figures =
        figures.iter().map(|&figure| Line::from(HumanCount(figure).to_string()).right_aligned());
    [Line::from(name)].into_iter().chain(figures).chain(rest).collect()
}

/// Makes a table of the columns that fit whole. The last column has no number, and takes the space that is left.
fn table<const N: usize>(
    titles: [&'static str; N],
    widths_min: [usize; N],
    rows: Vec<Vec<Line<'static>>>,
    width: u16,
) -> Table<'static> {
    let mut free = usize::from(width);
    let mut widths = Vec::new();
    for (index, min) in widths_min.into_iter().enumerate() {
        let cells = rows.iter().filter_map(|row| row.get(index)).map(Line::width);
        let needed = if index + 1 == N { free.max(min) } else { cells.fold(min, usize::max) };
        if needed > free {
            break;
        }
        widths.push(Constraint::Length(needed as u16));
        free = free.saturating_sub(needed + 1);
    }
    let titles = titles.map(|title| match title {
        "receiver" | "sender" | "to" => Line::from(title),
        number => Line::from(number).right_aligned(),
    });
    let row = |cells: Vec<Line<'static>>| Row::new(cells.into_iter().take(widths.len()));
    Table::new(rows.into_iter().map(row), &widths).header(row(titles.into()).style(HEADER))
}

/// Appends how often it has joined, if more than once.
fn name_with_joins(name: &str, joined: u64) -> String {
    if joined > 1 { format!("{name} ×{joined}") } else { name.to_owned() }
}

/// A bar for the messages that have a sequence number and are not received.
fn bar(lag: u64) -> String {
    let eighths = (lag.min(FULL_BAR_LAG) as usize * BAR_WIDTH * 8).div_ceil(FULL_BAR_LAG as usize);
    let part = ["", "▏", "▎", "▍", "▌", "▋", "▊", "▉"][eighths % 8];
    format!("{}{part}", "█".repeat(eighths / 8))
}

fn rounded(rate: f64) -> String {
    HumanCount(rate.round() as u64).to_string()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use ratatui::Terminal;
    use ratatui::backend::TestBackend;

    use super::super::sampler::{ReceiverFigures, ReceiverRow, Sample, SenderRow};
    use super::{LEGEND, bar, draw_table};

    fn receiver(name: &'static str, received: u64, lag: u64, joined: u64) -> ReceiverRow {
        let (messages_per_second, depth, behind) = (received as f64 / 8.0, lag + 2, lag * 1000);
        let clock = 99_999_999 - behind;
        let figures =
            Some(ReceiverFigures { received, messages_per_second, depth, lag, clock, behind });
        ReceiverRow { name, figures, joined }
    }

    fn sender(
        name: &'static str,
        to: &'static str,
        sent: u64,
        blocked_by: Option<&str>,
    ) -> SenderRow {
        let blocked_by = blocked_by.map(str::to_owned);
        let (messages_per_second, depth, stalls, joined) = (1234.4, 64, 321, 1);
        SenderRow { name, to, sent, messages_per_second, depth, stalls, joined, blocked_by }
    }

    fn sample() -> Sample {
        let mut receivers: Vec<_> = ["sink", "orders", "bids", "asks", "quotes 1", "quotes 2"]
            .map(|name| receiver(name, 123_456, 0, 1))
            .into();
        receivers.insert(2, receiver("slow", 12_800, 96, 1));
        receivers.push(ReceiverRow { name: "guest", figures: None, joined: 12 });
        receivers.push(receiver("audit", 99_999_999, 1, 1));
        receivers.push(receiver("watch", 0, 0, 1));
        let mut senders: Vec<_> = ["fast", "visitors", "maker", "feed 1", "feed 2", "relay"]
            .map(|name| sender(name, "bids asks quotes", 7_654_321, None))
            .into();
        senders.insert(2, sender("clerk", "orders slow", 4321, Some("slow")));
        senders.insert(3, sender("eager", "slow", 12_900, Some("slow")));
        senders.push(sender("watch", "audit", 700, None));
        Sample {
            elapsed: Duration::from_millis(2600),
            left: Duration::from_millis(5400),
            clock: 99_999_999,
            messages_per_second: 1_234_567.0,
            passes_per_second: 45_678.0,
            kicks_per_second: 12_345.0,
            messages_per_pass: 27.04,
            receivers,
            senders,
            rates: (0..100).collect(),
            lags: (0..100).map(|n| n % 10).collect(),
        }
    }

    fn screen(width: u16, height: u16) -> Vec<String> {
        let mut terminal = Terminal::new(TestBackend::new(width, height)).unwrap();
        terminal.draw(|frame| draw_table(&sample(), frame)).unwrap();
        let buffer = terminal.backend().buffer();
        let line = |y| (0..width).map(|x| buffer[(x, y)].symbol()).collect::<String>();
        (0..height).map(|y| line(y).trim_end().to_owned()).collect()
    }

    /// The words of the first line that begins with `begins`.
    fn words<'a>(lines: &'a [String], begins: &str) -> Vec<&'a str> {
        let mut found = lines.iter().filter(|line| line.starts_with(begins));
        let line = found.next().unwrap_or_else(|| panic!("no {begins} in {lines:#?}"));
        line.split_whitespace().collect()
    }

    #[test]
    fn small_and_large_terminals_show_everything() {
        for (width, height) in [(80, 24), (120, 40), (200, 60)] {
            let lines = screen(width, height);
            let title = "demo  clock 99,999,999  1,234,567 messages/s  5.4 s left  q ends";
            assert!(lines[0].contains(title), "{lines:#?}");
            assert_eq!(lines[0].contains("45,678 passes/s, 27.0 each"), width > 80);
            assert_eq!(lines[1], LEGEND);
            assert_eq!(words(&lines, "receiver ")[1], "clock");
            let slow = words(&lines, "slow ");
            assert_eq!(slow[1..], ["99,903,999", "96,000", "12,800", "1,600", "98", "96", "████▌"]);
            let audit = words(&lines, "audit ");
            assert_eq!(audit[1..7], ["99,998,999", "1,000", "99,999,999", "12,500,000", "3", "1"]);
            assert_eq!(words(&lines, "guest ×12"), ["guest", "×12", "-"]);
            let eager = words(&lines, "eager ");
            assert_eq!(eager, ["eager", "12,900", "1,234", "64", "321", "slow", "◀", "slow"]);
            let maker = words(&lines, "maker ");
            assert_eq!(maker[5..], ["bids", "asks", "quotes"]);
            let rates = lines.iter().find(|line| line.starts_with("messages/s ")).unwrap();
            assert!(rates.contains('█') && rates.contains(" lag "), "{rates}");
            // The row of the last sender is the last line.
            let last = lines.iter().rfind(|line| !line.is_empty()).unwrap();
            assert!(last.starts_with("watch "), "{lines:#?}");
        }
    }

    #[test]
    fn a_terminal_that_is_too_small_shows_the_start_of_the_title() {
        for (width, height) in [(1, 1), (20, 5), (79, 23), (300, 3)] {
            let lines = screen(width, height);
            let begins: String = "mainspring demo".chars().take(usize::from(width)).collect();
            assert!(lines[0].starts_with(&begins), "{lines:#?}");
        }
    }

    #[test]
    fn a_narrow_terminal_shows_a_number_whole_or_not_at_all() {
        let wide = screen(200, 24);
        for width in 1..=100 {
            for (line, whole) in screen(width, 24).iter().zip(&wide) {
                for number in line.split(' ').filter(|word| word.contains(char::is_numeric)) {
                    assert!(whole.split(' ').any(|word| word == number), "{width}: {line}");
                }
            }
        }
        assert_eq!(words(&screen(25, 24), "slow "), ["slow", "99,903,999"]);
    }

    #[test]
    fn a_bar_shows_any_lag_and_has_a_maximum() {
        assert_eq!([bar(0), bar(1), bar(64)], ["", "▏", "███"]);
        assert_eq!([bar(128), bar(u64::MAX)], ["█".repeat(6), "█".repeat(6)]);
    }
}
