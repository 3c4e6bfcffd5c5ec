//! The wire format: what a datagram, or a message over a connection, consists of. `docs/internals/wire.md` has every
//! byte.
//!
//! ```text
//!   header   version and kind │ cluster │ sender: identity, life, incarnation │ number │ target, if there is one
//!   items    length │ kind │ content …
//! ```
//!
//! A message is read twice. The first time checks all of it, so that nothing of a malformed one is applied. The second
//! time hands out its items. Neither allocates anything but the identities.

use std::fmt;
use std::marker::PhantomData;

use super::identity::{IDENTITY_MAX, Identity};
use crate::base::varint;

/// The largest datagram that a member sends or accepts, in bytes.
pub const DATAGRAM_MAX: usize = 1100;
/// The largest metadata of a member, in bytes.
pub const METADATA_MAX: usize = 512;
/// The largest broadcast, in bytes.
pub const BROADCAST_MAX: usize = 512;

const VERSION: u8 = 1;

/// Lives and incarnations above these are malformed.
pub(super) const LIFE_MAX: u64 = 1 << 62;
pub(super) const INCARNATION_MAX: u32 = 1 << 31;

/// How many accusers a suspicion names.
pub(super) const ACCUSERS_MAX: usize = 3;

/// The members that have asked a suspected one in vain, the first one first.
pub(super) type Accusers<T> = [Option<T>; ACCUSERS_MAX];

/// What a message is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// Asks for an [`Ack`](Self::Ack).
    Ping,
    /// Answers a ping, or a [`Leave`](Self::Leave).
    Ack,
    /// Asks the receiver to ping the target.
    PingRequest,
    /// The target has not answered yet.
    Nack,
    /// Carries news.
    Gossip,
    /// Has all that the sender knows, and asks for the same.
    StateRequest,
    /// Has all that the sender knows, or a page of that.
    State,
    /// Asks for an [`Ack`](Self::Ack) over a connection.
    StreamPing,
    /// The sender leaves, and asks for an [`Ack`](Self::Ack).
    Leave,
    /// Asks for the metadata of the named members, if it is newer than the named versions.
    MetadataRequest,
    /// Has a digest of all that the sender knows, and asks for a [`StateRequest`](Self::StateRequest) if the receiver's
    /// differs.
    Digest,
}

impl Kind {
    /// Whether the message has all that the sender knows, or a page of that.
    pub(super) fn is_exchange(self) -> bool {
        matches!(self, Self::StateRequest | Self::State)
    }
}

const KINDS: [Kind; 11] = {
    use Kind::*;
    [
        Ping,
        Ack,
        PingRequest,
        Nack,
        Gossip,
        StateRequest,
        State,
        StreamPing,
        Leave,
        MetadataRequest,
        Digest,
    ]
};

/// How a member sees another one. A later variant beats an earlier one of the same incarnation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum State {
    /// It answers.
    Alive,
    /// It has not answered another member, and has time to show that it lives.
    Suspect,
    /// It does not answer.
    Down,
    /// It has left, which is final for its life.
    Left,
}

/// The position of a state is its kind on the wire.
const STATES: [State; 4] = [State::Alive, State::Suspect, State::Down, State::Left];

const METADATA: u8 = 4;
const BROADCAST: u8 = 5;

/// Why [`handle_data`](super::Membership::handle_data) has refused data. Nothing of it was applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum DataError {
    /// It is larger than what the sender could have to say.
    TooLarge,
    /// It is no message, or a damaged one.
    Malformed,
    /// The sender speaks another version of the protocol.
    Version(u8),
    /// The sender belongs to another cluster.
    Cluster,
    /// The sender has the receiver's own identity.
    OwnIdentity,
}

impl fmt::Display for DataError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::TooLarge => f.write_str("the message is too large"),
            Self::Malformed => f.write_str("the data is not a whole message"),
            Self::Version(version) => {
                write!(f, "the sender speaks version {version} of the protocol, not {VERSION}")
            }
            Self::Cluster => f.write_str("the sender belongs to another cluster"),
            Self::OwnIdentity => f.write_str("the sender has the identity of this member"),
        }
    }
}

impl std::error::Error for DataError {}

/// The beginning of a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Header<T> {
    pub(super) kind: Kind,
    /// The sender is alive. Its message has no more than its identity, life and incarnation.
    pub(super) from: Claim<T>,
    /// The number of a probe, or the digest; 0 if there is none.
    pub(super) number: u32,
    /// Only in a [`Kind::PingRequest`].
    pub(super) target: Option<T>,
}

/// What the sender of a message says of a member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Claim<T> {
    pub(super) id: T,
    pub(super) life: u64,
    pub(super) incarnation: u32,
    pub(super) state: State,
    /// The version of its metadata; 0 if it has none.
    pub(super) metadata: u32,
    pub(super) accusers: Accusers<T>,
}

/// A part of a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Item<'a, T> {
    Claim(Claim<T>),
    Metadata {
        id: T,
        life: u64,
        version: u32,
        data: &'a [u8],
    },
    Broadcast {
        key: u64,
        version: u64,
        data: &'a [u8],
    },
    /// Of a later version of this program.
    Unknown,
}

/// FNV-1a, 32 bits. Each message has that of the cluster's name.
#[inline]
pub(super) fn hash(bytes: &[u8]) -> u32 {
    bytes.iter().fold(0x811c_9dc5, |hash, &byte| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193))
}

// ── writing ────────────────────────────────────────────────────────────────────────────────────────────────

impl<T: Identity> Claim<T> {
    /// Without what not every claim has.
    fn encode(&self, out: &mut Vec<u8>) {
        self.id.encode(out);
        varint::put(out, self.life);
        varint::put(out, self.incarnation.into());
    }
}

impl<T: Identity> Header<T> {
    pub(super) fn encode(&self, cluster: u32, out: &mut Vec<u8>) {
        out.push(VERSION << 4 | self.kind as u8);
        out.extend_from_slice(&cluster.to_be_bytes());
        self.from.encode(out);
        varint::put(out, self.number.into());
        if let Some(target) = &self.target {
            target.encode(out);
        }
    }
}

impl<T: Identity> Item<'_, T> {
    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        let start = out.len();
        // The place of the length.
        out.push(0);
        match self {
            Self::Claim(claim) => {
                let kind = STATES.iter().position(|state| *state == claim.state);
                out.push(kind.expect("each state has a kind") as u8);
                claim.encode(out);
                varint::put(out, claim.metadata.into());
                claim.accusers.iter().flatten().for_each(|accuser| accuser.encode(out));
            }
            Self::Metadata { id, life, version, data } => {
                out.push(METADATA);
                id.encode(out);
                varint::put(out, *life);
                varint::put(out, (*version).into());
                out.extend_from_slice(data);
            }
            Self::Broadcast { key, version, data } => {
                out.push(BROADCAST);
                varint::put(out, *key);
                varint::put(out, *version);
                out.extend_from_slice(data);
            }
            Self::Unknown => {}
        }
        let len = out.len() - start - 1;
        if len < 0x80 {
            out[start] = len as u8;
        } else {
            let mut prefix = Vec::new();
            varint::put(&mut prefix, len as u64);
            out.splice(start..=start, prefix);
        }
    }
}

// ── reading ────────────────────────────────────────────────────────────────────────────────────────────────

/// Takes a number that is at most `max`.
#[inline]
fn take_varint(bytes: &mut &[u8], max: u64) -> Option<u64> {
    varint::take(bytes).ok()?.filter(|&value| value <= max)
}

/// Takes an identity that is not too long: a datagram has room for several.
fn take_identity<T: Identity>(bytes: &mut &[u8]) -> Option<T> {
    let before = bytes.len();
    T::decode(bytes).filter(|_| before <= bytes.len() + IDENTITY_MAX)
}

fn take_claim<T: Identity>(bytes: &mut &[u8], state: State) -> Option<Claim<T>> {
    let id = take_identity(bytes)?;
    let life = take_varint(bytes, LIFE_MAX).filter(|&life| life > 0)?;
    let incarnation = take_varint(bytes, INCARNATION_MAX.into())? as u32;
    Some(Claim { id, life, incarnation, state, metadata: 0, accusers: Default::default() })
}

fn take_header<T: Identity>(bytes: &mut &[u8], kind: Kind) -> Option<Header<T>> {
    Some(Header {
        kind,
        from: take_claim(bytes, State::Alive)?,
        number: take_varint(bytes, u32::MAX.into())? as u32,
        target: if kind == Kind::PingRequest { Some(take_identity(bytes)?) } else { None },
    })
}

/// Takes the length and the bytes of an item.
#[inline]
fn take_item<'a>(bytes: &mut &'a [u8]) -> Option<&'a [u8]> {
    let len = take_varint(bytes, u32::MAX.into())?;
    bytes.split_off(..usize::try_from(len).ok()?)
}

fn read_item<'a, T: Identity>(mut bytes: &'a [u8]) -> Option<Item<'a, T>> {
    let kind = *bytes.split_off_first()?;
    match kind {
        METADATA => {
            let id = take_identity(&mut bytes)?;
            let life = take_varint(&mut bytes, LIFE_MAX)?;
            let version = take_varint(&mut bytes, u32::MAX.into())? as u32;
            let is_valid = version > 0 && bytes.len() <= METADATA_MAX;
            is_valid.then_some(Item::Metadata { id, life, version, data: bytes })
        }
        BROADCAST => {
            let key = take_varint(&mut bytes, u64::MAX)?;
            let version = take_varint(&mut bytes, u64::MAX)?;
            (bytes.len() <= BROADCAST_MAX).then_some(Item::Broadcast { key, version, data: bytes })
        }
        _ => {
            let Some(&state) = STATES.get(usize::from(kind)) else { return Some(Item::Unknown) };
            let mut claim = take_claim(&mut bytes, state)?;
            claim.metadata = take_varint(&mut bytes, u32::MAX.into())? as u32;
            if state == State::Suspect {
                for accuser in &mut claim.accusers {
                    *accuser =
                        if bytes.is_empty() { None } else { Some(take_identity(&mut bytes)?) };
                }
                claim.accusers[0].as_ref()?;
            }
            bytes.is_empty().then_some(Item::Claim(claim))
        }
    }
}

/// The items of a message that was checked.
#[derive(Clone, Debug)]
pub(super) struct Items<'a, T> {
    rest: &'a [u8],
    member: PhantomData<T>,
}

impl<'a, T: Identity> Iterator for Items<'a, T> {
    type Item = Item<'a, T>;

    fn next(&mut self) -> Option<Self::Item> {
        read_item(take_item(&mut self.rest)?)
    }
}

/// A message that was checked.
pub(super) type Message<'a, T> = (Header<T>, Items<'a, T>);

/// Reads a message, and checks all of it. None if a later version of this program has sent it for a purpose that this
/// one does not know.
pub(super) fn read<T: Identity>(
    data: &[u8],
    cluster: u32,
) -> Result<Option<Message<'_, T>>, DataError> {
    let mut bytes = data;
    let first = *bytes.split_off_first().ok_or(DataError::Malformed)?;
    if first >> 4 != VERSION {
        return Err(DataError::Version(first >> 4));
    }
    let tag: [u8; 4] = Identity::decode(&mut bytes).ok_or(DataError::Malformed)?;
    if u32::from_be_bytes(tag) != cluster {
        return Err(DataError::Cluster);
    }
    let Some(&kind) = KINDS.get(usize::from(first & 0xf)) else { return Ok(None) };
    let header = take_header(&mut bytes, kind).ok_or(DataError::Malformed)?;
    let mut unchecked = bytes;
    while !unchecked.is_empty() {
        take_item(&mut unchecked).and_then(read_item::<T>).ok_or(DataError::Malformed)?;
    }
    Ok(Some((header, Items { rest: bytes, member: PhantomData })))
}

/// Cuts a message of this member into datagrams. Each is a message of its own. Of a state, only the last asks for an
/// answer.
pub(super) fn for_each_page<T: Identity>(message: &[u8], mut send: impl FnMut(&[u8])) {
    let Some((&first, mut items)) = message.split_first() else { return };
    let kind = KINDS.get(usize::from(first & 0xf)).copied();
    let has_header = items.split_off(..4).is_some()
        && kind.is_some_and(|kind| take_header::<T>(&mut items, kind).is_some());
    debug_assert!(has_header, "a message of this member");
    let header_len = message.len() - items.len();
    let mut page = message[..header_len].to_vec();
    if kind != Some(Kind::MetadataRequest) {
        page[0] = VERSION << 4 | Kind::State as u8;
    }
    while !items.is_empty() {
        let before = items;
        take_item(&mut items);
        let item = &before[..before.len() - items.len()];
        if page.len() + item.len() > DATAGRAM_MAX {
            send(&page);
            page.truncate(header_len);
        }
        page.extend_from_slice(item);
    }
    page[0] = first;
    send(&page);
}
