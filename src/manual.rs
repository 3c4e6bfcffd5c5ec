//! The manual: a tutorial, a page for each task, and the reference.
//!
//! A link to the page of a feature that this build lacks leads to the crate's first page. `cargo doc --all-features`
//! has all pages.
#![cfg_attr(doc, doc = include_str!("../docs/rustdoc/contents.md"))]
#![cfg_attr(not(doc), expect(missing_docs, reason = "only rustdoc reads the pages"))]

// `cargo manual` prepares the pages of `docs/` for rustdoc. The `mod.rs` of each layer includes that layer's page. Only
// rustdoc reads them, so that a changed page builds nothing again.

// The pages link to the public items by their names.
#[cfg(doc)]
use crate::*;
// A link to a page that this build lacks leads to the crate's first page, which lists the features.
#[cfg(all(doc, not(feature = "net")))]
pub(crate) use crate as codecs;
#[cfg(all(doc, not(feature = "net")))]
pub(crate) use crate as services;
#[cfg(all(doc, not(all(feature = "jetstream", unix))))]
pub(crate) use crate as standby;
#[cfg(all(doc, not(feature = "websocket")))]
pub(crate) use crate as trees;

#[cfg_attr(doc, doc = include_str!("../docs/rustdoc/tutorial.md"))]
pub mod tutorial {}

#[cfg_attr(doc, doc = include_str!("../docs/rustdoc/channels.md"))]
pub mod channels {}

#[cfg_attr(doc, doc = include_str!("../docs/rustdoc/choosing.md"))]
pub mod choosing {}

#[cfg_attr(doc, doc = include_str!("../docs/rustdoc/engine.md"))]
pub mod how_it_works {}

#[cfg_attr(doc, doc = include_str!("../docs/rustdoc/embedding.md"))]
pub mod embedding {}

#[cfg_attr(doc, doc = include_str!("../docs/rustdoc/groups.md"))]
pub mod groups {}

#[cfg_attr(doc, doc = include_str!("../docs/rustdoc/hot_threads.md"))]
pub mod hot_threads {}

#[cfg_attr(doc, doc = include_str!("../docs/rustdoc/progress.md"))]
pub mod progress {}

/// See [Stages in front of a service](mod@crate::progress#stages-in-front-of-a-service).
pub mod journal_first {}

#[cfg_attr(doc, doc = include_str!("../docs/rustdoc/events.md"))]
pub mod own_events {}

#[cfg_attr(doc, doc = include_str!("../docs/rustdoc/states.md"))]
pub mod states {}

#[cfg_attr(doc, doc = include_str!("../docs/rustdoc/route.md"))]
pub mod route {}

#[cfg_attr(doc, doc = include_str!("../docs/rustdoc/commands.md"))]
pub mod commands {}

#[cfg(feature = "net")]
pub mod codecs {
    #![cfg_attr(docsrs, doc(cfg(feature = "net")))]
    #![cfg_attr(doc, doc = include_str!("../docs/rustdoc/codecs.md"))]

    #[cfg(doc)]
    use crate::node::*;
}

#[cfg(feature = "net")]
pub mod services {
    #![cfg_attr(docsrs, doc(cfg(feature = "net")))]
    #![cfg_attr(doc, doc = include_str!("../docs/rustdoc/services.md"))]

    #[cfg(doc)]
    use crate::node::*;
}

#[cfg(all(feature = "jetstream", unix))]
pub mod standby {
    #![cfg_attr(docsrs, doc(cfg(feature = "jetstream")))]
    #![cfg_attr(doc, doc = include_str!("../docs/rustdoc/standby.md"))]

    #[cfg(doc)]
    use crate::journal::*;
}

#[cfg(feature = "websocket")]
pub mod trees {
    #![cfg_attr(docsrs, doc(cfg(feature = "websocket")))]
    #![cfg_attr(doc, doc = include_str!("../docs/rustdoc/trees.md"))]

    #[cfg(doc)]
    use crate::object::*;
}

#[cfg_attr(doc, doc = include_str!("../docs/rustdoc/operations.md"))]
pub mod operations {}

#[cfg_attr(doc, doc = include_str!("../docs/rustdoc/c.md"))]
pub mod c {}

#[cfg_attr(doc, doc = include_str!("../docs/rustdoc/wire.md"))]
pub mod wire {}

#[cfg_attr(doc, doc = include_str!("../docs/rustdoc/releases.md"))]
pub mod releases {}

#[cfg_attr(doc, doc = include_str!("../docs/rustdoc/performance.md"))]
pub mod performance {}

#[cfg_attr(doc, doc = include_str!("../docs/rustdoc/verification.md"))]
pub mod verification {}

#[cfg_attr(doc, doc = include_str!("../docs/rustdoc/from_crossbeam.md"))]
pub mod from_crossbeam {}

#[cfg_attr(doc, doc = include_str!("../docs/rustdoc/from_clocked_dispatch.md"))]
pub mod from_clocked_dispatch {}

#[cfg_attr(doc, doc = include_str!("../docs/rustdoc/contributing.md"))]
pub mod contributing {}
