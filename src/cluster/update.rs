//! What a claim changes: in the table, in the news, and in what the program is told.

use super::Membership;
use super::identity::Identity;
use super::runtime::{Cause, Event, Notification, Runtime};
use super::suspicion;
use super::table::ME;
use super::wire::{Claim, INCARNATION_MAX, State};
use crate::base::log;

impl<T: Identity> Membership<T> {
    /// Tells other members what is known of the one at this place.
    pub(super) fn spread(&mut self, place: u32) {
        self.news.add_update(place, &mut self.members);
        self.news.plan_gossip(&self.config, &mut self.timers, &mut self.rng);
    }

    // ── other members ──────────────────────────────────────────────────────────────────────────────────────

    /// Applies what is said of another member, if it is news.
    pub(super) fn apply(&mut self, claim: &Claim<T>, runtime: &mut dyn Runtime<T>) {
        let place = self.members.find(&claim.id).unwrap_or_else(|| {
            let place = self.members.insert(claim.id.clone());
            // It may not exist.
            self.prober.add_urgent(place);
            place
        });

        let entry = &self.members[place];
        if entry.is_beaten_by(claim) {
            self.change(place, claim, runtime);
        } else if claim.state == State::Suspect
            && claim.life == entry.life
            && claim.incarnation == entry.incarnation
        {
            // More members may have asked the suspected one in vain.
            let most = suspicion::confirmations_max(&self.members) + 1;
            if self.members.add_accusers(place, &claim.accusers, most) {
                self.spread(place);
            }
        }
    }

    fn change(&mut self, place: u32, claim: &Claim<T>, runtime: &mut dyn Runtime<T>) {
        let before = &self.members[place];
        let life = before.life;
        let was_active = before.is_active();
        let was_suspect = before.state == State::Suspect;

        self.members.update(place, claim, self.timers.now());
        self.spread(place);
        let id = &claim.id;
        let is_active = self.members[place].is_active();
        let is_replaced = claim.life != life;

        // The end of a life is told before the notification of the same change.
        if was_active && (is_replaced || !is_active) {
            let cause = match claim.state {
                _ if is_replaced => Cause::Replaced,
                State::Left => Cause::Left,
                _ => Cause::Failed,
            };
            log!(DEBUG, member = format_args!("{id:?}"); "a life has ended: {cause:?}");
            runtime.notify_more(Event::LifeEnded { id, life, cause });
        }

        match (was_active, is_active) {
            (false, true) => runtime.notify(Notification::MemberUp(id)),
            (true, false) => {
                runtime.notify(Notification::MemberDown(id));
                if self.members.active() == 0 {
                    runtime.notify(Notification::Idle);
                    self.presence.note_alone();
                }
            }
            (true, true) if is_replaced => runtime.notify(Notification::Rename(id, id)),
            (true, true) if was_suspect && claim.state == State::Alive => {
                log!(INFO, member = format_args!("{id:?}"); "a suspected member answers");
                runtime.notify_more(Event::Trusted { id });
            }
            _ => {}
        }

        if claim.state == State::Suspect
            && let Some(by) = &claim.accusers[0]
        {
            log!(INFO, member = format_args!("{id:?}"), by = format_args!("{by:?}"); "a member is suspected");
            runtime.notify_more(Event::Suspected { id, by });
        }
    }

    // ── this member ────────────────────────────────────────────────────────────────────────────────────────

    /// Answers what is said of this member itself. False if the sender should hear that it is outdated.
    pub(super) fn hear_of_me(&mut self, claim: &Claim<T>, runtime: &mut dyn Runtime<T>) -> bool {
        let me = &self.members[ME];
        let is_leaving = self.presence.is_leaving();
        if claim.life < me.life {
            return false;
        }

        // No incarnation can refute these claims.
        if claim.life > me.life
            || claim.state == State::Left && !is_leaving
            || claim.incarnation == INCARNATION_MAX
        {
            self.outlive(claim.life, runtime);
            return true;
        }

        if claim.state == State::Alive || is_leaving {
            return true;
        }
        if claim.incarnation < me.incarnation {
            return false;
        }

        // A higher incarnation refutes the accusation, which is also a sign that this member is slow.
        log!(INFO; "this member refutes an accusation");
        self.members.me_mut().incarnation = claim.incarnation + 1;
        self.prober.add_health(1);
        self.spread(ME);
        true
    }

    /// The cluster knows of a later life, or takes this one as ended. So this process takes one that is later still.
    fn outlive(&mut self, life: u64, runtime: &mut dyn Runtime<T>) {
        if !self.presence.take_new_life() {
            return self.end(runtime);
        }

        let me = self.members.me_mut();
        me.life = life + 1;
        me.incarnation = 0;
        self.spread(ME);
        runtime.notify(Notification::Rejoin(&self.members[ME].id));
    }

    /// This process is no member any more.
    pub(super) fn end(&mut self, runtime: &mut dyn Runtime<T>) {
        if self.presence.end() {
            runtime.notify(Notification::Defunct);
        }
    }
}
