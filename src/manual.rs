//! The manual: a tutorial, a page for each task, and the reference.
#![doc = include_str!(concat!(env!("OUT_DIR"), "/contents.md"))]

// `docs/build.rs` prepares the pages of `docs/` for rustdoc. The `mod.rs` of each layer includes that layer's page.
// The pages link to the public items by their names.
#[cfg(doc)]
use crate::*;

#[doc = include_str!(concat!(env!("OUT_DIR"), "/tutorial.md"))]
pub mod tutorial {}

#[doc = include_str!(concat!(env!("OUT_DIR"), "/channels.md"))]
pub mod channels {}

#[doc = include_str!(concat!(env!("OUT_DIR"), "/choosing.md"))]
pub mod choosing {}

#[doc = include_str!(concat!(env!("OUT_DIR"), "/engine.md"))]
pub mod how_it_works {}

#[doc = include_str!(concat!(env!("OUT_DIR"), "/embedding.md"))]
pub mod embedding {}

#[doc = include_str!(concat!(env!("OUT_DIR"), "/groups.md"))]
pub mod groups {}

#[doc = include_str!(concat!(env!("OUT_DIR"), "/hot_threads.md"))]
pub mod hot_threads {}

#[doc = include_str!(concat!(env!("OUT_DIR"), "/progress.md"))]
pub mod progress {}

#[doc = include_str!(concat!(env!("OUT_DIR"), "/journal_first.md"))]
pub mod journal_first {}

#[doc = include_str!(concat!(env!("OUT_DIR"), "/events.md"))]
pub mod own_events {}

#[doc = include_str!(concat!(env!("OUT_DIR"), "/states.md"))]
pub mod states {}

#[doc = include_str!(concat!(env!("OUT_DIR"), "/route.md"))]
pub mod route {}

#[doc = include_str!(concat!(env!("OUT_DIR"), "/commands.md"))]
pub mod commands {}

#[cfg(feature = "net")]
#[cfg_attr(docsrs, doc(cfg(feature = "net")))]
pub mod codecs {
    #![doc = include_str!(concat!(env!("OUT_DIR"), "/codecs.md"))]

    #[cfg(doc)]
    use crate::node::*;
}

#[cfg(feature = "net")]
#[cfg_attr(docsrs, doc(cfg(feature = "net")))]
pub mod services {
    #![doc = include_str!(concat!(env!("OUT_DIR"), "/services.md"))]

    #[cfg(doc)]
    use crate::node::*;
}

#[cfg(feature = "websocket")]
#[cfg_attr(docsrs, doc(cfg(feature = "websocket")))]
pub mod trees {
    #![doc = include_str!(concat!(env!("OUT_DIR"), "/trees.md"))]

    #[cfg(doc)]
    use crate::object::*;
}

#[doc = include_str!(concat!(env!("OUT_DIR"), "/operations.md"))]
pub mod operations {}

#[doc = include_str!(concat!(env!("OUT_DIR"), "/c.md"))]
pub mod c {}

#[doc = include_str!(concat!(env!("OUT_DIR"), "/wire.md"))]
pub mod wire {}

#[doc = include_str!(concat!(env!("OUT_DIR"), "/releases.md"))]
pub mod releases {}

#[doc = include_str!(concat!(env!("OUT_DIR"), "/performance.md"))]
pub mod performance {}

#[doc = include_str!(concat!(env!("OUT_DIR"), "/verification.md"))]
pub mod verification {}

#[doc = include_str!(concat!(env!("OUT_DIR"), "/from_crossbeam.md"))]
pub mod from_crossbeam {}

#[doc = include_str!(concat!(env!("OUT_DIR"), "/from_clocked_dispatch.md"))]
pub mod from_clocked_dispatch {}

#[doc = include_str!(concat!(env!("OUT_DIR"), "/contributing.md"))]
pub mod contributing {}
