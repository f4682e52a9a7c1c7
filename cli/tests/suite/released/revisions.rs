//! A saved bug or a regression never looks fixed because its plan is of another revision, or because its check is gone.

use std::fs;

use super::{declared::copy_of, ends, json, put};
use crate::support::Scratch;

#[track_caller]
fn says(exit: i32, scratch: &Scratch, line: &str, words: &str) {
    let said = ends(exit, scratch, line).split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(said.contains(words), "{line}: {said}");
}

/// Today's simulator leads this shrunk power cut past its bug.
#[test]
#[cfg(target_os = "linux")]
fn a_shrunk_power_cut_is_shown_by_its_original_or_by_a_neighbour() {
    use crate::support::programs::{compiled, scratch};

    const CAMPAIGN: &str = "c302c72f/compose";
    let scratch = scratch("released-revisions");
    super::put_text("compose.yaml", &scratch.join("compose.yaml"));
    let Some(()) = compiled(&scratch, &[]) else { return };
    let bug = super::put_bug(CAMPAIGN, "written_is_there", &scratch);
    says(1, &scratch, &format!("replay {bug} --bugs bugs"), "it passes, but its original plan fails");
    says(1, &scratch, &format!("bugs promote {bug} --bugs bugs"), "the original plan");

    let saved = json(CAMPAIGN, "bug.json");
    fs::create_dir(scratch.join("regressions")).expect("can be made");
    fs::write(scratch.join("regressions/cut.json"), saved["small"]["plan"].to_string()).expect("is written");
    says(1, &scratch, "replay regressions/cut.json --bugs renewed", "it passes, but another timing fails");
    let mut renewed = fs::read_dir(scratch.join("renewed")).expect("is made").flatten().map(|file| file.path());
    let renewed = renewed.find_map(|file| dacapo_campaign::bugs::base::read(&file).ok()).expect("is saved");
    assert_eq!(renewed.plan.details.revision, dacapo_harness::plans::plan::REVISION);

    let flags = saved["scenario"].as_str().and_then(|name| name.strip_prefix("programs ")).expect("names its flags");
    let campaign = format!("sim {flags} -j1 --seeds 1 --no-shrink --bugs none");
    says(1, &scratch, &campaign, "still fails regressions/cut.json");
}

/// The bug was one of that release, but only the user can know that.
#[test]
fn a_bug_that_passes_on_unchanged_code_is_undecided() {
    let scratch = copy_of("transfers");
    let bug = json("0dad6746/transfers", "torn-bug.json");
    let [property, id] = ["property", "id"].map(|name| bug[name].as_str().expect("is a text"));
    fs::create_dir_all(scratch.join(".dacapo/bugs")).expect("can be made");
    put("0dad6746/transfers", "torn-bug.json", &scratch.join(format!(".dacapo/bugs/{property}-{id}.json")));
    for line in ["bugs rerun".to_owned(), format!("bugs promote {id}"), format!("replay {id}")] {
        says(3, &scratch, &line, "other timings showed nothing either");
    }
    assert!(!scratch.join("regressions").exists());
}

#[test]
fn a_regression_whose_invariant_is_gone_is_undecided() {
    const GONE: &str = "its check paid_or_expired is gone";
    let scratch = copy_of("expiry");
    fs::create_dir(scratch.join("regressions")).expect("can be made");
    put("72d3a031", "regression.json", &scratch.join("regressions/expired.json"));
    fs::write(scratch.join("invariants.lua"), "bus:invariant('other', function() return true end)")
        .expect("is written");
    says(3, &scratch, "replay regressions/expired.json", GONE);
    says(3, &scratch, "sim -j1 --seeds 2 --strict", GONE);
}

#[test]
fn a_campaign_is_inconclusive_for_a_regression_of_the_comparison_with_baselines() {
    let scratch = super::workflows::invoices();
    let script = scratch.join("services/billing.lua");
    let upgraded =
        fs::read_to_string(&script).expect("is read").replace(r#"("bank")"#, r#"("bank", { key_lifetime = 1e10 })"#);
    fs::write(script, upgraded).expect("is written");
    fs::create_dir(scratch.join("regressions")).expect("can be made");
    put("38c33229", "workflows/stuck.json", &scratch.join("regressions/stuck.json"));
    says(3, &scratch, "sim -j1 --seeds 2 --profile calm", "regressions/stuck.json: its check");
}
