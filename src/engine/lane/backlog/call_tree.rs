//! The calls of a group's lanes, sorted by member and index.
//!
//! Thousands of lanes can wait (W15), and a wait must not allocate. So the calls are a tree whose links are in the
//! entries of their lanes. Each lane has a fixed rank, and stands above all lanes of a lower rank. The ranks are
//! scattered, which keeps the tree shallow.
//!
//! Source: the treap (Aragon, Seidel 1989).

use super::State;
use super::lanes::{Call, CallTree};

fn rank(lane: u32) -> u32 {
    // 2³² divided by the golden ratio.
    lane.wrapping_mul(0x9e37_79b9)
}

impl State {
    /// Returns the lowest call that is not below `least`.
    pub(super) fn first_call_from(&self, least: Call) -> Option<Call> {
        let (mut tree, mut first) = (self.calls, None);
        while let Some(top) = tree {
            let call = self.call_of(top);
            if call >= least {
                first = Some(call);
            }
            tree = self.lanes[top as usize].subtrees[usize::from(call < least)];
        }
        first
    }

    /// Adds the call of a lane that has none.
    pub(super) fn link_call(&mut self, call: Call) {
        let lane = &mut self.lanes[call.lane];
        (lane.call, lane.subtrees) = (Some(call), [None; 2]);
        self.calls = Some(self.with_call(self.calls, call));
    }

    /// Removes the call of a lane, and returns it.
    pub(super) fn unlink_call(&mut self, lane: usize) -> Option<Call> {
        let call = self.lanes[lane].call?;
        self.calls = self.without_call(self.calls, call);
        self.lanes[lane].call.take()
    }

    fn call_of(&self, lane: u32) -> Call {
        self.lanes[lane as usize].call.expect("each lane of the tree has a call")
    }

    fn subtree(&mut self, lane: u32, side: usize) -> &mut CallTree {
        &mut self.lanes[lane as usize].subtrees[side]
    }

    /// Returns the new top of the tree.
    fn with_call(&mut self, tree: CallTree, call: Call) -> u32 {
        let Some(top) = tree else { return call.lane as u32 };
        let side = usize::from(call > self.call_of(top));
        let subtree = *self.subtree(top, side);
        let child = self.with_call(subtree, call);
        if rank(child) < rank(top) {
            *self.subtree(top, side) = Some(child);
            return top;
        }
        *self.subtree(top, side) = self.subtree(child, 1 - side).replace(top);
        child
    }

    fn without_call(&mut self, tree: CallTree, call: Call) -> CallTree {
        let top = tree.expect("the tree has the call");
        if top as usize == call.lane {
            return self.join(self.lanes[call.lane].subtrees);
        }
        let side = usize::from(call > self.call_of(top));
        let subtree = *self.subtree(top, side);
        *self.subtree(top, side) = self.without_call(subtree, call);
        tree
    }

    /// Makes one tree of two. Each call of the first is below each one of the second.
    fn join(&mut self, trees: [CallTree; 2]) -> CallTree {
        let [Some(lower), Some(higher)] = trees else { return trees[0].or(trees[1]) };
        if rank(lower) > rank(higher) {
            let inner = *self.subtree(lower, 1);
            *self.subtree(lower, 1) = self.join([inner, Some(higher)]);
            Some(lower)
        } else {
            let inner = *self.subtree(higher, 0);
            *self.subtree(higher, 0) = self.join([Some(lower), inner]);
            Some(higher)
        }
    }
}
