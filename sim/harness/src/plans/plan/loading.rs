//! Turns the plan of any release into today's. No other code knows how the versions differ.
//!
//! A loaded plan runs with today's behaviour. Its revisions stay as labels, since it may then take another course than the
//! one in which it has failed.

use std::collections::BTreeMap;

use dacapo_core::planted::Bug;
use dacapo_properties::{Operation, Scenario};
use dacapo_service::Method;
use serde::Deserialize;
use serde_json::{Map, Value};

use super::{BUS_REVISION, Plan, PlanDetails, PlanError, REVISION, Settings, Trial, VERSION, rest::has_bus};
use crate::plans::fault::{Family, Fault, Harm};

/// Members of `details` that stored plans may have, and that mean nothing any more.
const DROPPED_DETAILS: [&str; 7] = [
    "couriers_doubt",
    "one_clock",
    "states_together",
    "strict_keys",
    "strict_own_keys",
    "strict_update",
    "final_reads",
];

/// The member of `details` with which a plan asked for a check, and the name of that check.
const REMOVED_CHECK: (&str, &str) = ("ending", "ends_as_in_baseline");

/// A plan of any version, as it stands in a file.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "a plan")]
pub(super) struct StoredPlan {
    version: u32,
    seed: u64,
    scenario: String,
    profile: String,
    settings: Settings,
    details: Option<Map<String, Value>>,
    mask: BTreeMap<Family, u32>,
    operations: Vec<Operation>,
    faults: Vec<Fault>,
    bug: Option<Bug>,
}

impl TryFrom<StoredPlan> for Plan {
    type Error = String;

    fn try_from(stored: StoredPlan) -> Result<Self, String> {
        let StoredPlan { version, seed, scenario, profile, settings, details, mask, operations, faults, bug } = stored;
        check_version(version).map_err(|error| error.to_string())?;
        let mut details =
            load_details(details.unwrap_or_default(), version).map_err(|error| format!("{error}, in `details`"))?;
        // Up to version 3, each power cut may lose any name whose folder was not synced.
        details.unordered_names |= version <= 3 && faults.iter().any(|it| matches!(it.what, Harm::PowerCut { .. }));
        // Version 2 has no details, so only the scenario's name tells a plan of programs.
        if version == 2 && scenario.starts_with("programs ") {
            details.linux.get_or_insert_default();
        }
        let operations = operations.into_iter().map(load_operation).collect();
        Ok(Self { version: VERSION, seed, scenario, profile, settings, details, mask, operations, faults, bug })
    }
}

impl Plan {
    /// Reads a plan's JSON text, of any version.
    pub fn from_json(text: &str) -> Result<Self, PlanError> {
        // The version comes first, since a later one may have members that are unknown here.
        check_version(serde_json::from_str::<FileVersion>(text).map_err(not_a_plan)?.version)?;
        serde_json::from_str(text).map_err(not_a_plan)
    }

    /// Whether it was drawn for a simulator or a bus that behaved otherwise. A pass then does not show that its bug is fixed.
    pub fn is_of_other_revision(&self, scenario: &dyn Scenario) -> bool {
        self.clone().with_todays_revision(scenario) != *self
    }

    /// This plan with the labels of one that is drawn today. That is true of a plan that has just been seen to fail.
    #[must_use]
    pub fn with_todays_revision(mut self, scenario: &dyn Scenario) -> Self {
        let PlanDetails { revision, bus_revision, trial, .. } = &mut self.details;
        if !has_bus(scenario) || scenario.has_programs_on_bus() {
            *revision = REVISION;
        }
        match trial {
            Some(trial) => trial.revision = Trial::REVISION,
            None if has_bus(scenario) => *bus_revision = BUS_REVISION,
            None => {}
        }
        self
    }
}

/// The version of a plan or a bug, which can be read before the rest.
#[derive(Deserialize)]
pub struct FileVersion {
    pub version: u32,
}

#[expect(clippy::needless_pass_by_value, reason = "`map_err` hands it over by value")]
pub fn not_a_plan(error: serde_json::Error) -> PlanError {
    PlanError::Malformed(format!(
        "this is not a plan: {error}; use a file that `dacapo sim --report` or `dacapo shrink` has written"
    ))
}

pub fn check_version(version: u32) -> Result<(), PlanError> {
    if (1..=VERSION).contains(&version) { Ok(()) } else { Err(PlanError::Version(version)) }
}

/// Up to version 6, a `PATCH` is a `POST` whose details name the method.
fn load_operation(operation: Operation) -> Operation {
    match operation.details.method.clone() {
        Some(name) if operation.method == Method::Post => operation.with_method(&name),
        _ => operation,
    }
}

fn load_details(mut members: Map<String, Value>, version: u32) -> serde_json::Result<PlanDetails> {
    members.retain(|name, _| !DROPPED_DETAILS.contains(&name.as_str()));
    if let Some(Value::Object(trial)) = members.get_mut("trial") {
        trial.remove("is_strict");
    }
    // A stored plan may name the reason for its rest.
    if let Some(until_rest @ Value::String(_)) = members.get_mut("until_rest") {
        *until_rest = true.into();
    }
    let (member, check) = REMOVED_CHECK;
    let asks_for_check = members.remove(member).is_some_and(|sought| !sought.is_null());
    let mut details: PlanDetails = serde_json::from_value(members.into())?;
    if asks_for_check {
        details.removed_check = Some(check.to_owned());
    }
    // The times of versions 1 and 2 count from the start of the run, and not from when its programs are ready.
    if version <= 2 {
        details.ready_within_us.get_or_insert(0);
    }
    if let Some(trial) = &mut details.trial {
        trial.upgrade();
    }
    Ok(details)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use serde_json::json;

    use super::*;

    fn load(version: u32, details: &Value) -> Result<Plan, PlanError> {
        let mut file = json!(Plan::empty("shop", 1, Settings::plain()));
        (file["version"], file["details"]) = (version.into(), details.clone());
        Plan::from_json(&file.to_string())
    }

    #[test]
    fn a_plan_of_any_version_is_saved_as_one_of_today_and_keeps_its_revision() {
        for version in 1..=VERSION {
            let details = json!({ "bus_revision": 1, "couriers_doubt": true, "one_clock": true, "final_reads": [] });
            let plan = load(version, &details).unwrap();
            assert_eq!((plan.version, plan.details.bus_revision), (VERSION, 1));
            assert_eq!(Plan::from_json(&plan.to_json()), Ok(plan));
        }
    }

    #[test]
    fn a_plan_of_a_strict_campaign_is_like_any_other() {
        let strict = json!({ "until_rest": "strict", "strict_keys": true, "trial": { "is_strict": true } });
        assert_eq!(load(6, &strict).unwrap(), load(6, &json!({ "until_rest": true, "trial": {} })).unwrap());
    }

    #[test]
    fn the_times_of_the_first_two_versions_count_from_the_start_of_the_run() {
        let waits = |version| load(version, &Value::Null).unwrap().ready_within() > Duration::ZERO;
        assert_eq!([1, 2, 3].map(waits), [false, false, true]);
    }

    #[test]
    fn a_patch_of_version_6_stays_a_patch() {
        let mut file = json!(Plan::empty("shop", 1, Settings::plain()));
        let mut patch = json!(Operation::post("shop", "/orders/1"));
        patch["details"] = json!({ "method": "PATCH" });
        (file["version"], file["operations"]) = (6.into(), json!([patch]));
        assert_eq!(Plan::from_json(&file.to_string()).unwrap().operations, [Operation::patch("shop", "/orders/1")]);
    }

    #[test]
    fn a_plan_remembers_that_its_check_is_gone() {
        let plan = load(6, &json!({ "ending": { "what": "stops after Billed" } })).unwrap();
        let saved_again = Plan::from_json(&plan.to_json()).unwrap();
        assert_eq!(saved_again.details.removed_check.as_deref(), Some("ends_as_in_baseline"));
    }

    #[test]
    fn an_unknown_member_is_named_unless_the_version_is_a_later_one() {
        let error = load(VERSION, &json!({ "patience": 5 })).unwrap_err().to_string();
        assert!(error.contains("unknown field `patience`") && error.contains("in `details`"), "{error}");
        assert_eq!(load(VERSION + 1, &json!({ "patience": 5 })), Err(PlanError::Version(VERSION + 1)));
    }
}
