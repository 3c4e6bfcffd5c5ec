//! The values of options: numbers, sizes, times and addresses. Each kind has one form in all commands.
//!
//! A refusal says what to give instead.

use std::fmt::Display;
use std::ops::{Bound, RangeBounds};
use std::str::FromStr;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use jiff::Timestamp;
use jiff::fmt::temporal::Pieces;
use jiff::tz::{Offset, TimeZone};

/// The names that options give to the values which a sign can only make wrong, or which may have one.
pub(super) const QUANTITIES: [&str; 4] = ["N", "PORT", "SIZE", "TIME"];

const TIME_FORM: &str = "give a time, in seconds or with units, such as 5, 0.5s, 200ms or 1h30m";

/// The units of sizes, each with its power of two.
const SIZE_UNITS: [(&str, u32); 3] = [("GiB", 30), ("MiB", 20), ("KiB", 10)];

/// Returns the parser of a whole number in a range.
pub(super) fn number<T: FromStr + PartialOrd + Display>(
    range: impl RangeBounds<T> + Clone,
) -> impl Fn(&str) -> Result<T, String> + Clone {
    move |text| {
        text.parse().ok().filter(|number| range.contains(number)).ok_or_else(|| {
            let is_digits = !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
            match (range.start_bound(), range.end_bound()) {
                (Bound::Included(min), Bound::Included(max)) => {
                    format!("give a whole number from {min} to {max}")
                }
                _ if is_digits && text.parse::<T>().is_err() => "give a smaller number".to_owned(),
                (Bound::Included(min), _) => format!("give a whole number, {min} or more"),
                _ => "give a whole number".to_owned(),
            }
        })
    }
}

/// Parses bytes: `4096`, `512K`, `1.5G` or `16MiB`. Each unit is a power of two, however it is spelled.
pub(super) fn size<T: TryFrom<u64>>(text: &str) -> Result<T, &'static str> {
    match parse_size::Config::new().with_binary().parse_size(text) {
        // `1.000` can mean a thousand.
        Ok(_) if text.contains('.') && !text.contains(['k', 'K', 'm', 'M', 'g', 'G', 't', 'T']) => {
            Err("give a size in whole bytes")
        }
        Ok(bytes) => T::try_from(bytes).or(Err("give a smaller size")),
        Err(parse_size::Error::PosOverflow) => Err("give a smaller size"),
        Err(_) => Err("give a size in bytes, KiB, MiB or GiB, such as 4096, 512K or 16MiB"),
    }
}

/// Returns the parser of a size from `min` to `max` bytes.
pub(super) fn size_within(min: u64, max: u64) -> impl Fn(&str) -> Result<u64, String> + Clone {
    move |text| match size(text)? {
        bytes if (min..=max).contains(&bytes) => Ok(bytes),
        _ => Err(format!("give a size from {} to {}", size_text(min), size_text(max))),
    }
}

/// Writes a size in the largest unit that divides it.
fn size_text(bytes: u64) -> String {
    let unit = SIZE_UNITS.iter().find(|(_, shift)| bytes > 0 && bytes.trailing_zeros() >= *shift);
    unit.map_or_else(|| bytes.to_string(), |(unit, shift)| format!("{}{unit}", bytes >> shift))
}

/// Parses `5` as seconds, or a time with units such as `0.5s`, `200ms`, `1h30m` or `1d`.
fn duration(text: &str) -> Result<Duration, &'static str> {
    if text.split(|c: char| !c.is_alphabetic()).any(|unit| unit == "M") {
        return Err("give a time such as 15m or 15months: M can mean minutes or months");
    }
    // humantime would join digits across a space, and panics near the limit of a duration.
    let is_plain = |number: &str| number.trim().len() <= 12 && !number.trim().contains(' ');
    let parsed = match text.trim().parse() {
        Ok(seconds) => Duration::try_from_secs_f64(seconds).ok(),
        Err(_) if !text.split(char::is_alphabetic).all(is_plain) => None,
        Err(_) if text.starts_with('.') => humantime::parse_duration(&format!("0{text}")).ok(),
        Err(_) => humantime::parse_duration(&text.to_lowercase()).ok(),
    };
    parsed.ok_or(TIME_FORM)
}

/// Parses a time above 0.
pub(super) fn time(text: &str) -> Result<Duration, &'static str> {
    Some(duration(text)?).filter(|time| !time.is_zero()).ok_or("give a time above 0")
}

/// Returns the parser of a time from `min` to `max`.
pub(super) fn time_within(
    min: Duration,
    max: Duration,
) -> impl Fn(&str) -> Result<Duration, String> + Clone {
    move |text| match duration(text)? {
        time if (min..=max).contains(&time) => Ok(time),
        _ => Err(format!("give a time from {min:?} to {max:?}, such as 5, 1500ms or 2m")),
    }
}

/// A time that may be 0. A negative one is none, as in nanocat.
#[derive(Clone, Copy, Debug)]
pub(super) struct TimeOrNone(pub(super) Option<Duration>);

pub(super) fn time_or_none(text: &str) -> Result<TimeOrNone, &'static str> {
    match text.strip_prefix('-') {
        Some("inf") => Ok(TimeOrNone(None)),
        Some(rest) => Ok(TimeOrNone(Some(duration(rest)?).filter(Duration::is_zero))),
        None => match duration(text)? {
            time if time.as_secs() <= 1_000_000_000 => Ok(TimeOrNone(Some(time))),
            _ => Err("give a time of 30 years at most, or -1"),
        },
    }
}

/// Parses a point in time: a date with a time of day and a zone, or a duration that is counted back from `now`.
///
/// A time without a zone could be meant in UTC or in the `local` zone, so these two have to agree.
pub(super) fn point_in_time(
    text: &str,
    now: SystemTime,
    local: &TimeZone,
) -> Result<SystemTime, &'static str> {
    const FORM: &str = "give a time such as 2026-12-31T09:15:00Z or \"2026-12-31 10:15 +0100\", or a \
                        duration with its unit, such as 15m or 7d; the day has to exist, and a zone is Z, UTC \
                        or an offset";
    let text = text.trim();
    // A bare number could be meant as a year, as a date, or as seconds since 1970.
    if text.parse::<f64>().is_ok() || text.starts_with('-') {
        return Err(FORM);
    }
    if !text.contains(['-', ':']) {
        let ago = duration(text).map_err(|why| if why == TIME_FORM { FORM } else { why })?;
        return Ok(now.checked_sub(ago).unwrap_or(UNIX_EPOCH));
    }

    let text = in_iso_form(text);
    let pieces =
        Pieces::parse(&text).ok().filter(|it| it.time_zone_annotation().is_none()).ok_or(FORM)?;
    let civil = pieces.date().to_datetime(pieces.time().unwrap_or_default());
    let offset = pieces.to_numeric_offset();
    // Only the last days of the year 9999 have no timestamp.
    let instant = offset.unwrap_or(Offset::UTC).to_timestamp(civil).unwrap_or(Timestamp::MAX);
    if offset.is_none() && local.to_timestamp(civil).is_ok_and(|it| it != instant) {
        return Err(
            "give a time with its zone, since the local one is not UTC: add Z, or an offset such as +0100",
        );
    }
    instant.try_into().or(Err(FORM))
}

/// Rewrites what people type and paste as ISO 8601: spaces, an hour of one digit, the name UTC, a zone behind a date.
fn in_iso_form(text: &str) -> String {
    let text = text.to_ascii_uppercase().replace("UTC", "Z").replace("GMT", "Z");
    let (date, rest) = text.split_at(text.find(['T', ' ', 'Z', '+']).unwrap_or(text.len()));
    let is_zone_name =
        |it: &str| it.chars().all(char::is_alphabetic) && !["AM", "PM"].contains(&it);
    // Behind an offset, the name of the zone adds nothing.
    let rest = match rest.trim_start_matches(['T', ' ']) {
        rest if rest.contains(['+', '-']) => {
            rest.rsplit_once(' ').filter(|(_, name)| is_zone_name(name)).map_or(rest, |it| it.0)
        }
        rest => rest,
    };
    let rest = rest.replace(" +", "+").replace(" -", "-").replace(" Z", "Z");
    let padding = match rest.find(|c: char| !c.is_ascii_digit()).unwrap_or(rest.len()) {
        0 => "00:00",
        1 => "0",
        _ => "",
    };
    format!("{date}T{padding}{rest}")
}

/// Checks that an address is a host and a port. The node looks the host up.
pub(super) fn address(text: &str) -> Result<String, &'static str> {
    match text.rsplit_once(':') {
        Some((host, port)) if !host.is_empty() && port.parse::<u16>().is_ok() => {
            Ok(text.to_owned())
        }
        _ => Err("give a host and a port up to 65535, such as 10.0.0.2:7001 or [::1]:7001"),
    }
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, UNIX_EPOCH};

    use jiff::tz::{TimeZone, offset};

    use super::{number, point_in_time, size, size_within, time, time_or_none};

    #[test]
    fn each_unit_of_a_size_is_a_power_of_two() {
        let texts = ["0", "1.5K", "7b", "2K", "2kb", "1MiB", "3G"];
        assert_eq!(texts.map(size), [0, 1536, 7, 2048, 2048, 1 << 20, 3_u64 << 30].map(Ok));
        assert_eq!(size::<u32>("4G"), Err("give a smaller size"));
        assert_eq!(size::<u64>("17179869184G"), Err("give a smaller size"));
        assert_eq!(size::<u64>("1.000"), Err("give a size in whole bytes"));
        let refusal = size_within(1000, 1 << 30)("2G").unwrap_err();
        assert_eq!(refusal, "give a size from 1000 to 1GiB");
    }

    #[test]
    fn a_time_without_a_unit_is_in_seconds() {
        let texts =
            ["5", ".5s", "250ms", "2m", "2min", "1H", "1e-3", "1h30m", "1h 30m", "1d", "1.5h"];
        let times = [
            5000, 500, 250, 120_000, 120_000, 3_600_000, 1, 5_400_000, 5_400_000, 86_400_000,
            5_400_000,
        ]
        .map(Duration::from_millis);
        assert_eq!(texts.map(time), times.map(Ok));
        assert_eq!(texts.map(|text| time_or_none(text).unwrap().0), times.map(Some));
        assert!(time("15M").unwrap_err().contains("M can mean minutes"));
        assert!(time("1 5m").is_err() && time("18446744073709551615s 1000ms").is_err());
    }

    #[test]
    fn only_a_time_that_may_be_none_may_be_zero_or_negative() {
        for (text, expected) in [("0", Some(Duration::ZERO)), ("-1", None), ("-inf", None)] {
            assert_eq!(time_or_none(text).unwrap().0, expected);
            assert!(time(text).is_err());
        }
    }

    #[test]
    fn a_point_in_time_has_a_zone_is_in_utc_or_lies_back_from_now() {
        let day = 86_400_000;
        let now = UNIX_EPOCH + Duration::from_millis(9 * day);
        for (text, millis) in [
            ("1970-01-02T00:00:01.5Z", day + 1500),
            ("1970-01-02t00:00:01z", day + 1000),
            ("1970-01-02 00:00:01", day + 1000),
            ("1970-01-02 00:01", day + 60_000),
            ("1970-01-02", day),
            ("1970-01-02T05:30:00+05:30", day),
            ("1970-01-01 23:00 -01:00", day),
            ("1970-01-02 1:00 +0100", day),
            ("1970-01-02 01:00:00+01", day),
            ("1970-01-02 0:00 UTC", day),
            ("1970-01-02 00:00:00 +0000 UTC", day),
            ("1970-01-02T00:00:01,5+00:00", day + 1500),
            (" 1970-01-02Z ", day),
            ("1970-01-02 01:00:00 +0100 CET", day),
            ("1970-01-02T00:00:00+00:00 UTC", day),
            ("1970-01-02+00:00", day),
            ("15m", 9 * day - 900_000),
            ("0.5s", 9 * day - 500),
            ("0s", 9 * day),
            ("7d", 2 * day),
            ("1h30m", 9 * day - 5_400_000),
        ] {
            let expected = UNIX_EPOCH + Duration::from_millis(millis);
            assert_eq!(point_in_time(text, now, &TimeZone::UTC), Ok(expected), "{text}");
        }
        let dates =
            ["1970-02-30", "1970-01-02T25:00", "1970-01-02T01:00+1", "1970-01-02T01:00Z01:00"];
        for text in [
            "",
            "15",
            "-5m",
            "10:31",
            "inf",
            "15M",
            "1970-01-02 1 1:30",
            "1970-01-02 01:00:00.5 0100",
            "19700102",
            "1970-01-02 01:00 CET",
            "1970-01-02 01:00 UTC+1",
            "é",
            "1970-01-02Té",
        ]
        .into_iter()
        .chain(dates)
        {
            assert!(point_in_time(text, now, &TimeZone::UTC).is_err(), "{text}");
        }
    }

    #[test]
    fn a_time_needs_its_zone_where_the_local_one_is_not_utc() {
        let in_tokyo = |text| point_in_time(text, UNIX_EPOCH, &TimeZone::fixed(offset(9)));
        for text in ["1970-01-01 09:00", "1970-01-01"] {
            assert!(in_tokyo(text).unwrap_err().contains("add Z"));
        }
        assert_eq!(in_tokyo("1970-01-01 09:00 +0900"), Ok(UNIX_EPOCH));
    }

    #[test]
    fn a_refused_number_learns_its_range() {
        let refusals = ["0", "256", "x"].map(|text| number::<u8>(1..)(text).unwrap_err());
        let range = "give a whole number, 1 or more";
        assert_eq!(refusals, [range, "give a smaller number", range]);
        assert_eq!(number::<u8>(1..=9)("256").unwrap_err(), "give a whole number from 1 to 9");
    }
}
