//! Plans of strict campaigns with calls, and the variants of their workflows.

use std::fs;

use super::{SINCE_0_5, ends, put, put_text};
use crate::support::Scratch;

/// A folder with the billing that `released/make` has tested.
pub(super) fn invoices() -> Scratch {
    let scratch = Scratch::new("released-invoices");
    fs::create_dir(scratch.join("services")).expect("can be made");
    put_text("invoices/services/billing.lua", &scratch.join("services/billing.lua"));
    put_text("invoices/workload.lua", &scratch.join("workload.lua"));
    scratch
}

#[test]
fn a_plan_whose_check_is_gone_is_undecided() {
    for release in SINCE_0_5 {
        let scratch = invoices();
        put(release, "workflows/stuck.json", &scratch.join("plan.json"));
        assert!(ends(3, &scratch, "replay plan.json").contains("ends_as_in_baseline"), "{release}");
    }
}

#[test]
fn a_strict_plan_of_0_5_is_judged_like_one_of_today() {
    let scratch = invoices();
    put(SINCE_0_5[0], "workflows/restore.json", &scratch.join("plan.json"));
    assert!(ends(1, &scratch, "replay plan.json").contains("VIOLATED one_key_per_intent"));
}

#[test]
fn the_variants_of_a_release_mark_the_workflows_of_a_store() {
    for release in SINCE_0_5 {
        let scratch = Scratch::new("released-variants");
        put(release, "workflows/variants.json", &scratch.join("variants.json"));
        put(release, "workflows/log.store", &scratch.join("bus.db"));
        let said = ends(0, &scratch, "export bus.db --variants variants.json -o endings.json");
        assert!(said.contains("stranded counts as `completed`"), "{said}");
        let endings = fs::read_to_string(scratch.join("endings.json")).expect("is written");
        assert!(endings.contains("\"reached\""), "{release}: {endings}");
    }
}
