//! The pages of the manual under `docs/`, each as a module of the documentation.
//!
//! A page links to other pages by names that it defines at its end, as files. Here the same names are defined before
//! the page, as modules: of two definitions Markdown takes the first.

// The pages link to the public items by their names.
#[cfg(doc)]
use crate::*;

macro_rules! pages {
    () => {
        "[engine]: crate::how_it_works
[embedding]: crate::embedding
[groups]: crate::groups
[progress]: crate::progress
[events]: crate::own_events
[states]: crate::states
[performance]: crate::performance
[verification]: crate::verification
[journal_first]: crate::journal_first
[from_crossbeam]: crate::from_crossbeam
[from_clocked_dispatch]: crate::from_clocked_dispatch
"
    };
}

#[doc = pages!()]
#[doc = include_str!("../docs/engine.md")]
pub mod how_it_works {}

#[doc = pages!()]
#[doc = include_str!("../docs/embedding.md")]
pub mod embedding {}

#[doc = pages!()]
#[doc = include_str!("../docs/groups.md")]
pub mod groups {}

#[doc = pages!()]
#[doc = include_str!("../docs/progress.md")]
pub mod progress {}

#[doc = pages!()]
#[doc = include_str!("../docs/journal_first.md")]
pub mod journal_first {}

#[doc = pages!()]
#[doc = include_str!("../docs/events.md")]
pub mod own_events {}

#[doc = pages!()]
#[doc = include_str!("../docs/states.md")]
pub mod states {}

#[doc = include_str!("../docs/route.md")]
pub mod route {}

#[doc = include_str!("../docs/commands.md")]
pub mod commands {}

#[cfg(feature = "net")]
#[doc = include_str!("../docs/codecs.md")]
pub mod codecs {}

#[doc = include_str!("../docs/wire.md")]
pub mod wire {}

#[doc = pages!()]
#[doc = include_str!("../docs/performance.md")]
pub mod performance {}

#[doc = pages!()]
#[doc = include_str!("../docs/verification.md")]
pub mod verification {}

#[doc = pages!()]
#[doc = include_str!("../docs/from_crossbeam.md")]
pub mod from_crossbeam {}

#[doc = pages!()]
#[doc = include_str!("../docs/from_clocked_dispatch.md")]
pub mod from_clocked_dispatch {}
