//! The ids that the entries of a table get when one shard absorbs another.

/// The new id of each entry of a table, by its old id.
#[derive(Default)]
pub(super) struct NewIds(Vec<Option<usize>>);

impl NewIds {
    pub(super) fn set(&mut self, old: usize, new: usize) {
        if self.0.len() <= old {
            self.0.resize(old + 1, None);
        }
        self.0[old] = Some(new);
    }

    /// None if the entry was removed. Some lists keep such ids.
    pub(super) fn find(&self, old: usize) -> Option<usize> {
        *self.0.get(old)?
    }

    /// Rewrites the id of an entry that is still there.
    pub(super) fn rewrite(&self, id: &mut usize) {
        *id = self.find(*id).expect("an entry stays while a source names it");
    }
}

impl FromIterator<(usize, usize)> for NewIds {
    fn from_iter<I: IntoIterator<Item = (usize, usize)>>(pairs: I) -> Self {
        let mut ids = Self::default();
        pairs.into_iter().for_each(|(old, new)| ids.set(old, new));
        ids
    }
}
