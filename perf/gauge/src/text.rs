//! Numbers, tables and escapes, as all output writes them.

use comfy_table::{Table, presets::ASCII_MARKDOWN};

use crate::figure::{Better, Figure, Verdict};
use crate::stats::Interval;

/// Formats a number with three significant digits, or with two if it is below 1.
pub fn digits(value: f64) -> String {
    let (value, unit) = match value {
        value if value < 9_995.0 => (value, ""),
        value if value < 999_500.0 => (value / 1e3, "k"),
        value => (value / 1e6, "M"),
    };
    let digits = match value {
        0.0 => 0,
        value if value < 0.0995 => 3,
        value if value < 9.995 => 2,
        value if value < 99.95 => 1,
        _ => 0,
    };
    format!("{value:.digits$}{unit}")
}

/// Says how mainspring compares, such as `11.7 × faster`, `34 × slower`, `5.17 × smaller` or `even`.
///
/// A wide interval gives a range. The text of a void figure begins with `~`, and one without a ratio has no other text.
pub(crate) fn in_words(figure: &Figure) -> String {
    let (ahead, behind) = adjectives(figure.better);
    let words = match figure.verdict() {
        _ if figure.is_wide() => interval_in_words(figure),
        Some(Verdict::Ahead(times)) => format!("{} × {ahead}", factor(times)),
        Some(Verdict::Behind(times)) => format!("{} × {behind}", factor(times)),
        Some(Verdict::Even) => "even".into(),
        None => String::new(),
    };
    if figure.is_void() { format!("~ {words}").trim_end().into() } else { words }
}

/// Says between which limits a ratio lies, such as `4.73 to 6.60 × faster`.
fn interval_in_words(figure: &Figure) -> String {
    let Some(Interval { low, high, .. }) = figure.ratio else { return String::new() };
    let (ahead, behind) = adjectives(figure.better);
    if low >= 1.0 {
        format!("{} to {} × {ahead}", factor(low), factor(high))
    } else if high <= 1.0 {
        format!("{} to {} × {behind}", factor(high.recip()), factor(low.recip()))
    } else {
        format!("{} × {behind} to {} × {ahead}", factor(low.recip()), factor(high))
    }
}

/// The words for a win and for a loss.
fn adjectives(better: Better) -> (&'static str, &'static str) {
    match better {
        Better::Less | Better::More => ("faster", "slower"),
        Better::Smaller => ("smaller", "larger"),
    }
}

/// Formats a factor. From 20 on, a tenth is less than the noise.
fn factor(times: f64) -> String {
    if (19.95..100.0).contains(&times) { format!("{times:.0}") } else { digits(times) }
}

/// A table in Markdown, aligned for a terminal, without its empty columns.
pub fn markdown<Cell: AsRef<str>>(
    header: impl AsRef<[Cell]>,
    rows: impl IntoIterator<Item = impl AsRef<[String]>>,
) -> String {
    let header = header.as_ref();
    let rows: Vec<_> = rows.into_iter().map(|row| row.as_ref().to_vec()).collect();
    let is_used = |&at: &usize| rows.is_empty() || rows.iter().any(|row| !row[at].is_empty());
    let used: Vec<_> = (0..header.len()).filter(is_used).collect();
    let mut table = Table::new();
    table.load_style(ASCII_MARKDOWN).set_header(used.iter().map(|&at| header[at].as_ref()));
    table.add_rows(rows.iter().map(|row| used.iter().map(|&at| row[at].replace('|', "\\|"))));
    table.to_string()
}

/// A table in Markdown for a page. All columns but the first two hold numbers.
pub(crate) fn page_table(header: &[String], rows: &[Vec<String>]) -> String {
    let rule = (0..header.len()).map(|at| if at < 2 { "---" } else { "--:" }.to_owned());
    let rule: Vec<_> = rule.collect();
    let lines = [header, &rule].into_iter().chain(rows.iter().map(Vec::as_slice));
    lines.map(|cells| format!("|{}|\n", cells.join("|"))).collect()
}

/// Breaks a paragraph into lines of at most 120 characters.
pub(crate) fn wrap(paragraph: &str) -> String {
    let mut lines: Vec<String> = Vec::new();
    for word in paragraph.split_whitespace() {
        match lines.last_mut() {
            Some(line) if line.chars().count() + word.chars().count() < 120 => {
                line.extend([" ", word]);
            }
            _ => lines.push(word.into()),
        }
    }
    lines.join("\n")
}

/// Escapes the text of an element of SVG.
pub(crate) fn escape(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::figure::Sample;
    use crate::placement::Placements;

    fn words(ours: f64, theirs: f64, better: Better, rounds: usize) -> String {
        let [ours, theirs] =
            [ours, theirs].map(|value| vec![Sample { value, line_ns: None }; rounds]);
        in_words(&Figure::by_placement(&ours, &theirs, better, &Placements::default())[0])
    }

    #[test]
    fn a_loss_is_a_factor_above_one_like_a_win() {
        assert_eq!(words(10.0, 117.0, Better::Less, 9), "11.7 × faster");
        assert_eq!(words(1600.0, 46.7, Better::Less, 9), "34 × slower");
        assert_eq!(words(10.0, 10.0, Better::Less, 9), "even");
    }

    #[test]
    fn a_rate_is_faster_or_slower_and_a_size_is_smaller_or_larger() {
        assert_eq!(words(2.0, 1.0, Better::More, 9), "2.00 × faster");
        assert_eq!(words(1.0, 2.0, Better::More, 9), "2.00 × slower");
        assert_eq!(words(1.0, 2.0, Better::Smaller, 9), "2.00 × smaller");
        assert_eq!(words(2.0, 1.0, Better::Smaller, 9), "2.00 × larger");
    }

    #[test]
    fn a_void_figure_has_a_mark_and_a_zero_has_no_factor() {
        assert_eq!(words(1.0, 2.0, Better::Less, 8), "~ 2.00 × faster");
        assert_eq!([8, 9].map(|rounds| words(0.0, 2.0, Better::Smaller, rounds)), ["~", ""]);
    }

    #[test]
    fn three_digits_are_shown() {
        let shown = [0.123, 4.256, 12.34, 123.4, 1_234.5, 12_345.0, 1_234_567.0].map(digits);
        assert_eq!(shown, ["0.12", "4.26", "12.3", "123", "1234", "12.3k", "1.23M"]);
        assert_eq!([0.0, 9.996, 99.96, 999_600.0].map(digits), ["0", "10.0", "100", "1.00M"]);
    }
}
