//! The manual shows the stored figures, and no others.

use std::path::Path;

#[test]
fn the_blocks_and_the_plot_are_what_the_stored_figures_give() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let pages = gauge::stale_pages(&root).unwrap_or_else(|error| panic!("{error}"));
    let paths: Vec<_> = pages.iter().map(|page| page.path).collect();
    assert!(paths.is_empty(), "`perf/figures --write` has to write {paths:?} again");
}
