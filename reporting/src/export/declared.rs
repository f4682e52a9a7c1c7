//! Exports the variants of declared workflows as JSON. The file has all members of the file for guessed workflows.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_check::{Selection, Snapshot, State, Variant};
use dacapo_picture::calendar;
use dacapo_service::invariants::Path;
use serde_json::{Value, json};

use super::workflows::EXAMPLES_MAX;
use crate::{
    log::{Log, LogError},
    workflows::{Campaigns, InCampaign},
};

/// The file has at most this many variants of each workflow. Violated and stuck ones come first, and then the commonest.
const VARIANTS_MAX: usize = 2_000;

pub(crate) fn json(
    log: &mut Log,
    snapshot: &Snapshot<'_>,
    selection: Selection,
    campaigns: &Campaigns,
) -> Result<Value, LogError> {
    let (all, mut variants) = (snapshot.variants(selection, &State::ALL)?, Vec::new());
    for of_workflow in all.chunk_by(|one, next| one.declaration == next.declaration) {
        let total: u64 = of_workflow.iter().map(|variant| variant.count).sum();
        for variant in of_workflow.iter().take(VARIANTS_MAX) {
            let mut entry = variant_json(snapshot, variant, campaigns)?;
            entry["share"] = json!(variant.count as f64 / total as f64);
            entry["examples"] = examples(log, snapshot, variant, selection)?.into();
            variants.push(entry);
        }
    }
    let end = snapshot.position();
    Ok(json!({
        "read": { "first": 1, "last": end, "log_end": end, "has_older": false },
        "begun_earlier": 0,
        "grouping": "declared",
        "invariants": snapshot.rows()?,
        "variants_left_out": all.len() - variants.len(),
        "variants": variants,
    }))
}

fn variant_json(snapshot: &Snapshot<'_>, variant: &Variant, campaigns: &Campaigns) -> Result<Value, LogError> {
    let (workflow, path) = (&snapshot.rules.list()[variant.declaration].name, snapshot.path(variant)?);
    let (simulated, run) = match campaigns.judge_path(workflow, &path, variant.state) {
        InCampaign::Unknown => ("unknown", None),
        InCampaign::Failed(run) => ("failed", Some(run)),
        InCampaign::Reached(run) => ("reached", Some(run)),
        InCampaign::NotEnded => ("not_ended", None),
        InCampaign::Never => ("never", None),
    };
    let state = match variant.state {
        State::Violated => "violated",
        State::Stuck => "stopped",
        State::Open => "pending",
        State::Waiting => "waiting",
        State::Accepted => "accepted",
        State::NotJudged => "unknown",
        State::Satisfied => "completed",
    };
    // The empty members have a meaning only for guessed workflows.
    let stopped =
        json!({ "at": path.last(), "expected": "", "expected_from": "", "awaits_request": false, "went_on": 0 });
    Ok(json!({
        "workflow": workflow,
        "path": path,
        "variant": without_order(&path),
        "state": state,
        "waits_for": null,
        "stopped": (variant.state == State::Stuck).then_some(stopped),
        "count": variant.count,
        "median_us": variant.median_us,
        "longest_us": variant.longest_us,
        "simulated": simulated,
        "seed": run.map(|run| run.seed),
        "replay": run.map(|run| &run.replay),
    }))
}

fn without_order(path: &Path) -> Value {
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    for step in &path.steps {
        *counts.entry(step.as_str()).or_default() += 1;
    }
    let steps: BTreeSet<&str> = counts.keys().copied().collect();
    let repeated: Vec<_> = steps.iter().filter(|step| counts[**step] > 1).collect();
    json!({ "begins": path.steps.first(), "ends": path.last(), "steps": steps, "repeated": repeated })
}

fn examples(
    log: &mut Log,
    snapshot: &Snapshot<'_>,
    variant: &Variant,
    selection: Selection,
) -> Result<Vec<Value>, LogError> {
    let mut examples = Vec::new();
    for example in snapshot.examples(variant, selection, 0, EXAMPLES_MAX)? {
        let correlation = log.at(example.first)?.map(|first| first.correlation.clone());
        examples.push(json!({ "key": example.id, "correlation": correlation, "since": calendar::show(example.since) }));
    }
    Ok(examples)
}
