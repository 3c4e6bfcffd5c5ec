//! The calls of a group's lanes, sorted by member and index.
//!
//! Thousands of lanes can wait (W15), and a wait must not allocate. So the calls are a tree whose links are in the
//! entries of their lanes. Each lane has a fixed rank, and stands above all lanes of a lower rank. The ranks are
//! scattered, which keeps the tree shallow.
//!
//! Source: the treap (Aragon, Seidel 1989).

type Lanes = crate::sync::DenseSlab<super::LaneEntry>;

/// The lane at the top of a tree, if that is not empty.
type Tree = Option<u32>;

/// A lane waits until a member has passed an index.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Call {
    pub(super) member: usize,
    pub(super) index: u64,
    pub(super) lane: usize,
}

/// One lane's part of the tree.
#[derive(Default)]
pub(super) struct Wait {
    call: Option<Call>,
    /// While the lane has a call: the lower and the higher calls that stand below it.
    subtrees: [Tree; 2],
}

impl Wait {
    pub(super) fn call(&self) -> Option<Call> {
        self.call
    }
}

/// The calls of all lanes. A lane has at most one.
#[derive(Default)]
pub(super) struct Calls(Tree);

impl Calls {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    /// Returns the calls for one member, the lowest index first.
    pub(super) fn of(&self, lanes: &Lanes, member: usize) -> impl Iterator<Item = Call> {
        let mut least = Call { member, index: 0, lane: 0 };
        std::iter::from_fn(move || {
            let call = self.first_from(lanes, least).filter(|call| call.member == member)?;
            least = Call { lane: call.lane + 1, ..call };
            Some(call)
        })
    }

    /// Returns the lowest call that is not below `least`.
    fn first_from(&self, lanes: &Lanes, least: Call) -> Option<Call> {
        let (mut tree, mut first) = (self.0, None);
        while let Some(top) = tree {
            let call = call_of(lanes, top);
            if call >= least {
                first = Some(call);
            }
            tree = lanes[top as usize].wait.subtrees[usize::from(call < least)];
        }
        first
    }

    /// Adds the call of a lane that has none.
    pub(super) fn insert(&mut self, lanes: &mut Lanes, call: Call) {
        lanes[call.lane].wait = Wait { call: Some(call), subtrees: [None; 2] };
        self.0 = Some(with_call(lanes, self.0, call));
    }

    /// Removes the call of a lane, and returns it.
    pub(super) fn remove(&mut self, lanes: &mut Lanes, lane: usize) -> Option<Call> {
        let call = lanes[lane].wait.call?;
        self.0 = without_call(lanes, self.0, call);
        lanes[lane].wait.call.take()
    }
}

fn rank(lane: u32) -> u32 {
    // 2³² divided by the golden ratio.
    lane.wrapping_mul(0x9e37_79b9)
}

fn call_of(lanes: &Lanes, lane: u32) -> Call {
    lanes[lane as usize].wait.call.expect("each lane of the tree has a call")
}

fn subtree(lanes: &mut Lanes, lane: u32, side: usize) -> &mut Tree {
    &mut lanes[lane as usize].wait.subtrees[side]
}

/// Returns the new top of the tree.
fn with_call(lanes: &mut Lanes, tree: Tree, call: Call) -> u32 {
    let Some(top) = tree else { return call.lane as u32 };
    let side = usize::from(call > call_of(lanes, top));
    let below = *subtree(lanes, top, side);
    let child = with_call(lanes, below, call);
    if rank(child) < rank(top) {
        *subtree(lanes, top, side) = Some(child);
        return top;
    }
    *subtree(lanes, top, side) = subtree(lanes, child, 1 - side).replace(top);
    child
}

fn without_call(lanes: &mut Lanes, tree: Tree, call: Call) -> Tree {
    let top = tree.expect("the tree has the call");
    if top as usize == call.lane {
        return join(lanes, lanes[call.lane].wait.subtrees);
    }
    let side = usize::from(call > call_of(lanes, top));
    let below = *subtree(lanes, top, side);
    *subtree(lanes, top, side) = without_call(lanes, below, call);
    tree
}

/// Makes one tree of two. Each call of the first is below each one of the second.
fn join(lanes: &mut Lanes, trees: [Tree; 2]) -> Tree {
    let [Some(lower), Some(higher)] = trees else { return trees[0].or(trees[1]) };
    if rank(lower) > rank(higher) {
        let inner = *subtree(lanes, lower, 1);
        *subtree(lanes, lower, 1) = join(lanes, [inner, Some(higher)]);
        Some(lower)
    } else {
        let inner = *subtree(lanes, higher, 0);
        *subtree(lanes, higher, 0) = join(lanes, [Some(lower), inner]);
        Some(higher)
    }
}
