//! The latency of each contender against the offered rate, as a table and as a plot.
//!
//! Both show the medians of the rounds, in the placement that had the most.

use std::collections::BTreeMap;

use crate::figure::Figure;
use crate::placement::Placement;
use crate::plot::{GRID, INK, PALE, card, text};
use crate::record::Record;
use crate::table::{self, ABSENT};
use crate::text::{digits, page_table};

/// The offered rates, in million messages a second.
pub const RATES: [f64; 4] = [0.1, 1.0, 5.0, 20.0];

/// The quantiles of the latency.
pub const QUANTILES: [&str; 2] = ["p50", "p99"];

/// Mainspring's colour first. Readers with colour blindness can tell them apart.
const COLOURS: [&str; 5] = ["#d55e00", "#0072b2", "#009e73", "#cc79a7", "#59636e"];

/// The left edges of the two panels, their size, and their top.
const LEFTS: [f64; 2] = [70.0, 440.0];
const PANEL: (f64, f64) = (290.0, 220.0);
const TOP: f64 = 90.0;

/// The name of a measure in the record.
pub fn latency_measure(quantile: &str, rate: f64) -> String {
    format!("{quantile} at {rate} M/s")
}

/// The nanoseconds of one contender, by quantile and rate.
struct Curves<'a> {
    name: &'a str,
    ns: [[Option<f64>; RATES.len()]; QUANTILES.len()],
}

fn most_frequent_placement(record: &Record) -> Option<Placement> {
    let mut rounds = BTreeMap::<_, usize>::new();
    for figure in record.comparisons.iter().flat_map(|it| &it.figures) {
        *rounds.entry(figure.placement).or_default() += figure.rounds;
    }
    rounds.into_iter().max_by_key(|&(_, rounds)| rounds).map(|(placement, _)| placement)
}

/// Mainspring's curves, from its rounds beside the first peer, and then those of the peers.
fn curves(record: &Record) -> Vec<Curves<'_>> {
    let placement = most_frequent_placement(record);
    let of = |name, peer: &str, side: fn(&Figure) -> f64| {
        let point = |what: String| {
            let mut all = record.comparisons.iter();
            let found = all.find(|it| it.what == what && it.peer.as_deref() == Some(peer))?;
            found.figures.iter().find(|it| Some(it.placement) == placement).map(side)
        };
        let curve = |quantile| RATES.map(|rate| point(latency_measure(quantile, rate)));
        Curves { name, ns: QUANTILES.map(curve) }
    };
    let first = record.comparisons.first().map(|it| &it.what);
    let rows = record.comparisons.iter().filter(|it| Some(&it.what) == first);
    let peers: Vec<_> = rows.filter_map(|it| it.peer.as_deref()).collect();
    let ours = peers.first().map(|peer| of("mainspring", peer, |it| it.ours.median));
    ours.into_iter().chain(peers.iter().map(|peer| of(peer, peer, |it| it.theirs.median))).collect()
}

/// The method and the table of the manual.
pub(crate) fn block(record: &Record) -> String {
    let cores = most_frequent_placement(record).map_or("", Placement::name);
    let mut header = vec![table::title("ns", cores), "contender".into()];
    header.extend(RATES.map(|rate| format!("{rate} M/s")));
    let (curves, mut rows) = (curves(record), Vec::new());
    for (nth, quantile) in QUANTILES.into_iter().enumerate() {
        for (row, Curves { name, ns }) in curves.iter().enumerate() {
            let labels = [if row == 0 { quantile } else { "" }, name].map(String::from);
            let cells = ns[nth].map(|ns| ns.map_or_else(|| ABSENT.into(), digits));
            rows.push(labels.into_iter().chain(cells).collect());
        }
    }
    format!("{}\n\n{}", table::method(&record.head), page_table(&header, &rows))
}

/// Two panels with logarithmic axes: the median latency, and the 99th percentile.
pub(crate) fn svg(record: Option<&Record>) -> String {
    const TITLE: &str = "Latency at equal offered rates: lower is better";

    let Some(record) = record else {
        let hint = "perf/figures latency measures and draws this plot.";
        return card(TITLE, 48.0, &text(20.0, 29.0, "start", INK, hint));
    };
    let curves = curves(record);
    let mut body =
        format!("<text x=\"20\" y=\"30\" font-size=\"16\" font-weight=\"bold\">{TITLE}</text>\n");
    for (nth, (curves, colour)) in curves.iter().zip(COLOURS).enumerate() {
        let x = 20.0 + 145.0 * nth as f64;
        body += &format!("<path d=\"M{x} 50h16\" stroke=\"{colour}\" stroke-width=\"3\"/>\n");
        body += &text(x + 21.0, 54.0, "start", INK, curves.name);
    }
    body.extend((0..QUANTILES.len()).map(|nth| panel(nth, &curves)));
    let method =
        format!("Messages of 8 bytes. Medians of the rounds. {}.", table::machine(&record.head));
    body += &text(20.0, TOP + PANEL.1 + 60.0, "start", PALE, &method);
    card(TITLE, TOP + PANEL.1 + 76.0, &body)
}

fn panel(nth: usize, curves: &[Curves<'_>]) -> String {
    let (left, (width, height), bottom) = (LEFTS[nth], PANEL, TOP + PANEL.1);
    let powers = || curves.iter().flat_map(|it| it.ns[nth]).flatten().map(|ns| ns.max(1.0).log10());
    let lowest = powers().reduce(f64::min).unwrap_or(0.0).floor();
    let highest = powers().fold(lowest + 1.0, f64::max).ceil();
    let (first, last) = (RATES[0], RATES[RATES.len() - 1]);
    let x = |rate: f64| left + width * (rate / first).log(last / first);
    let y = |ns: f64| bottom - height * (ns.max(1.0).log10() - lowest) / (highest - lowest);

    let mut body = text(left, TOP - 10.0, "start", INK, QUANTILES[nth]);
    for power in lowest as i32..=highest as i32 {
        let (y, unit) = (y(10.0_f64.powi(power)), ["ns", "µs", "ms", "s"][power as usize / 3]);
        body += &format!("<path d=\"M{left} {y:.1}h{width}\" stroke=\"{GRID}\"/>\n");
        let label = format!("{} {unit}", 10_u32.pow(power as u32 % 3));
        body += &text(left - 8.0, y.round() + 4.0, "end", PALE, &label);
    }
    body.extend(RATES.map(|rate| text(x(rate), bottom + 16.0, "middle", PALE, &rate.to_string())));
    body += &text(left + width / 2.0, bottom + 34.0, "middle", PALE, "million messages a second");
    // Mainspring's line is drawn last.
    for (curves, colour) in curves.iter().zip(COLOURS).rev() {
        let point = |(rate, ns): (f64, Option<f64>)| Some(format!("{:.1},{:.1}", x(rate), y(ns?)));
        let points: Vec<_> = RATES.into_iter().zip(curves.ns[nth]).filter_map(point).collect();
        body += &format!(
            "<polyline points=\"{}\" fill=\"none\" stroke=\"{colour}\" stroke-width=\"2\"/>\n",
            points.join(" ")
        );
    }
    body
}
