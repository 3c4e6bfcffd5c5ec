//! Hashes the keys by which an outbox selects a member. The hash of a key is the same in each run of the program.
//!
//! It is also the same on each machine, as far as the key's [`Hash`] implementation is.

use std::hash::{Hash, Hasher};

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
pub(super) fn finish_mix(word: u64) -> u64 {
    let word = begin_mix(word.wrapping_mul(0xff51_afd7_ed55_8ccd));
    begin_mix(word.wrapping_mul(0xc4ce_b9fe_1a85_ec53))
}

#[cfg(test)]
mod tests {
    use super::hash;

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
