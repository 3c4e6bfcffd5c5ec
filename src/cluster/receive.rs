//! What a member does with a message: it checks the sender, applies the items, and answers.
//!
//! **Metadata** follows on demand. A claim about a member has the version of its metadata. A member that knows an
//! earlier version asks the teller for the bytes.

use super::Membership;
use super::identity::Identity;
use super::news;
use super::outgoing::Datagram;
use super::runtime::{Event, Notification, Runtime};
use super::table::ME;
use super::wire::{
    self, Claim, DATAGRAM_MAX, DataError, Header, Item, Items, Kind, Message, State,
};

/// How many unknown members one message can name.
const UNKNOWN_MAX: usize = 16_384;
/// What can be said of a member takes at most so many bytes, on average.
const MEMBER_BYTES: usize = 256;

/// The sender of a message, and how its items count.
#[derive(Clone, Copy)]
struct Teller {
    place: u32,
    /// The message has all that the sender knows, old news included.
    is_exchange: bool,
    /// The sender was declared down. It may have been cut off, so only what it says of this member counts.
    is_ignored: bool,
}

/// Metadata of which this member knows an earlier version.
struct Outdated {
    place: u32,
    version: u32,
}

impl<T: Identity> Membership<T> {
    pub(super) fn receive(
        &mut self,
        data: &[u8],
        runtime: &mut dyn Runtime<T>,
    ) -> Result<(), DataError> {
        let Some((header, items)) = self.read(data)? else { return Ok(()) };
        self.note_message();

        // The header is a claim, too.
        self.plausibility.note_life(header.from.life);
        self.apply(&header.from, runtime);
        let Some(from) = self.members.find(&header.from.id) else { return Ok(()) };
        if self.members[from].life != header.from.life {
            // An earlier process, which lives still or whose message was on its way for long.
            self.correct(from, runtime);
            return Ok(());
        }
        self.prober.note_sign_of_life(from, header.from.life);
        self.roll_call.note_sign_of_life(from);
        self.members.note_heard(from);

        let teller = Teller {
            place: from,
            is_exchange: header.kind.is_exchange(),
            is_ignored: self.members[from].is_down() && header.kind != Kind::Leave,
        };
        let is_up_to_date = self.hear_items(teller, items.clone(), runtime);
        if teller.is_ignored {
            // The sender has to hear first that it was declared down.
            self.correct(from, runtime);
            return Ok(());
        }

        if self.members[from].is_active() && self.presence.note_joined() {
            runtime.notify(Notification::Active);
        }
        if !is_up_to_date && header.kind == Kind::Gossip {
            self.correct(from, runtime);
        }
        self.answer(from, header, items, runtime);
        Ok(())
    }

    /// Returns the identity and the life of a message's sender. None if the message would not be applied.
    #[cfg(feature = "net")]
    pub(crate) fn sender_of(&self, data: &[u8]) -> Option<(T, u64)> {
        let (header, _) = self.read(data).ok()??;
        Some((header.from.id, header.from.life))
    }

    /// Checks a message, and changes nothing. None if its purpose is one of a later version.
    fn read<'a>(&self, data: &'a [u8]) -> Result<Option<Message<'a, T>>, DataError> {
        if data.len() > DATAGRAM_MAX + (self.members.len() + UNKNOWN_MAX) * MEMBER_BYTES {
            return Err(DataError::TooLarge);
        }
        let Some((header, items)) = wire::read::<T>(data, self.cluster)? else { return Ok(None) };

        let may_be_large = header.kind.is_exchange()
            || matches!(header.kind, Kind::MetadataRequest | Kind::Gossip);
        if data.len() > DATAGRAM_MAX && !may_be_large {
            return Err(DataError::TooLarge);
        }
        if header.from.id == self.members[ME].id {
            return Err(DataError::OwnIdentity);
        }
        Ok(Some((header, items)))
    }

    /// A message has arrived. That ends the deafness of this member, and may begin a period of the quotas.
    fn note_message(&mut self) {
        let now = self.timers.now();
        let period = self.prober.period(&self.config);
        if let Some(silence) = self.hearing.deaf_for(now, period, &self.config) {
            news::withdraw_accusations(&mut self.members);
            self.members.postpone_suspicions(silence, now);
        }
        self.hearing.note_message(now, period);
        self.quotas.renew(now, &self.config);
    }

    // ── items ──────────────────────────────────────────────────────────────────────────────────────────────

    /// Applies the items of a message. False if the sender has outdated news of this member.
    fn hear_items(
        &mut self,
        teller: Teller,
        items: Items<'_, T>,
        runtime: &mut dyn Runtime<T>,
    ) -> bool {
        let mut is_up_to_date = true;
        let mut outdated = Vec::new();
        for item in items {
            match item {
                Item::Claim(claim) if claim.id == self.members[ME].id => {
                    if self.is_plausible(teller, &claim) {
                        is_up_to_date &= self.hear_of_me(&claim, runtime);
                    }
                }
                _ if teller.is_ignored => {}
                Item::Claim(claim) => outdated.extend(self.hear_claim(teller, claim, runtime)),
                Item::Metadata { id, life, version, data } => {
                    if let Some(place) = self.members.find_outdated_metadata(&id, life, version) {
                        self.members.set_metadata(place, version, data);
                        runtime.notify_more(Event::Metadata { id: &id, data });
                        self.spread(place);
                    }
                }
                Item::Broadcast { key, version, data } => {
                    if self.news.add_broadcast(key, version, data) {
                        runtime.notify_more(Event::Broadcast { key, version, data });
                        self.news.plan_gossip(&self.config, &mut self.timers, &mut self.rng);
                    }
                }
                Item::Unknown => {}
            }
        }

        if !outdated.is_empty() {
            self.ask_for_metadata(teller, &outdated, runtime);
        }
        is_up_to_date
    }

    /// Applies a claim about another member, within the limits. Returns the metadata to ask for.
    fn hear_claim(
        &mut self,
        teller: Teller,
        mut claim: Claim<T>,
        runtime: &mut dyn Runtime<T>,
    ) -> Option<Outdated> {
        if teller.is_exchange {
            self.doubt_old_death(&mut claim);
        }

        // An exchange may say more. But a suspicion takes more memory than the claim.
        let is_counted = claim.id != self.members[teller.place].id
            && (!teller.is_exchange || claim.state == State::Suspect);
        if is_counted && !self.quotas.take_claim(teller.place, &self.config) {
            return None;
        }
        if !self.is_plausible(teller, &claim) {
            return None;
        }
        self.apply(&claim, runtime);

        let version = claim.metadata;
        let place = self.members.find_outdated_metadata(&claim.id, claim.life, version)?;
        let has_asked = self.quotas.has_asked_for_metadata(place, version);
        (!has_asked).then_some(Outdated { place, version })
    }

    fn is_plausible(&self, teller: Teller, claim: &Claim<T>) -> bool {
        self.plausibility.accepts(teller.place, claim, &self.members, self.timers.now())
    }

    /// A death that an exchange tells of can be an old one, from another part of a divided cluster. It becomes a
    /// suspicion, which the member can answer.
    fn doubt_old_death(&self, claim: &mut Claim<T>) {
        if claim.state == State::Down
            && let Some(place) = self.members.find(&claim.id)
            && self.members[place].is_active()
            && self.members[place].life == claim.life
        {
            claim.state = State::Suspect;
            // The suspected member counts as the accuser, so further exchanges do not confirm this suspicion.
            claim.accusers[0] = Some(claim.id.clone());
        }
    }

    // ── answers ────────────────────────────────────────────────────────────────────────────────────────────

    fn ask_for_metadata(
        &mut self,
        teller: Teller,
        outdated: &[Outdated],
        runtime: &mut dyn Runtime<T>,
    ) {
        for &Outdated { place, version } in outdated {
            self.quotas.note_asked_for_metadata(place, version);
        }
        let to = self.members[teller.place].id.clone();
        self.outgoing(runtime).request_metadata(to, outdated.iter().map(|it| it.place));
    }

    /// Tells a member what is known of it, or of this member, which it has wrong. Once in a period.
    fn correct(&mut self, place: u32, runtime: &mut dyn Runtime<T>) {
        if self.quotas.take_correction(place) {
            self.outgoing(runtime).send(Datagram::gossip(place));
        }
    }

    fn answer(
        &mut self,
        from: u32,
        header: Header<T>,
        items: Items<'_, T>,
        runtime: &mut dyn Runtime<T>,
    ) {
        let Header { kind, from: Claim { id, .. }, number, target } = header;
        match kind {
            Kind::Ping => {
                self.outgoing(runtime).send(Datagram { kind: Kind::Ack, to: from, number });
            }
            Kind::StreamPing | Kind::Leave => self.outgoing(runtime).stream(Kind::Ack, id, number),
            Kind::Ack if self.presence.is_leaving() && number == 0 => {
                if self.presence.confirm_leave(from, self.members.active()) {
                    self.go_on_leaving(runtime);
                }
            }
            Kind::Ack => {
                if let Some(ack) = self.prober.hear_ack(from, number) {
                    self.outgoing(runtime).send(ack);
                }
            }
            Kind::Nack => self.prober.hear_nack(number),
            Kind::PingRequest => {
                let Self { members, prober, config, timers, .. } = self;
                if let Some(target) = target.and_then(|target| members.find_other(&target))
                    && let Some(ping) = prober.begin_relay(from, target, number, config, timers)
                {
                    self.outgoing(runtime).send(ping);
                }
            }
            Kind::StateRequest => self.outgoing(runtime).send_state(Kind::State, id),
            Kind::MetadataRequest => {
                let claims = items.filter_map(|item| match item {
                    Item::Claim(claim) => Some(claim),
                    _ => None,
                });
                self.outgoing(runtime).send_metadata(id, claims);
            }
            Kind::Digest => {
                if self.quotas.take_digest() && number != self.news.digest(&self.members) {
                    self.outgoing(runtime).send_state(Kind::StateRequest, id);
                }
            }
            Kind::Gossip | Kind::State => {}
        }
    }
}
