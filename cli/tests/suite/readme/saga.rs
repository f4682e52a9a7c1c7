//! The template in Rust, and its tutorial. The template's own tests run as a module here. The tutorial's `cargo` commands
//! compile Dacapo again, so they run only with `DACAPO_THOROUGH`.

#[path = "../../../src/new/rust/main.rs"]
#[expect(dead_code, unreachable_pub, clippy::pedantic, reason = "it is a user's program, under the default lints")]
mod template;

use std::{fs, os::unix::fs::symlink, process::Command};

use super::{
    pages::{Page, root},
    reader::{assert_shows, follow},
};
use crate::support::{Scratch, code, run, stderr, stdout};

#[test]
fn the_tutorial_of_a_saga_fits_its_template() {
    let (scratch, page) = (Scratch::new("readme-saga"), Page::of("docs/tutorials/rust-saga.md"));
    assert_eq!(code(&run(scratch.path(), &["new", "service", "shop", "--language", "rust"])), 0);
    let shop = scratch.join("shop");
    for (name, file) in [
        ("events", "src/events.rs"),
        ("handler", "src/shop.rs"),
        ("unit test", "src/tests.rs"),
        ("simulation", "src/tests.rs"),
        ("rules", "src/tests.rs"),
    ] {
        let shown = page.block(name).join("\n");
        assert!(fs::read_to_string(shop.join(file)).expect("is there").contains(&shown), "{file} lacks {shown}");
    }
    let tests = fs::read_to_string(shop.join("src/tests.rs")).expect("is there");
    for (guide, name) in [("invariants", "fold"), ("invariants", "rules in Rust"), ("actions", "typed actions")] {
        let shown = Page::of(&format!("docs/guides/{guide}.md")).block(name).join("\n");
        assert!(tests.contains(&shown), "the template lacks {shown}");
    }
    symlink(root(), scratch.join("dacapo")).expect("can be made");
    follow(&page, &shop, |words, shown| {
        if words[0] == "cargo" && dacapo_testkit::repeats(false, true) {
            let mut cargo = Command::new("cargo");
            cargo.args(&words[1..]).current_dir(&shop).env_remove("CARGO_TARGET_DIR").env_remove("RUSTC_WRAPPER");
            let output = cargo.output().expect("starts");
            assert_shows(shown, &(stdout(&output) + &stderr(&output)));
        }
    });
}
