//! A set of small keys: of the lanes of a receiver, or the inputs of a merge.

/// A set of keys. A key can stay in it after its owner has gone, and then means the next owner.
#[derive(Default)]
pub(crate) struct KeySet {
    keys: Vec<u32>,
    /// By key, whether `keys` has it.
    has: Vec<bool>,
}

impl KeySet {
    #[inline]
    pub(crate) fn keys(&self) -> &[u32] {
        &self.keys
    }

    /// Adds a key that was [reserved](Self::reserve).
    #[inline]
    pub(crate) fn insert(&mut self, key: u32) {
        if !std::mem::replace(&mut self.has[key as usize], true) {
            self.keys.push(key);
        }
    }

    /// Allocates the memory that a later insertion of this key needs.
    pub(crate) fn reserve(&mut self, key: u32) {
        self.has.resize(self.has.len().max(key as usize + 1), false);
        self.keys.reserve(self.has.len() - self.keys.len());
    }

    /// Removes any one key.
    pub(crate) fn pop(&mut self) -> Option<u32> {
        self.keys.pop().inspect(|&key| self.has[key as usize] = false)
    }
}
