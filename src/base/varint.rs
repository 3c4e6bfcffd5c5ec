//! Numbers on the wire (LEB128): seven bits a byte, the lowest first. The high bit says that another byte follows.

/// The longest number, in bytes. Its last byte has one bit.
const LEN_MAX: usize = 10;
/// The high bit of each byte of a word.
const HIGH_BITS: u64 = 0x8080_8080_8080_8080;

/// The bytes are no number of 64 bits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Overflow;

/// Appends a number.
#[cfg_attr(not(debug_assertions), inline(always))]
pub(crate) fn put(out: &mut Vec<u8>, value: u64) {
    if value < 0x80 {
        return out.push(value as u8);
    }

    // Most numbers have few bytes, and need half the steps.
    if value < 1 << 28 {
        let len = 2 + usize::from(value >= 1 << 14) + usize::from(value >= 1 << 21);
        let end = out.len() + len;
        let bytes = spread(value) | HIGH_BITS >> (8 * (9 - len));
        out.extend_from_slice(&(bytes as u32).to_le_bytes());
        return out.truncate(end);
    }

    // Two words and a truncation cost a third of a loop over the bytes.
    let len = value.ilog2() as usize / 7 + 1;
    let end = out.len() + len;
    let low = spread(value) | HIGH_BITS >> (8 * 9_usize.saturating_sub(len));
    // The 64th bit says that a tenth byte follows, and that byte is 1.
    let high = value >> 56 | 0x100;
    out.extend_from_slice(&(u128::from(high) << 64 | u128::from(low)).to_le_bytes());
    out.truncate(end);
}

/// Moves the lowest 56 bits into the low seven bits of eight bytes: as two halves, four quarters, and eight eighths.
#[inline]
fn spread(value: u64) -> u64 {
    let halves = (value & 0x0000_0000_0fff_ffff) | (value & 0x00ff_ffff_f000_0000) << 4;
    let quarters = (halves & 0x0000_3fff_0000_3fff) | (halves & 0x0fff_c000_0fff_c000) << 2;
    (quarters & 0x007f_007f_007f_007f) | (quarters & 0x3f80_3f80_3f80_3f80) << 1
}

/// Joins the low seven bits of eight bytes, which reverses [`spread`].
#[inline]
fn gather(word: u64) -> u64 {
    let quarters = (word & 0x007f_007f_007f_007f) | (word & 0x7f00_7f00_7f00_7f00) >> 1;
    let halves = (quarters & 0x0000_3fff_0000_3fff) | (quarters & 0x3fff_0000_3fff_0000) >> 2;
    (halves & 0x0000_0000_0fff_ffff) | (halves & 0x0fff_ffff_0000_0000) >> 4
}

/// Takes a number from the beginning of `bytes`. Takes nothing if the number is not there as a whole.
#[cfg_attr(not(debug_assertions), inline(always))]
pub(crate) fn take(bytes: &mut &[u8]) -> Result<Option<u64>, Overflow> {
    if let [byte @ ..0x80, rest @ ..] = *bytes {
        *bytes = rest;
        return Ok(Some(u64::from(*byte)));
    }

    let (mut value, mut index) = (0, 0);
    if let Some(word) = bytes.first_chunk().copied().map(u64::from_le_bytes) {
        let ends = !word & HIGH_BITS;
        if ends != 0 {
            *bytes = &bytes[ends.trailing_zeros() as usize / 8 + 1..];
            return Ok(Some(gather(word & (ends ^ (ends - 1)))));
        }
        (value, index) = (gather(word), size_of::<u64>());
    }

    while let Some(&byte) = bytes.get(index) {
        if index == LEN_MAX - 1 && byte > 1 {
            return Err(Overflow);
        }
        value |= u64::from(byte & 0x7f) << (7 * index);
        if byte < 0x80 {
            *bytes = &bytes[index + 1..];
            return Ok(Some(value));
        }
        index += 1;
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use super::{Overflow, put, take};

    /// Released versions write these bytes.
    const NUMBERS: [(u64, &[u8]); 12] = [
        (0, &[0]),
        (127, &[0x7f]),
        (128, &[0x80, 1]),
        (300, &[0xac, 2]),
        ((1 << 14) - 1, &[0xff, 0x7f]),
        (1 << 14, &[0x80, 0x80, 1]),
        ((1 << 21) - 1, &[0xff, 0xff, 0x7f]),
        (1 << 21, &[0x80, 0x80, 0x80, 1]),
        ((1 << 28) - 1, &[0xff, 0xff, 0xff, 0x7f]),
        (1 << 28, &[0x80, 0x80, 0x80, 0x80, 1]),
        (1 << 32, &[0x80, 0x80, 0x80, 0x80, 0x10]),
        (u64::MAX, &[0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 1]),
    ];

    #[test]
    fn numbers_keep_their_bytes() {
        for (number, bytes) in NUMBERS {
            let mut written = Vec::new();
            put(&mut written, number);
            assert_eq!(written, bytes);

            written.push(0xaa);
            let mut rest = &written[..];
            assert_eq!(take(&mut rest), Ok(Some(number)));
            assert_eq!(rest, [0xaa]);
        }
    }

    #[test]
    fn a_number_of_any_length_is_taken_whatever_follows() {
        for shift in 0..64 {
            for number in [1 << shift, u64::MAX >> shift, 0xd3c1_a5b7_9e8f_6472 >> shift] {
                for follows in [&[][..], &[0; 9], &[0xff; 9]] {
                    let mut written = Vec::new();
                    put(&mut written, number);
                    written.extend(follows);
                    let mut rest = &written[..];
                    assert_eq!((take(&mut rest), rest), (Ok(Some(number)), follows));
                }
            }
        }
    }

    #[test]
    fn a_part_of_a_number_is_not_taken() {
        for (_, bytes) in NUMBERS {
            for len in 0..bytes.len() {
                let mut rest = &bytes[..len];
                assert_eq!(take(&mut rest), Ok(None));
                assert_eq!(rest.len(), len);
            }
        }
    }

    #[test]
    fn padding_is_accepted_and_a_65th_bit_is_not() {
        assert_eq!(take(&mut &[0x80, 0][..]), Ok(Some(0)));
        for last in [2, 0x7f, 0x80, 0x81] {
            let mut bytes = [0x80; 10];
            bytes[9] = last;
            assert_eq!(take(&mut &bytes[..]), Err(Overflow));
        }
    }
}
