//! The guides' examples in TypeScript: all fit the client's types, and the workflow behaves as its twin in Python does.

use std::{fs, os::unix::fs::symlink, path::Path, process::Command};

use dacapo_testkit::repeats;

use super::pages::{Page, root};
use crate::support::{
    Scratch, dacapo,
    languages::{built, printed},
    scratch_for_programs,
    trial::assert_prints,
};

const GUIDE: &str = "docs/guides/python-and-typescript.md";
const PAGES_WITH_EXAMPLES: [&str; 2] = [GUIDE, "docs/guides/timers.md"];
const CHECK_OF_STATE: &str = r#"if ((await step.state(event.key)) === "Placed")"#;

/// Makes a project with the settings of a template, and with the client that is already built.
pub(crate) fn project(template: &Path, client: &Path) -> Scratch {
    let scratch = scratch_for_programs("readme-typescript");
    for file in ["package.json", "tsconfig.json"] {
        fs::copy(template.join(file), scratch.join(file)).expect("is copied");
    }
    fs::create_dir(scratch.join("node_modules")).expect("is made");
    symlink(client, scratch.join("node_modules/dacapo")).expect("is linked");
    for package in ["node_modules/@types", "node_modules/express"] {
        symlink(client.join(package), scratch.join(package)).expect("is linked");
    }
    scratch
}

#[test]
fn the_examples_compile_and_the_workflow_holds_until_its_timeout_ignores_the_state() {
    let Some(built) = built() else { return };
    let client = Path::new(&built).join("typescript");
    let (scratch, guide) = (project(&root().join("cli/src/new/typescript"), &client), Page::of(GUIDE));
    let save = |file: &str, text: &str| fs::write(scratch.join(file), text).expect("is saved");

    let examples = PAGES_WITH_EXAMPLES.iter().flat_map(|page| Page::of(page).blocks_in("typescript"));
    for (number, example) in examples.enumerate() {
        save(&format!("example-{number}.ts"), &example);
    }
    save("given.d.ts", include_str!("given.d.ts"));
    save("shop.ts", &guide.block("twin of the service").join("\n"));
    let mut compiler = Command::new(client.join("node_modules/.bin/tsc"));
    assert_prints(&printed(compiler.current_dir(scratch.path())), 0, &[]);

    // The two campaigns take a minute of processor time.
    if !repeats(false, true) {
        return;
    }
    let mut workload = guide.block("twin of the flags");
    workload.extend(guide.block("workload").into_iter().skip(1));
    save("workload.lua", &workload.join("\n"));
    save("invariants.lua", &guide.block("invariants").join("\n"));
    let simulate = |seeds: &str| printed(dacapo(scratch.path()).args(["sim", "--seeds", seeds, "--no-shrink"]));
    assert_prints(&simulate("4"), 0, &["passed: "]);

    let compiled = fs::read_to_string(scratch.join("dist/shop.js")).expect("is compiled");
    assert!(compiled.contains(CHECK_OF_STATE));
    save("dist/shop.js", &compiled.replace(CHECK_OF_STATE, "if (true)"));
    assert_prints(&simulate("20"), 1, &["VIOLATED order", "follows the ending"]);
}
