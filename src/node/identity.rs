//! Which node: its name, and its life.

use std::fmt;
use std::hash::{Hash, Hasher};
use std::net::SocketAddr;
use std::sync::Arc;

use crate::cluster::Identity;

/// The longest name of a node, in bytes.
pub const NAME_MAX: usize = 40;

/// A node's name, as tables have it.
pub(super) type Name = Arc<str>;

/// Names one run of a node.
///
/// A node that is started again has the same name, and a later life. So messages, sequence numbers and subscriptions of
/// an earlier run are never taken for those of a later one.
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
#[derive(Clone, PartialEq, Eq, Hash, PartialOrd, Ord, serde::Serialize, serde::Deserialize)]
pub struct NodeId {
    pub(super) name: Arc<str>,
    pub(super) life: u64,
}

impl NodeId {
    /// Returns the name of the node.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the number of this run: the time at which it began, in microseconds since 1970.
    pub fn life(&self) -> u64 {
        self.life
    }
}

/// Shows the name.
impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.name)
    }
}

impl fmt::Debug for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}#{}", self.name, self.life)
    }
}

/// A node as a member of the cluster: its name, and where the others reach it.
///
/// The name alone is the identity: a node that was started again may have another address.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub(super) struct Contact {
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
        out.push(self.name.len() as u8); // at most NAME_MAX
        out.extend_from_slice(self.name.as_bytes());
        self.address.encode(out);
    }

    fn decode(bytes: &mut &[u8]) -> Option<Self> {
        let name: Arc<str> = String::decode(bytes)?.into();
        let address = SocketAddr::decode(bytes)?;
        is_name(&name).then_some(Self { name, address })
    }
}

/// Whether a text can name a node, a topic or a cluster: it is neither empty nor long, and shows as one word or line.
pub(super) fn is_name(text: &str) -> bool {
    !text.is_empty() && text.len() <= NAME_MAX && !text.chars().any(char::is_control)
}
