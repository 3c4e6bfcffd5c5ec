//! The plot of the engine's speed: a bar for each comparison and placement, from 1 on a logarithmic axis.
//!
//! The plot has a background of its own. A page can be dark although the browser prefers light.

use std::ops::RangeInclusive;

use crate::figure::{Figure, Verdict};
use crate::record::Record;
use crate::stats::Interval;
use crate::text::{escape, in_words};
use crate::{headline, table};

const TITLE: &str = "The speed of mainspring beside other channels";

const WIDTH: f64 = 760.0;
/// The ends of the axis. The margins hold the labels and the verdicts.
const LEFT: f64 = 290.0;
const RIGHT: f64 = 665.0;
/// The top of the first row.
const TOP: f64 = 76.0;
const ROW: f64 = 38.0;
const BAR: f64 = 13.0;

pub(crate) const INK: &str = "#1f2328";
pub(crate) const PALE: &str = "#59636e";
pub(crate) const GRID: &str = "#d8dee4";

/// The powers of two that the axis spans.
struct Axis(RangeInclusive<i32>);

impl Axis {
    fn spanning(ratios: impl Iterator<Item = Interval>) -> Self {
        let (low, high) =
            ratios.fold((0.5_f64, 2.0_f64), |(low, high), it| (low.min(it.low), high.max(it.high)));
        Self(low.log2().floor() as i32..=high.log2().ceil() as i32)
    }

    fn x(&self, ratio: f64) -> f64 {
        let (first, last) = (f64::from(*self.0.start()), f64::from(*self.0.end()));
        LEFT + (RIGHT - LEFT) * (ratio.log2() - first) / (last - first)
    }

    fn grid(&self, bottom: f64) -> String {
        let line = |power: i32| {
            let ratio = 2.0_f64.powi(power);
            let (x, colour) = (self.x(ratio), if power == 0 { INK } else { GRID });
            let label = if power == 0 {
                "even".into()
            } else {
                format!("{} ×", 2_u64.pow(power.unsigned_abs()))
            };
            format!("<path d=\"M{x:.1} {TOP}V{bottom}\" stroke=\"{colour}\"/>\n")
                + &text(x, bottom + 16.0, "middle", PALE, &label)
        };
        self.0.clone().map(line).collect()
    }

    /// A bar from 1 to the median, a line for the interval, and the verdict. An even figure has no bar.
    fn bar(&self, figure: &Figure, top: f64, colour: &str) -> String {
        let Some(ratio) = figure.ratio else { return String::new() };
        let is_even = figure.verdict() == Some(Verdict::Even);
        let end = if is_even { 1.0 } else { ratio.median };
        let [one, low, end, high] = [1.0, ratio.low, end, ratio.high].map(|it| self.x(it));
        let (x, anchor) =
            if end < one { (low - 5.0, "end") } else { (high.max(one) + 5.0, "start") };
        let middle = top + BAR / 2.0;
        rectangle(one.min(end), top, (end - one).abs(), colour)
            + &format!("<path d=\"M{low:.1} {middle}H{high:.1}\" stroke=\"{INK}\"/>\n")
            + &text(x, top + BAR - 2.0, anchor, INK, &in_words(figure))
    }
}

pub(crate) fn svg(engine: Option<&Record>) -> String {
    let Some(engine) = engine else {
        return card(
            TITLE,
            48.0,
            &text(20.0, 29.0, "start", INK, "perf/figures engine measures and draws this plot."),
        );
    };
    let comparisons = &headline::found(engine);
    let placements = table::placements(comparisons);
    let axis =
        Axis::spanning(comparisons.iter().flat_map(|it| &it.figures).filter_map(|it| it.ratio));
    let bottom = TOP + ROW * comparisons.len() as f64;

    let mut body = String::from("<text x=\"20\" y=\"30\" font-size=\"16\" font-weight=\"bold\">");
    body += &format!("{TITLE}</text>\n");
    body += &text(axis.x(1.0) - 8.0, TOP - 8.0, "end", PALE, "← slower");
    body += &text(axis.x(1.0) + 8.0, TOP - 8.0, "start", PALE, "faster →");
    body += &axis.grid(bottom);
    for (nth, placement) in placements.iter().enumerate().filter(|(_, name)| !name.is_empty()) {
        let x = 20.0 + 95.0 * nth as f64;
        body += &rectangle(x, 44.0, BAR, colour(placement));
        body += &text(x + 18.0, 55.0, "start", INK, &format!("{placement} cores"));
    }

    for (nth, comparison) in comparisons.iter().enumerate() {
        let peer = comparison.peer.as_deref().unwrap_or_default();
        let middle = TOP + ROW * (nth as f64 + 0.5);
        body += &text(20.0, middle - 2.0, "start", INK, &comparison.what);
        body += &text(20.0, middle + 12.0, "start", PALE, &format!("beside {peer}"));
        for (nth, placement) in placements.iter().enumerate() {
            let top = middle + (BAR + 1.0) * (nth as f64 - placements.len() as f64 / 2.0);
            if let Some(figure) = table::figure(comparison, placement) {
                body += &axis.bar(figure, top, colour(placement));
            }
        }
    }

    let machine = table::machine(&engine.head);
    let method = format!("Messages of 8 bytes. Medians with 95 % intervals. {machine}.");
    body += &text(20.0, bottom + 42.0, "start", PALE, &method);
    card(TITLE, bottom + 58.0, &body)
}

/// Blue and orange, which readers with colour blindness can tell apart.
fn colour(placement: &str) -> &'static str {
    if placement == "far" { "#f0a24a" } else { "#4a90d9" }
}

pub(crate) fn card(title: &str, height: f64, body: &str) -> String {
    format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" width=\"{WIDTH}\" height=\"{height}\" \
         viewBox=\"0 0 {WIDTH} {height}\" font-family=\"sans-serif\" font-size=\"12\" fill=\"{INK}\">\n\
         <title>{title}</title>\n\
         <rect width=\"{WIDTH}\" height=\"{height}\" rx=\"8\" fill=\"#f6f8fa\"/>\n{body}</svg>\n"
    )
}

fn rectangle(x: f64, y: f64, width: f64, colour: &str) -> String {
    format!(
        "<rect x=\"{x:.1}\" y=\"{y}\" width=\"{width:.1}\" height=\"{BAR}\" fill=\"{colour}\"/>\n"
    )
}

pub(crate) fn text(x: f64, y: f64, anchor: &str, colour: &str, text: &str) -> String {
    format!(
        "<text x=\"{x:.1}\" y=\"{y}\" text-anchor=\"{anchor}\" fill=\"{colour}\">{}</text>\n",
        escape(text)
    )
}
