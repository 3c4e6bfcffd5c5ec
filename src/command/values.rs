//! The values of options: numbers, sizes, times and addresses. Each kind has one form in all commands.
//!
//! A refusal says what to give instead.

use std::fmt::Display;
use std::ops::{Bound, RangeBounds};
use std::str::FromStr;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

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

/// Parses bytes: `4096`, `512K` or `16MiB`. Each unit is a power of two, however it is spelled.
pub(super) fn size<T: TryFrom<u64>>(text: &str) -> Result<T, &'static str> {
    const FORM: &str = "give a size in whole bytes, KiB, MiB or GiB, such as 4096, 512K or 16MiB";
    let number = text.trim_end_matches(char::is_alphabetic);
    let shift = match text[number.len()..].to_ascii_lowercase().as_str() {
        "" | "b" => 0,
        "k" | "kb" | "kib" => 10,
        "m" | "mb" | "mib" => 20,
        "g" | "gb" | "gib" => 30,
        _ => return Err(FORM),
    };
    let bytes = number.parse::<u128>().map_err(|_| FORM)?.saturating_mul(1 << shift);
    let bytes = u64::try_from(bytes).ok().and_then(|bytes| T::try_from(bytes).ok());
    bytes.ok_or("give a smaller size")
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
        return Err("give a time with m for minutes, or with months: M can mean both");
    }
    let parsed = match text.trim().parse() {
        Ok(seconds) => Duration::try_from_secs_f64(seconds).ok(),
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

/// Parses a point in time: RFC 3339, or a time that is counted back from `now`. A point without a zone is in UTC.
pub(super) fn point_in_time(text: &str, now: SystemTime) -> Result<SystemTime, &'static str> {
    const FORM: &str = "give a time such as 2026-12-31T09:15:00Z, \"2026-12-31 10:15+01:00\" or 2026-12-31, \
                        or a duration such as 15m, 2h or 7d";
    // A bare number could be meant as a year, or as seconds since 1970.
    let ago = duration(text).ok().filter(|_| text.ends_with(char::is_alphabetic));
    match ago {
        Some(ago) => Ok(now.checked_sub(ago).unwrap_or(UNIX_EPOCH)),
        None => date_and_time(&text.to_ascii_uppercase()).ok_or(FORM),
    }
}

/// Parses RFC 3339 with a `T` or a space. The seconds may be left out, or the whole time of the day.
fn date_and_time(text: &str) -> Option<SystemTime> {
    let (date, rest) = text.split_once(['T', ' ']).unwrap_or((text, "00:00"));
    let (clock, zone) = rest.split_at(rest.find(['Z', '+', '-']).unwrap_or(rest.len()));
    let clock = clock.trim_end();
    let seconds = if clock.len() == "00:00".len() { ":00" } else { "" };
    let utc = humantime::parse_rfc3339(&format!("{date}T{clock}{seconds}Z")).ok()?;
    if matches!(zone, "" | "Z") {
        return Some(utc);
    }

    let (sign, offset) = zone.split_at(1);
    let offset = humantime::parse_rfc3339(&format!("1970-01-01T{offset}:00Z")).ok()?;
    let offset = offset.duration_since(UNIX_EPOCH).ok()?;
    match sign {
        "+" => utc.checked_sub(offset),
        "-" => utc.checked_add(offset),
        _ => None,
    }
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

    use super::{number, point_in_time, size, size_within, time, time_or_none};

    #[test]
    fn each_unit_of_a_size_is_a_power_of_two() {
        let texts = ["0", "+7", "7b", "2K", "2kb", "1MiB", "3G"];
        assert_eq!(texts.map(size), [0, 7, 7, 2048, 2048, 1 << 20, 3_u64 << 30].map(Ok));
        assert_eq!(size::<u32>("4G"), Err("give a smaller size"));
        assert_eq!(size::<u64>("17179869184G"), Err("give a smaller size"));
        let refusal = size_within(1000, 1 << 30)("2G").unwrap_err();
        assert_eq!(refusal, "give a size from 1000 to 1GiB");
    }

    #[test]
    fn a_time_without_a_unit_is_in_seconds() {
        let texts = ["5", ".5s", "250ms", "2m", "2min", "1H", "1e-3", "1h30m", "1h 30m", "1d", "1.5h"];
        let times = [5000, 500, 250, 120_000, 120_000, 3_600_000, 1, 5_400_000, 5_400_000, 86_400_000, 5_400_000].map(Duration::from_millis);
        assert_eq!(texts.map(time), times.map(Ok));
        assert_eq!(texts.map(|text| time_or_none(text).unwrap().0), times.map(Some));
        assert!(time("15M").unwrap_err().contains("M can mean both"));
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
            ("15m", 9 * day - 900_000),
            ("0.5s", 9 * day - 500),
            ("0s", 9 * day),
            ("7d", 2 * day),
            ("1h30m", 9 * day - 5_400_000),
        ] {
            let expected = UNIX_EPOCH + Duration::from_millis(millis);
            assert_eq!(point_in_time(text, now), Ok(expected), "{text}");
        }
        let dates =
            ["1970-02-30", "1970-01-02T25:00", "1970-01-02T01:00+1", "1970-01-02T01:00Z01:00"];
        for text in ["", "15", "-5m", "10:31", "inf", "é", "1970-01-02Té"].into_iter().chain(dates)
        {
            assert!(point_in_time(text, now).is_err(), "{text}");
        }
    }

    #[test]
    fn a_refused_number_learns_its_range() {
        let refusals = ["0", "256", "x"].map(|text| number::<u8>(1..)(text).unwrap_err());
        let range = "give a whole number, 1 or more";
        assert_eq!(refusals, [range, "give a smaller number", range]);
        assert_eq!(number::<u8>(1..=9)("256").unwrap_err(), "give a whole number from 1 to 9");
    }
}
