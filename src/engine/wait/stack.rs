//! A list to which any thread can add without waiting, and which is taken as a whole.
//!
//! ```text
//!   top ──▶ newest ──▶ … ──▶ oldest
//! ```
//!
//! No thread reads a node that is in the list. So a node can be freed as soon as it is taken, without epochs.
//!
//! The thread that takes the values can *seal* the list. A sealed list is empty, and refuses each value.
//!
//! Source: Treiber's stack (1986), with a swap in place of its pop.

use std::marker::PhantomData;
use std::ptr::{self, NonNull};

use crate::sync::atomic::AtomicPtr;
use crate::sync::{Ordering::Relaxed, UnsafeCell};

/// A linked list to which threads add nodes without a lock.
pub(crate) struct Stack<T> {
    top: AtomicPtr<Node<T>>,
    nodes: PhantomData<Box<Node<T>>>,
}

/// A value with its link. A thread that must not allocate when it pushes makes the node before.
pub(crate) struct Node<T> {
    pub(crate) value: T,
    next: UnsafeCell<*mut Self>,
}

// SAFETY: the link means something only while the node is in a stack or in a `Taken`, which owns all linked nodes.
unsafe impl<T: Send> Send for Node<T> {}
// SAFETY: a shared stack only moves values from one thread to another.
unsafe impl<T: Send> Sync for Stack<T> {}

/// The values that were taken from a stack, the oldest first.
pub(crate) struct Taken<T> {
    /// Owns its node, which owns the next.
    first: *mut Node<T>,
}

// SAFETY: it owns its nodes, as a box does.
unsafe impl<T: Send> Send for Taken<T> {}

impl<T> Node<T> {
    pub(crate) fn new(value: T) -> Box<Self> {
        Box::new(Self { value, next: UnsafeCell::new(ptr::null_mut()) })
    }

    /// Sets the link, and returns the one before.
    ///
    /// # Safety
    ///
    /// The caller owns the node.
    unsafe fn replace_next(node: NonNull<Self>, next: *mut Self) -> *mut Self {
        // SAFETY: the caller owns the node.
        let node = unsafe { node.as_ref() };
        // SAFETY: as above, so no other thread accesses the link.
        node.next.with_mut(|place| unsafe { place.replace(next) })
    }
}

impl<T> Default for Stack<T> {
    fn default() -> Self {
        Self { top: AtomicPtr::new(ptr::null_mut()), nodes: PhantomData }
    }
}

impl<T> Stack<T> {
    /// In `top`: the list is sealed. No node has this address.
    const SEALED: *mut Node<T> = ptr::without_provenance_mut(1);

    /// Adds a node to a list that is never sealed. Lock-free.
    pub(crate) fn push(&self, node: Box<Node<T>>) {
        assert!(self.try_push(node).is_ok(), "the list is sealed");
    }

    /// Adds a node, or returns it if the list is sealed. Lock-free.
    pub(crate) fn try_push(&self, node: Box<Node<T>>) -> Result<(), Box<Node<T>>> {
        let node = NonNull::from(Box::leak(node));
        // Relaxed: only a guess for the exchange. A caller that finds the list sealed tries again, or learns elsewhere
        // why it is.
        let mut top = self.top.load(Relaxed);
        while top != Self::SEALED {
            // SAFETY: this thread owns the node until the exchange succeeds.
            unsafe { Node::replace_next(node, top) };
            // Release: pairs with `replace_top`. Relaxed on failure: the pointer is only stored.
            let push = ord!("stack.push", Release);
            match self.top.compare_exchange(top, node.as_ptr(), push, Relaxed) {
                Ok(_) => return Ok(()),
                Err(now) => top = now,
            }
        }
        // SAFETY: the pointer came from the box above, and no link leads to the node.
        Err(unsafe { Box::from_raw(node.as_ptr()) })
    }

    /// Whether each value has been taken that was pushed before something that the caller has seen.
    #[inline]
    pub(crate) fn is_empty(&self) -> bool {
        // Relaxed: the caller has synchronised with the pushes that it relies on.
        self.top.load(Relaxed).addr() <= Self::SEALED.addr()
    }

    /// Takes all values that were pushed before something that the caller has seen, and perhaps more.
    pub(crate) fn take(&self) -> Taken<T> {
        if self.is_empty() { Taken::default() } else { self.replace_top(ptr::null_mut()) }
    }

    /// Takes all values, and seals the list. No other thread takes values meanwhile.
    pub(crate) fn seal(&self) -> Taken<T> {
        self.replace_top(Self::SEALED)
    }

    /// Lets a sealed list have values again.
    pub(crate) fn unseal(&self) {
        debug_assert!(self.is_empty(), "the list is not sealed");
        self.replace_top(ptr::null_mut());
    }

    fn replace_top(&self, top: *mut Node<T>) -> Taken<T> {
        let mut taken = Taken::default();
        // Acquire: pairs with every push, since each continues the release sequence of the one before.
        let mut rest = self.top.swap(top, ord!("stack.take", Acquire));
        while let Some(node) = NonNull::new(rest).filter(|_| rest != Self::SEALED) {
            // SAFETY: the swap has given all linked nodes to this thread.
            rest = unsafe { Node::replace_next(node, taken.first) };
            taken.first = node.as_ptr();
        }
        taken
    }
}

impl<T> Default for Taken<T> {
    fn default() -> Self {
        Self { first: ptr::null_mut() }
    }
}

impl<T> Drop for Stack<T> {
    fn drop(&mut self) {
        drop(self.take());
    }
}

impl<T> Taken<T> {
    /// Returns the values, without taking them.
    pub(crate) fn values(&self) -> impl Iterator<Item = &T> {
        // SAFETY: this owns all linked nodes, and is borrowed for as long as the references live.
        let node_at = |node: *mut Node<T>| unsafe { node.as_ref() };
        // SAFETY: as above, so no thread writes the link.
        let next = move |node: &&Node<T>| node_at(node.next.with(|link| unsafe { *link }));
        std::iter::successors(node_at(self.first), next).map(|node| &node.value)
    }

    /// Returns the next value with its node, for a caller that uses the memory again.
    pub(crate) fn next_node(&mut self) -> Option<Box<Node<T>>> {
        let node = NonNull::new(self.first)?;
        // SAFETY: this owns its first node.
        self.first = unsafe { Node::replace_next(node, ptr::null_mut()) };
        // SAFETY: the pointer came from a box in `try_push`, and no link leads to the node any more.
        Some(unsafe { Box::from_raw(node.as_ptr()) })
    }
}

impl<T> Iterator for Taken<T> {
    type Item = T;

    fn next(&mut self) -> Option<T> {
        self.next_node().map(|node| node.value)
    }
}

impl<T> Drop for Taken<T> {
    fn drop(&mut self) {
        self.for_each(drop);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::{Node, Stack};

    #[test]
    fn values_come_in_the_order_pushed_and_are_dropped_once() {
        let (stack, owners) = (Stack::default(), Arc::new(()));
        (0..4).for_each(|number| stack.push(Node::new((number, owners.clone()))));
        let first: Vec<_> = stack.take().take(2).map(|(number, _)| number).collect();
        assert_eq!(first, [0, 1]);
        assert_eq!(Arc::strong_count(&owners), 1);

        stack.push(Node::new((4, owners.clone())));
        drop(stack);
        assert_eq!(Arc::strong_count(&owners), 1);
    }

    #[test]
    fn a_sealed_stack_returns_each_value() {
        let stack = Stack::default();
        stack.push(Node::new(1));
        assert!(stack.seal().eq([1]));
        assert_eq!(stack.try_push(Node::new(2)).map_err(|node| node.value), Err(2));
        assert_eq!(stack.take().chain(stack.seal()).count(), 0);
        stack.unseal();
        stack.push(Node::new(3));
        assert!(stack.take().eq([3]));
    }
}
