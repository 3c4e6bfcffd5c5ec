//! No mix of serde's attributes at the two ends makes a variant or a field arrive as another one.

use mainspring::node::dry_run;

use super::support::{DryRun, Ends, messages};

/// Calls a macro with each ordered pair of the types.
macro_rules! each_pair {
    ($check:ident: $($from:ident)*) => { each_pair!(@rows $check [$($from)*] $($from)*) };
    (@rows $check:ident $all:tt $($from:ident)*) => { $(each_pair!(@row $check $from $all);)* };
    (@row $check:ident $from:ident [$($to:ident)*]) => { $($check!($from, $to);)* };
}

#[test]
#[expect(dead_code, reason = "the skipped variants only shift the others")]
fn a_variant_arrives_as_itself_between_any_two_versions() {
    messages! {
        enum Plain { Ask(u32), Bid(u32), Buy(u32), Sell(u32) }
        enum Alias { #[serde(alias = "Bid")] Ask(u32), Buy(u32), Sell(u32) }
        enum Skip { Ask(u32), #[serde(skip)] Local, Buy(u32), Sell(u32) }
        enum Both { #[serde(alias = "Bid")] Ask(u32), #[serde(skip)] Local, Buy(u32), Sell(u32) }
        enum Renamed { #[serde(rename = "Ask")] Offer(u32), #[serde(alias = "Bid")] Buy(u32), Sell(u32) }
        enum Open {
            #[serde(alias = "Bid")] Ask(u32), #[serde(skip_deserializing)] Local, Buy(u32), Sell(u32),
            #[serde(other)] Other,
        }
        enum Unsent { #[serde(skip_serializing)] Ask(u32), #[serde(skip)] Local, Sell(u32), Buy(u32) }
        enum Sorted { #[serde(skip)] Local, #[serde(alias = "Ask", alias = "Bid")] Buy(u32), Sell(u32) }
    }
    macro_rules! check {
        ($from:ident, $to:ident) => {
            let read = [$from::Buy(1), $from::Sell(2)].map(|sent| dry_run(&sent));
            assert_eq!(read, [Ok($to::Buy(1)), Ok($to::Sell(2))], stringify!($from to $to));
        };
    }
    each_pair!(check: Plain Alias Skip Both Renamed Open Unsent Sorted);
    DryRun.refuses::<Open>(Open::Local, "another value");
}

#[test]
fn a_field_arrives_as_itself_between_any_two_versions() {
    messages! {
        struct Plain { ask: u8, #[serde(default)] bid: u8, sum: u8 }
        struct Skip { ask: u8, #[serde(skip)] bid: u8, sum: u8 }
        struct Unread { ask: u8, #[serde(skip_deserializing)] bid: u8, sum: u8 }
        struct Sparse { ask: u8, #[serde(default, skip_serializing_if = "is_zero")] bid: u8, sum: u8 }
        struct Renamed { #[serde(alias = "offer")] ask: u8, #[serde(default, rename = "x")] bid: u8, sum: u8 }
        struct Unsent { ask: u8, #[serde(default, skip_serializing)] bid: u8, sum: u8 }
        struct Mixed {
            #[serde(alias = "all")] sum: u8, #[serde(default, skip_serializing_if = "is_zero")] bid: u8, ask: u8,
        }
    }
    macro_rules! check {
        ($from:ident, $to:ident) => {
            let read = dry_run(&$from { ask: 1, bid: 0, sum: 3 });
            assert_eq!(read, Ok($to { ask: 1, bid: 0, sum: 3 }), stringify!($from to $to));

            let is_written = !matches!(stringify!($from), "Skip" | "Unsent");
            let is_read = !matches!(stringify!($to), "Skip" | "Unread");
            let has_one_name = (stringify!($from) == "Renamed") == (stringify!($to) == "Renamed");
            let bid = if is_written && is_read && has_one_name { 2 } else { 0 };
            let read = dry_run(&$from { ask: 1, bid: 2, sum: 3 });
            assert_eq!(read, Ok($to { ask: 1, bid, sum: 3 }), stringify!($from to $to));
        };
    }
    each_pair!(check: Plain Skip Unread Sparse Renamed Unsent Mixed);
}

#[test]
fn an_alias_is_not_taken_for_a_field_of_its_own() {
    messages! {
        struct Early { #[serde(alias = "b")] a: u8, c: u8 }
        struct Three { a: u8, b: u8, c: u8 }
    }
    // Both types list the same names.
    DryRun.refuses::<Early>(Three { a: 1, b: 2, c: 3 }, "duplicate field");
}

#[test]
fn a_skipped_field_whose_default_is_another_value_is_refused() {
    messages! {
        struct Job {
            #[serde(default = "three", skip_serializing_if = "is_zero")] retries: u8,
            #[serde(default, skip_serializing_if = "is_zero")] delay: u8,
            #[serde(skip_deserializing)] local: u8,
        }
    }
    fn three() -> u8 {
        3
    }
    DryRun.refuses::<Job>(Job { retries: 0, delay: 0, local: 0 }, "another value");
    DryRun.converts(Job { retries: 1, delay: 0, local: 7 }, Job { retries: 1, delay: 0, local: 0 });
}

#[test]
fn a_skipped_field_is_refused_also_if_its_default_skips_a_field() {
    messages! {
        struct Job { #[serde(default = "retry", skip_serializing_if = "is_zero")] retry: Option<Retry> }
        struct Retry { #[serde(default, skip_serializing_if = "is_zero")] delay: u8 }
    }
    fn retry() -> Option<Retry> {
        Some(Retry { delay: 0 })
    }
    DryRun.refuses::<Job>(Job { retry: None }, "another value");
    DryRun.keeps([Job { retry: retry() }]);
}

#[test]
fn only_an_unknown_variant_without_data_arrives_as_other() {
    messages! {
        enum New { Hold, Limit(u32), Buy }
        enum Old { Buy, #[serde(other)] Other }
    }
    DryRun.converts(New::Buy, Old::Buy);
    DryRun.converts(New::Hold, Old::Other);
    DryRun.refuses::<Old>(New::Limit(1), "expected unit");
    DryRun.refuses::<New>(Old::Other, "unknown variant");
}

fn is_zero<N: Default + PartialEq>(number: &N) -> bool {
    *number == N::default()
}
