//! Many handles to one receiver or one group.

/// `lanes![handle; count]` returns so many senders or broadcasters, each with its own lane. `handle` is the last.
macro_rules! lanes {
    ($handle:expr; $count:expr) => {{
        let first = $handle;
        let mut all = Vec::from_iter((1..$count).map(|_| first.new_lane()));
        all.push(first);
        all
    }};
}
pub(crate) use lanes;
