//! A state as its difference from the one before, the *base*.
//!
//! A difference is a row of steps in the format of postcard: new bytes, then a range of the base to copy. The encoder
//! runs for each large state on a link's task, so its time is linear: it compares the two states side by side, and
//! after a change it searches only the neighbourhood, in growing strides. It finds replaced, inserted and removed
//! bytes, but no blocks that have moved far.

use memchr::memmem;

/// So many equal bytes end a change.
const ANCHOR: usize = 16;
/// How far the first search after a change looks, to each side.
const REACH: usize = 256;
/// A smaller state is sent whole.
const LEN_MIN: usize = 256;

/// Returns the difference, if it saves a third or more.
pub(super) fn encode(base: &[u8], new: &[u8]) -> Option<Vec<u8>> {
    if new.len() < LEN_MIN {
        return None;
    }
    let (most, mut out) = (new.len() / 3 * 2, Vec::new());
    // Up to `done`, the new state is encoded. That place corresponds to `from` in the base.
    let (mut done, mut from) = (0, 0);
    while done < new.len() {
        let rest = &new[done..];
        let (changed, at) = find_match(base, from, rest).unwrap_or((rest.len(), 0));
        if out.len() + changed > most {
            return None;
        }
        let len = common_prefix(&base[at..], &rest[changed..]);
        postcard::to_extend(&changed, &mut out).ok()?;
        out.extend_from_slice(&rest[..changed]);
        postcard::to_extend(&(at, len), &mut out).ok()?;
        (done, from) = (done + changed + len, at + len);
    }
    (out.len() <= most).then_some(out)
}

/// Finds where `rest` meets the base again: after how many bytes, and at which place of the base.
fn find_match(base: &[u8], from: usize, rest: &[u8]) -> Option<(usize, usize)> {
    let mut skipped = 0;
    loop {
        let anchor = rest.get(skipped..skipped + ANCHOR)?;
        let in_place = Some(from + skipped).filter(|&at| base.get(at..at + ANCHOR) == Some(anchor));
        let nearby = || {
            let start = from.saturating_sub(REACH);
            let end = base.len().min(from + REACH + 4 * skipped);
            memmem::find(&base[start..end], anchor).map(|at| start + at)
        };
        if let Some(at) = in_place.or_else(nearby) {
            let before = base[..at].iter().rev().zip(rest[..skipped].iter().rev());
            let equal = before.take_while(|(one, other)| one == other).count();
            return Some((skipped - equal, at - equal));
        }
        skipped += ANCHOR.max(skipped / 2);
    }
}

fn common_prefix(one: &[u8], other: &[u8]) -> usize {
    let blocks = one.as_chunks::<64>().0.iter().zip(other.as_chunks::<64>().0);
    let whole = 64 * blocks.take_while(|(one, other)| one == other).count();
    whole + one[whole..].iter().zip(&other[whole..]).take_while(|(one, other)| one == other).count()
}

/// Returns the new state. None if the steps reach outside the base, or do not give exactly `len` bytes.
pub(super) fn decode(base: &[u8], mut delta: &[u8], len: usize) -> Option<Vec<u8>> {
    let mut new = Vec::with_capacity(len.min(base.len() + delta.len()));
    while !delta.is_empty() {
        let ((changed, at, copied), rest) =
            postcard::take_from_bytes::<(&[u8], usize, usize)>(delta).ok()?;
        let copied = base.get(at..)?.get(..copied)?;
        if new.len() + changed.len() + copied.len() > len {
            return None;
        }
        new.extend_from_slice(changed);
        new.extend_from_slice(copied);
        delta = rest;
    }
    (new.len() == len).then_some(new)
}

#[cfg(test)]
mod tests {
    use fastrand::Rng;

    use super::{decode, encode};

    fn bytes(rng: &mut Rng, len: usize) -> Vec<u8> {
        (0..len).map(|_| rng.u8(..)).collect()
    }

    #[test]
    fn a_few_edits_give_a_small_difference_that_restores_the_state() {
        let mut rng = Rng::with_seed(1);
        for _ in 0..300 {
            let base = bytes(&mut rng, 10_000);
            let mut new = base.clone();
            for _ in 0..rng.usize(..6) {
                let (at, removed, added) =
                    (rng.usize(..new.len() - 50), rng.usize(..50), rng.usize(..50));
                new.splice(at..at + removed, bytes(&mut rng, added));
            }
            let mut delta = encode(&base, &new).unwrap();
            assert!(delta.len() < 500, "{}", delta.len());
            assert_eq!(decode(&base, &delta, new.len()).as_ref(), Some(&new));
            *rng.choice(&mut delta).unwrap() = rng.u8(..);
            assert!(decode(&base, &delta, new.len()).is_none_or(|it| it.len() == new.len()));
        }
    }

    #[test]
    fn a_difference_has_to_save_a_third() {
        let mut rng = Rng::with_seed(2);
        let base = bytes(&mut rng, 3000);
        let mut keeping =
            |kept| encode(&base, &[&base[..kept], &bytes(&mut rng, 3000 - kept)].concat());
        assert!(keeping(1020).is_some() && keeping(990).is_none() && keeping(0).is_none());
    }

    #[test]
    fn a_difference_that_lies_about_its_length_is_refused() {
        let base = [7; 1000];
        let delta = encode(&base, &base).unwrap();
        for len in [0, 999, 1001, usize::MAX] {
            assert_eq!(decode(&base, &delta, len), None);
        }
        assert_eq!(decode(&base[..999], &delta, 1000), None);
    }
}
