//! Many campaigns for one planted bug, and the search for the step that decides its run.

use serde_json::Value;

use crate::support::{
    code,
    planted::{lines, scratch},
    run, stdout,
};

#[test]
fn the_table_does_not_depend_on_the_workers() {
    let Some(scratch) = scratch("table") else { return };
    let table = |jobs: &str| {
        let arguments = [
            "bugs",
            "planted",
            "--bug",
            "debit-twice",
            "--bug",
            "id-window",
            "--campaigns",
            "3",
            "--shrink",
            "0s",
            "--jobs",
            jobs,
            "--json",
        ];
        let output = run(scratch.path(), &arguments);
        assert_eq!(code(&output), 0, "{}", stdout(&output));
        let without_time = |mut row: Value| {
            row.as_object_mut().expect("is one").remove("wall_s");
            row
        };
        lines(&stdout(&output), "planted").into_iter().map(without_time).collect::<Vec<_>>()
    };
    let one = table("1");
    assert_eq!(one.len(), 2);
    assert!(one.iter().all(|row| row["found"] == 3 && row["seeds_median"].is_u64()), "{one:?}");
    assert_eq!(one, table("3"));
}

#[test]
fn blame_names_a_step_before_the_one_at_which_a_promise_was_seen_broken() {
    let Some(scratch) = scratch("planted-blamed") else { return };
    let found = ["sim", "-n", "100", "--engine", "event", "--bug", "id-window", "--no-shrink", "--json"];
    let output = run(scratch.path(), &[&found[..], &["--operations", "40", "--lasting", "4s"]].concat());
    let bug = lines(&stdout(&output), "bug").pop().expect("it is kept");
    let id = bug["id"].as_str().expect("has an id");
    let output = run(scratch.path(), &["blame", id, "--samples", "12", "--time", "300s", "--json"]);
    assert_eq!(code(&output), 1, "{}", stdout(&output));
    let blame = lines(&stdout(&output), "blame").pop().expect("it is told");
    let (step, seen) = (blame["step"].as_u64(), blame["violated_at_step"].as_u64());
    assert!(step <= seen && step > Some(0), "{blame}");
    assert_eq!(blame["strayed"], 0, "every future shares its past");
    let share =
        |side: &str| blame[side]["failing"].as_f64().expect("a number") / blame[side]["of"].as_f64().expect("one");
    assert!(share("before") < share("after"), "{blame}");
}
