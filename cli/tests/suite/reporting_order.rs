//! When a failure is reported, and which runs come before that.

use std::fs;

use crate::{
    readme::commands::example,
    support::{Scratch, code, planted::lines, run, stderr, stdout, write},
};

/// A report fits a screen of so many rows.
pub(crate) const ROWS_MAX: usize = 35;

/// The rows that a text takes in 100 columns.
pub(crate) fn rows_on_screen(text: &str) -> usize {
    text.lines().map(|line| line.chars().count().div_ceil(100).max(1)).sum()
}

const SERVICE: &str = r#"bus:register("shop")
bus:add_route("/orders/{id}", POST, function(_, _, args)
  bus:send("Placed", args.id, true, nil, {})
  return 201
end)
"#;

/// Seven of its requests are needed, and nothing says which.
const WORKLOAD: &str = r#"bus:workload(function()
  local all = {}
  for id = 1, 24 do all[id] = { service = "shop", path = "/orders/" .. id, at = id / 20 } end
  return all
end)
local thirds = 0
bus:invariant("few", function(event)
  if event.type == "Placed" and event.key % 3 == 0 then thirds = thirds + 1 end
  return thirds < 7, "too many"
end)
"#;

fn shop(scratch: Scratch) -> Scratch {
    write(&scratch, "services/shop.lua", SERVICE);
    write(&scratch, "workload.lua", WORKLOAD);
    scratch
}

#[track_caller]
fn failing(shop: &Scratch, line: &str) -> (String, String) {
    let output = run(shop, &line.split(' ').collect::<Vec<_>>());
    assert_eq!(code(&output), 1, "{output:?}");
    (stderr(&output), stdout(&output))
}

#[cfg(target_os = "linux")]
#[test]
fn programs_are_reported_first_and_shrunk_for_a_few_runs_from_which_shrink_goes_on() {
    let shop = shop(crate::support::scratch_for_programs("telling-programs"));
    let sim = "sim --with-bus --services services --program idle=sleep\t1000 --workload workload.lua --profile calm --lasting 2s --seeds 1";
    let (progress, report) = failing(&shop, sim);
    let (story, _) = progress.split_once("for up to 30 runs").expect(&progress);
    assert!(story.contains("VIOLATED few"), "{progress}");
    assert_eq!(report.matches("VIOLATED").count(), 1, "{report}");
    let id = report.split_whitespace().find(|word| word.starts_with("bug-")).expect("is saved");
    assert!(report.contains(&format!("shrink {id}")) && report.contains("stopped early"), "{report}");

    let (progress, _) = failing(&shop, &format!("{sim} --no-shrink"));
    let (before_seeds, _) = progress.split_once(&format!("That is the run of {id}")).expect(&progress);
    assert!(before_seeds.contains("VIOLATED few") && !before_seeds.contains("failed seed"), "{progress}");

    let (_, report) = failing(&shop, &format!("shrink {id} --time 1ms"));
    assert!(report.contains("not shrunk") && report.contains("operations"), "{report}");
    assert!(!report.contains("24 operations"), "{report}");
}

#[test]
fn a_replay_leaves_faults_out_one_by_one_and_a_campaign_does_not() {
    let tried_without_faults = |verb: &str| {
        let line = format!("{verb} --faults slow-pair --lasting 1s --json");
        let (_, objects) = failing(&shop(Scratch::new("telling-faults")), &line);
        let violation = &lines(&objects, "violation")[0]["violation"];
        assert!(violation["story"].as_array().is_some_and(|story| !story.is_empty()), "{violation}");
        violation["without_faults"].as_bool()
    };
    let verbs = ["replay 1", "sim --seed 1 --no-shrink", "sim --seed 1"];
    assert_eq!(verbs.map(tried_without_faults), [Some(true), None, None]);
}

#[test]
fn the_bug_of_the_readme_fits_a_screen_and_its_replay_has_every_detail() {
    let scratch = example("telling-screen");
    let (_, report) = failing(&scratch, "sim --jobs 1");
    assert!(rows_on_screen(&report) <= ROWS_MAX, "{report}");
    let tellings_of_fault =
        |text: &str| text.matches("moves all clocks").count() + text.matches("a timer fires").count();
    assert_eq!(tellings_of_fault(&report), 1, "{report}");

    let id = report.split_whitespace().find(|word| word.starts_with("bug-")).expect("is saved");
    let (_, replay) = failing(&scratch, &format!("replay {id}"));
    for detail in ["The requests, in order:", "a fault begins", "open at Placed", "Seen at step"] {
        assert!(replay.contains(detail) && !report.contains(detail), "{detail}: {report}{replay}");
    }
}

#[test]
fn requests_that_only_set_things_up_share_a_line() {
    let shop = shop(Scratch::new("telling-set-up"));
    let workload = WORKLOAD.replace("1, 24", "1, 9").replace("thirds < 7, \"too many\"", "thirds < 3, event.key");
    fs::write(shop.join("workload.lua"), workload).expect("is written");
    let (_, report) = failing(&shop, "sim --profile calm --seed 1 --no-shrink");
    assert!(report.contains("8 requests set things up: POST /orders/1, POST /orders/2,"), "{report}");
    assert_eq!(report.matches("POST /orders/9").count(), 1, "{report}");
}
