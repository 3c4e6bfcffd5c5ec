//! How a detached member reads on in the records, and attaches itself at their end.
//!
//! A gap of a skipping member ends before each of its notices, and before each message of its own senders. A record
//! that stands for dead ones cannot tell where such a number lies. So before a compaction, each of these numbers
//! becomes a *cut* of the member.

use super::cursor::Cursor;
use super::members::{Bookmark, Cut, Member};
use super::records::Record;
use super::{NO_INDEX, State};
use crate::engine::lane::inbox::{Lost, Queued};

impl Cursor {
    /// Gives `each` the entries for which the member's bookmark stands: about `max`, and then a new bookmark. The
    /// receiver has begun all entries with lower numbers, and has to read its inbox again before it begins these.
    ///
    /// True if that was the end of a rare large backlog, whose memory is not kept.
    pub(crate) fn catch_up(&self, max: usize, mut each: impl FnMut(Queued)) -> bool {
        let (backlog, state, id) = (&self.backlog, &mut *self.backlog.lock(), self.id());
        state.note_cuts(id);
        let member = &mut state.members[id];
        let bookmark = member.bookmark.expect("only its receiver ends a bookmark");
        member.inbox.forget_own_seqs_below(bookmark.seq);
        while member.cuts.pop_front_if(|cut| cut.next.index <= bookmark.index).is_some() {}

        let revoked = std::mem::take(&mut member.revoked_runs);
        revoked.iter().for_each(|run| each(Queued::Run(*run)));
        let walk = || state.walk(&state.members[id], bookmark, max, |_, next| each(next));
        let next = revoked.is_empty().then(walk).flatten();
        state.members[id].bookmark = next;
        if let Some(Bookmark { seq, .. }) = next {
            each(Queued::Bookmark { key: state.members[id].key, seq });
            return false;
        }

        state.members[id].inbox.end_bookmark(state.last_seq_for(&state.members[id]));
        state.attach(id);
        state.detached -= 1;
        let is_rare =
            state.detached == 0 && !state.records.peak.keeps_memory_after(state.records.len());
        if is_rare {
            state.records.forget_below(state.lowest_head());
            backlog.free_memory(state);
        }
        is_rare && !state.is_preallocated
    }

    /// Returns from where on a skipping member can read the run that has this index.
    #[cold]
    pub(super) fn kept_from(&self, index: u64) -> u64 {
        let state = self.backlog.lock();
        let record = state
            .records
            .get(state.records.find(index))
            .expect("the member has not passed the record");
        state.kept_from(record, &state.members[self.id()])
    }

    /// Returns the hash of the key of a message that the member is reading. None if its lane has had no key.
    pub(crate) fn key_at(&self, index: u64) -> Option<Option<u64>> {
        self.backlog.has_keys.get()?;
        let state = self.backlog.lock();
        let lane = &state.lanes[state.records.get(state.records.find(index))?.lane];
        Some(lane.source.state.keys.get()?.get(lane.spans.position_at(index)))
    }
}

impl State {
    /// Returns the number of the last broadcast for a member that has had one.
    pub(super) fn last_seq_for(&self, member: &Member) -> u64 {
        if member.is_current() { self.records.last_seq } else { member.end_seq }
    }

    fn kept_from(&self, record: &Record, member: &Member) -> u64 {
        // A later lane with the same id has only later messages.
        let Some(lane) = self.lanes.get(record.lane) else { return NO_INDEX };
        lane.spans.first_index().max(member.expired_below(lane)).max(member.cursor.expired_to.get())
    }

    /// Brings the cuts of a member up to date, if it is a detached skipping one.
    pub(super) fn note_cuts(&mut self, id: usize) {
        let is_due = |member: &&Member| member.bookmark.is_some() && member.cursor.skips();
        let Some(up_to) = self.members.get(id).filter(is_due).map(|it| self.last_seq_for(it))
        else {
            return;
        };
        let (Member { inbox, cuts, cuts_up_to, .. }, records) =
            (&mut self.members[id], &self.records);
        while let Some(seq) = inbox.first_own_seq_after(*cuts_up_to).filter(|&seq| seq < up_to) {
            let place = records.find_after(seq);
            let [last, next] =
                [place - 1, place].map(|it| records.get(it).expect("the member has not passed it"));
            cuts.push_back(Cut {
                last_seq: last.last_seq,
                next: Bookmark { index: next.index, seq: next.first_seq },
            });
            *cuts_up_to = next.first_seq;
        }
        *cuts_up_to = up_to;
    }

    /// Gives `each` about `max` runs and gaps of a member, and the index of each run. Returns where the next one
    /// begins.
    pub(super) fn walk(
        &self,
        member: &Member,
        mut at: Bookmark,
        max: usize,
        mut each: impl FnMut(u64, Queued),
    ) -> Option<Bookmark> {
        let (records, end) = (&self.records, member.end.min(self.records.end));
        let passed_cuts = member.cuts.partition_point(|cut| cut.next.index <= at.index);
        let mut cuts = member.cuts.range(passed_cuts..).peekable();
        let (mut place, mut entries, mut gap) = (records.find(at.index), 0, Lost::default());

        while at.index < end && entries < max {
            let record = records.get(place).expect("the member has not passed the record");
            let (record_end, kept_from) = (records.end_of(place), self.kept_from(record, member));
            let is_lost = at.index < kept_from;

            // The next piece ends with the record, the membership or the loss, or at a cut.
            let stop = record_end.min(end).min(if is_lost { kept_from } else { NO_INDEX });
            let cut = cuts.next_if(|cut| cut.next.index <= stop);
            let Cut { last_seq, next } =
                cut.copied().unwrap_or_else(|| self.cut_at(member, place, stop));

            if is_lost {
                gap.add(Lost { count: next.index - at.index, first_seq: at.seq, last_seq });
            }
            if gap.count > 0 && (!is_lost || cut.is_some() || next.index == end) {
                each(
                    at.index,
                    Queued::Passed { key: member.key, count: gap.count, seq: gap.first_seq },
                );
                each(at.index, Queued::Lost(std::mem::take(&mut gap)));
                entries += 2;
            }
            if !is_lost {
                each(at.index, Queued::Run(records.run(record, member.key, at.index..next.index)));
                entries += 1;
            }
            place += usize::from(next.index == record_end);
            at = next;
        }
        (at.index < end).then_some(at)
    }

    /// Returns the numbers around an index, which lies within the record at `place`, or at its end.
    fn cut_at(&self, member: &Member, place: usize, index: u64) -> Cut {
        let record = self.records.get(place).expect("the caller has the record");
        let (last_seq, seq) = if index == member.end {
            (member.end_seq, 0)
        } else if index == self.records.end_of(place) {
            (record.last_seq, self.records.get(place + 1).map_or(0, |next| next.first_seq))
        } else {
            let seq = record.first_seq + (index - record.index);
            (seq - 1, seq)
        };
        Cut { last_seq, next: Bookmark { index, seq } }
    }
}
