//! The workflow of the guide for Python, from its blocks: as it is shown, and with the bug that the page proposes.

use std::fs;

use dacapo_testkit::repeats;

use super::pages::Page;
use crate::support::{code, programs::python_with, run, scratch_for_programs, stderr, stdout, trial::assert_prints};

const CHECK_OF_STATE: &str = r#"if await step.state(event.key) == "Placed":"#;

#[test]
fn the_workflow_in_python_holds_until_its_timeout_ignores_the_state() {
    let Some(python) = python_with(&["dacapo", "fastapi", "uvicorn"]) else { return };
    let (scratch, page) = (scratch_for_programs("readme-python"), Page::of("docs/guides/python-and-typescript.md"));
    let save = |file: &str, text: &str| fs::write(scratch.join(file), text).expect("is saved");
    let service = page.block("service").join("\n");
    save("shop.py", &service);
    save("invariants.lua", &page.block("invariants").join("\n"));
    save("workload.lua", &page.block("workload").join("\n").replace(".venv/bin/python", &python));
    let simulate = |seeds| {
        let output = run(scratch.path(), &["sim", "--seeds", seeds, "--no-shrink"]);
        (code(&output), stdout(&output) + &stderr(&output))
    };
    assert_prints(&simulate(repeats("4", "20")), 0, &["passed: "]);

    assert!(service.contains(CHECK_OF_STATE));
    save("shop.py", &service.replace(CHECK_OF_STATE, "if True:"));
    assert_prints(&simulate("20"), 1, &["follows the ending", "in timed_out, which emits"]);
}
