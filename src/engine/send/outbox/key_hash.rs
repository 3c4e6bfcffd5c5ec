//! Hashes the keys by which an outbox selects a member. The hash of a key is the same in each run of the program.
//!
//! It is also the same on each machine, as far as the key's [`Hash`] implementation is.

use std::hash::{Hash, Hasher};
use std::hint::{cold_path, select_unpredictable};

use fnv::FnvHasher;

pub(crate) fn hash(key: &(impl Hash + ?Sized)) -> u64 {
    let mut hasher = KeyHasher(FnvHasher::default());
    key.hash(&mut hasher);
    hasher.finish()
}

/// FNV-1a with 64 bits. Integers are mixed as a whole.
struct KeyHasher(FnvHasher);

impl Hasher for KeyHasher {
    fn write(&mut self, bytes: &[u8]) {
        self.0.write(bytes);
    }

    #[inline]
    fn write_u64(&mut self, word: u64) {
        // Not byte by byte, which is slower. No other program relies on these hashes.
        self.0 = FnvHasher::with_key(mix(self.0.finish() ^ word));
    }

    fn write_u16(&mut self, word: u16) {
        self.write_u64(word.into());
    }

    fn write_u128(&mut self, word: u128) {
        self.write_u64(word as u64);
        self.write_u64((word >> 64) as u64);
    }

    fn write_u32(&mut self, word: u32) {
        self.write_u64(word.into());
    }

    fn write_usize(&mut self, word: usize) {
        self.write_u64(word as u64);
    }

    #[inline]
    fn finish(&self) -> u64 {
        mix(self.0.finish())
    }
}

/// Mixes the bits of a word, one to one. This is the finalizer of MurmurHash3.
#[inline]
pub(crate) fn mix(word: u64) -> u64 {
    finish_mix(begin_mix(word))
}

/// The first step of [`mix`]. It is linear: for `a ^ b`, it can be applied to `a` and to `b` beforehand.
#[inline]
pub(super) fn begin_mix(word: u64) -> u64 {
    word ^ (word >> 33)
}

/// The other steps of [`mix`].
#[inline]
fn finish_mix(word: u64) -> u64 {
    begin_mix(multiply(word))
}

/// Those steps without the last one, which leaves the upper 33 bits as they are.
#[inline]
fn multiply(word: u64) -> u64 {
    begin_mix(word.wrapping_mul(0xff51_afd7_ed55_8ccd)).wrapping_mul(0xc4ce_b9fe_1a85_ec53)
}

/// From so many members on, a new greatest weight is rare enough for a branch.
const BRANCH_MIN: usize = 64;

/// Returns the index of the member with the greatest weight for a key: the last of equal ones. Each has a seed, after
/// [`begin_mix`].
#[inline(always)]
pub(super) fn heaviest(key: u64, seeds: &[u64]) -> usize {
    let key = begin_mix(key);
    let (first, rest) = seeds.split_at(seeds.len().min(BRANCH_MIN));
    let weights = first.iter().map(|seed| finish_mix(key ^ seed)).enumerate();
    let (mut heaviest, mut greatest) =
        weights.fold((0, 0), |best, next| select_unpredictable(next.1 >= best.1, next, best));

    let mut upper_bits = greatest >> 31 << 31;
    for (index, seed) in rest.iter().enumerate() {
        let product = multiply(key ^ seed);
        if product >= upper_bits {
            cold_path();
            if begin_mix(product) >= greatest {
                (heaviest, greatest, upper_bits) =
                    (BRANCH_MIN + index, begin_mix(product), product >> 31 << 31);
            }
        }
    }
    heaviest
}

#[cfg(test)]
mod tests {
    use super::hash;

    #[test]
    fn the_last_of_the_greatest_weights_wins() {
        for (members, key) in
            [1, 5, 64, 65, 1001].into_iter().flat_map(|it| (0..300).map(move |key| (it, key)))
        {
            let ids = Vec::from_iter((0..members).map(|id| super::mix(id % 700)));
            let seeds = Vec::from_iter(ids.iter().map(|&id| super::begin_mix(id)));
            let plainly = (0..ids.len()).max_by_key(|&index| super::mix(key ^ ids[index]));
            assert_eq!(Some(super::heaviest(key, &seeds)), plainly);
        }
    }

    /// Another hash would move keys to other members when a program is updated.
    #[test]
    fn keys_keep_their_hashes() {
        assert_eq!(hash(""), 0x1bbd_5c81_3c69_a8d7);
        assert_eq!(hash("orders"), 0x773b_ab4e_eb08_2adb);
        assert_eq!(hash(&7_u8), 0xd8c9_bb07_5c49_3102);
        assert_eq!(hash(&7_u64), 0x5060_a9a6_3fd0_ad55);
        assert_eq!(hash(&(7_u32, "é", u128::MAX)), 0xfca4_7a3d_2613_8b0c);
    }
}
