//! Which node: its name, and its life.
//!
//! A name has a *short form*, which tables and the wire use: an id on the wire has at most 40 bytes of a name.
//! Two nodes tell each other their full names in the handshake.

use std::cmp::Ordering;
use std::fmt;
use std::hash::{BuildHasher, Hash, Hasher, RandomState};
use std::net::SocketAddr;
use std::sync::Arc;

use ring::digest::{SHA256, digest};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::cluster::Identity;

/// The longest name of a node, a cluster or a topic, in bytes.
pub const NAME_MAX: usize = 255;
/// The longest name that is its own short form.
const SHORT_MAX: usize = 40;
/// How many hexadecimal digits of a long name's hash its short form has.
const HASH_DIGITS: usize = 16;

/// The short form of a node's name.
pub(super) type Name = Arc<str>;

/// Names one run of a node.
///
/// A node that is started again has the same name, and a later life. So messages, sequence numbers and subscriptions of
/// an earlier run are never taken for those of a later one.
///
/// In a binary format, serde writes the [short name](Self::short_name). The id that is read from it is an equal one.
///
/// ```
/// # use mainspring::{Engine, node::*};
/// # let folder = tempfile::tempdir()?;
/// let start = || Node::builder().name("orders-1").state_dir(folder.path()).start(&Engine::new());
/// let earlier = start()?.id().clone(); // this run ends at once
/// let later = start()?.id().clone();
/// assert_eq!(earlier.name(), later.name());
/// assert_ne!(earlier, later);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone)]
pub struct NodeId {
    pub(super) name: Name,
    pub(super) life: u64,
    /// The full name, if it is known and longer than its short form. It does not count when ids are compared.
    long_name: Option<Arc<str>>,
}

impl NodeId {
    /// `name` is the full name, or its short form.
    pub(super) fn new(name: &str, life: u64) -> Self {
        let long_name = (name.len() > SHORT_MAX).then(|| name.into());
        Self { name: short_form(name), life, long_name }
    }

    /// Returns the name of the node.
    ///
    /// For a node that this one has never reached, it is the [short name](Self::short_name).
    pub fn name(&self) -> &str {
        self.long_name.as_ref().unwrap_or(&self.name)
    }

    /// Returns the name in at most 40 bytes, as ids and the membership carry it.
    ///
    /// A longer name is cut, and ends with `~` and a hash of the whole name.
    pub fn short_name(&self) -> &str {
        &self.name
    }

    /// Returns the number of this run: the time at which it began, in microseconds since 1970.
    ///
    /// The number never changes. A run can follow one that has a later start time. That happens if it starts with a
    /// clock that is behind, or if it was suspended and outlives its replacement. Such a run becomes a member once the
    /// other run has left or is declared dead. Its membership then takes a higher life than the other run had. The node
    /// keeps its id, and is reached, leaves and is declared dead like any other.
    ///
    /// A node that hears of such a member from a third node first lists it with the higher life. The member's first
    /// message corrects that: the node reports `MemberDown` with the cause `Replaced` for the wrong id, and `MemberUp`
    /// for the real one.
    pub fn life(&self) -> u64 {
        self.life
    }

    pub(super) fn is_earlier_run_of(&self, other: &Self) -> bool {
        self.name == other.name && self.life < other.life
    }

    pub(super) fn long_name(&self) -> Option<&str> {
        self.long_name.as_deref()
    }

    /// Adds the full name, unless it is that of another node.
    pub(super) fn with_name(self, name: &str) -> Self {
        let named = Self::new(name, self.life);
        if named == self && is_name(name) { named } else { self }
    }

    fn key(&self) -> (&str, u64) {
        (&self.name, self.life)
    }
}

impl PartialEq for NodeId {
    fn eq(&self, other: &Self) -> bool {
        self.key() == other.key()
    }
}

impl Eq for NodeId {}

impl PartialOrd for NodeId {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for NodeId {
    fn cmp(&self, other: &Self) -> Ordering {
        self.key().cmp(&other.key())
    }
}

impl Hash for NodeId {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.key().hash(state);
    }
}

/// A [`NodeId`] as serde has it.
#[derive(Serialize, Deserialize)]
#[serde(rename = "NodeId")]
struct Fields<N> {
    name: N,
    life: u64,
}

impl Serialize for NodeId {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let name = if serializer.is_human_readable() { self.name() } else { self.short_name() };
        Fields { name, life: self.life }.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for NodeId {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let Fields::<String> { name, life } = Fields::deserialize(deserializer)?;
        Ok(Self::new(&name, life))
    }
}

/// Shows the name.
impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

impl fmt::Debug for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}#{}", self.name(), self.life)
    }
}

/// A node as a member of the cluster: its name, and where the others reach it.
///
/// The name alone is the identity: a node that was started again may have another address.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Contact {
    #[serde(with = "crate::base::serde_arc")]
    pub(super) name: Arc<str>,
    pub(super) address: SocketAddr,
}

impl PartialEq for Contact {
    fn eq(&self, other: &Self) -> bool {
        self.name == other.name
    }
}

impl Eq for Contact {}

impl Hash for Contact {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.name.hash(state);
    }
}

impl Identity for Contact {
    fn encode(&self, out: &mut Vec<u8>) {
        out.push(self.name.len() as u8); // at most SHORT_MAX
        out.extend_from_slice(self.name.as_bytes());
        self.address.encode(out);
    }

    fn decode(bytes: &mut &[u8]) -> Option<Self> {
        let name: Arc<str> = String::decode(bytes)?.into();
        let address = SocketAddr::decode(bytes)?;
        (is_name(&name) && name.len() <= SHORT_MAX).then_some(Self { name, address })
    }
}

/// Whether a text can name a node, a topic or a cluster: it is neither empty nor long, and shows as one word or line.
pub(super) fn is_name(text: &str) -> bool {
    !text.is_empty() && text.len() <= NAME_MAX && !text.chars().any(char::is_control)
}

/// Returns a name of up to 40 bytes as it is. Of a longer one, it returns the beginning, `~`, and a hash.
fn short_form(name: &str) -> Name {
    if name.len() <= SHORT_MAX {
        return name.into();
    }
    let beginning = &name[..name.floor_char_boundary(SHORT_MAX - HASH_DIGITS - 1)];
    let hash = digest(&SHA256, name.as_bytes());
    format!("{beginning}~{}", hex::encode(&hash.as_ref()[..HASH_DIGITS / 2])).into()
}

/// Whether a name looks like the short form of a longer one.
pub(super) fn may_be_shortened(name: &str) -> bool {
    name.rsplit_once('~').is_some_and(|(_, hash)| hash.len() == HASH_DIGITS)
}

/// Returns a random number. The program may have seeded `fastrand` with a constant, so that cannot be the source.
pub(super) fn random() -> u64 {
    RandomState::new().hash_one(())
}

/// Returns a name such as `node-k3x09b`.
pub(super) fn random_name() -> String {
    let mut rng = fastrand::Rng::with_seed(random());
    let letters = std::iter::repeat_with(|| rng.digit(36));
    ["node-".to_owned(), letters.take(6).collect()].concat()
}
