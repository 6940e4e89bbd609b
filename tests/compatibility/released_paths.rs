//! The public Rust paths, types and signatures of earlier releases still compile. The lists are in `tests/released/`.

#![allow(unused_imports, clippy::unsafe_removed_from_name)]

include!("../released/rust-paths-aa5e9132.txt");
// Only the paths that aa5e9132 lacked. chaos/legacy/UPGRADING.md lists those that could not be restored.
include!("../released/rust-paths-8537ffb.txt");
include!("../released/rust-paths-819984cc.txt");

#[rustfmt::skip]
#[path = "../released/api-819984cc.rs"]
mod api_819984cc;

#[apply(fast!)]
fn an_alias_is_the_same_item_under_its_old_name() {
    let rule = paxosctl_hosts::Rule::new("cut", "a", "b", paxosctl_hosts::What::Drop);
    assert_eq!(rule.what, paxosctl_hosts::LinkFault::Drop);
    let text = "a\u{1b}b";
    assert_eq!(
        paxosctl_node::text::plain(text),
        paxosctl_text::sanitize(text)
    );
}
