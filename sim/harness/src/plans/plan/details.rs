//! The details of a plan: what only some runs have.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use dacapo_core::{NodeName, ServiceName};
use dacapo_picture::words::count;
use dacapo_properties::Scenario;
use serde::{Deserialize, Serialize};

use super::{Linux, Plan, PlanError, StoreKind, TimeJump, Trial, planned};
use crate::basics::cast::Cast;

/// How long a run waits for its programs, unless the plan says otherwise.
const READY_WITHIN: Duration = Duration::from_secs(60);

/// The longest time in the details: a day.
const WAIT_MAX_US: u64 = 86_400_000_000;

/// What only some runs have. Times are in microseconds.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[expect(clippy::struct_excessive_bools, reason = "each is a field of saved plans")]
pub struct PlanDetails {
    /// How long the run waits for its programs before the time of the plan begins; see [`Plan::ready_within`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ready_within_us: Option<u64>,
    /// How long a customer waits for the answer of a program before it asks again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub patience_us: Option<u64>,
    /// What the wall clocks of programs show when the run begins, since 1970; by default the beginning of 2026.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub date_us: Option<u64>,
    /// When all wall clocks jump ahead together.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub time_jumps: Vec<TimeJump>,
    /// After a power cut of a program's machine, each sector of a torn write is old or new. Otherwise it may be noise.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub whole_sectors: bool,
    /// A power cut of a program's machine may lose any name whose folder was not synced, also where ext4 would not.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unordered_names: bool,
    /// If set, programs see how Linux always behaves: buffers fill up, a peer without power is silent, closed ports wait,
    /// folders are unsorted, and a reboot restarts the monotonic clock. The value holds the settings that vary between runs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub linux: Option<Linux>,
    /// A folder that a program uses without creating it is not created automatically.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub strict_folders: bool,
    /// The clients that run, each with the number of operations that it is told to do.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub clients: BTreeMap<NodeName, u64>,
    /// The revision of the simulator of programs for which the plan was drawn. It is only a label.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub revision: u32,
    /// The revision of the bus and of services for which the plan was drawn.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub bus_revision: u32,
    /// The requests of a recorded test, which are sent instead of operations.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trial: Option<Trial>,
    /// The container images of the services that ran one.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub images: BTreeMap<String, super::ImagePin>,
    /// The installed services that begin with the bytecode of the Python modules which their start imports.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub precompiled: BTreeSet<ServiceName>,
    /// The start of the programs, if other seeds have the same. Without it, the plan's own seed and settings decide the start.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shared_start: Option<SharedStart>,
    /// After each restore, the operator brings back what was lost.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub brings_back: Option<BringsBack>,
    /// Drawn faults of external services spare most calls.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub aims_at_calls: bool,
    /// Only those promises of the bus are judged that the code of a service can break. A violation is judged again without this.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub trusts_bus: bool,
    /// For statistics only: each operation's action, as its number in the list, or 0 for none. Ids and numbers count from 1.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub actions: Vec<u16>,
    /// Varies `math.random` and the new ids of services.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub salt: u32,
    /// After the faults, time jumps from timer to timer until the workflows rest.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub until_rest: bool,
    /// `until_rest` also applies if the workload lets time pass by itself.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub rests_after_jumps: bool,
    /// When the faults end, the wall clocks that drawn faults have moved are set right.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub clocks_recover: bool,
    /// Accepted violations of declared invariants, which would hide the one that this plan is about.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub passed_over: Vec<PassedOver>,
    /// The check that the plan has violated, if Dacapo no longer has it. A run that violates nothing else is undecided.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub removed_check: Option<String>,
}

/// All that the start of the programs depends on, besides the system. A run can therefore begin from a snapshot of that start.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SharedStart {
    /// It decides what is drawn until the programs are ready.
    pub seed: u64,
    /// The services that must listen by then. They stay if shrinking removes their requests.
    pub awaited: BTreeSet<ServiceName>,
}

/// How `dacapo restore --lost` is run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum BringsBack {
    /// With the former store.
    Store,
    /// With an export of it.
    Export,
    /// With the former store, and nothing that handlers have produced, so that they ask for their calls again.
    Inputs,
    /// With the former store and `--redeliver`.
    Repair,
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde hands it over by reference")]
fn is_zero(number: &u32) -> bool {
    *number == 0
}

impl PlanDetails {
    pub(super) fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

impl Plan {
    /// The requests of a recorded test, if it sends those.
    pub const fn trial(&self) -> Option<&Trial> {
        self.details.trial.as_ref()
    }

    pub const fn has_trial(&self) -> bool {
        self.details.trial.is_some()
    }

    /// This plan, for which all promises of the bus are judged.
    #[must_use]
    pub(crate) fn doubting_bus(mut self) -> Self {
        self.details.trusts_bus = false;
        self
    }

    /// This plan without the numbers of its actions.
    #[must_use]
    pub(crate) fn without_actions(mut self) -> Self {
        self.details.actions = Vec::new();
        self
    }

    /// Gives `math.random` and the new ids of services other values than other seeds have.
    pub fn draw_salt(&mut self) {
        let salt = crate::basics::draw::stateless(self.seed, "salt", &()) as u32;
        self.details.salt = salt;
    }

    /// How long a run of programs waits until those that customers use are ready. Only then does the time of the plan
    /// begin. Unless its details say otherwise, a plan with planned faults does not wait.
    pub fn ready_within(&self) -> Duration {
        match self.details.ready_within_us {
            Some(us) => Duration::from_micros(us),
            None if self.faults.iter().any(planned::is_planned) => Duration::ZERO,
            None => READY_WITHIN,
        }
    }

    /// The operations of its customers, and those that its clients are told to do.
    pub fn operation_count(&self) -> u64 {
        let PlanDetails { clients, trial, .. } = &self.details;
        let requests = self.operations.len() + trial.as_ref().map_or(0, |trial| trial.sent().count());
        clients.values().copied().fold(requests as u64, u64::saturating_add)
    }

    /// Describes the number of operations, as in `7 operations` or `7 operations of 2 clients`.
    pub fn operation_words(&self) -> String {
        let (customers, all) = (self.operations.len() as u64, self.operation_count());
        let operations = |n| count(n, "operation", "operations");
        let clients = match self.details.clients.len() {
            0 => return operations(all),
            clients => format!("{} of {}", operations(all - customers), count(clients as u64, "client", "clients")),
        };
        if customers == 0 { clients } else { format!("{} of customers, {clients}", operations(customers)) }
    }

    pub(super) fn check_details(&self, scenario: &dyn Scenario) -> Result<(), PlanError> {
        let PlanDetails { ready_within_us, patience_us, linux, clients, revision, trial, .. } = &self.details;
        if *revision > super::REVISION {
            return Err(PlanError::Malformed(format!(
                "the plan is of a later version of Dacapo (revision {revision}); run it with that version"
            )));
        }
        if !clients.is_empty() {
            let (mut cast, known) = (Cast::of(scenario, 0), scenario.clients());
            cast.services.retain(|(service, _)| known.contains(service));
            if let Some(client) = clients.keys().find(|client| !cast.instances().contains(client)) {
                return Err(PlanError::Malformed(format!(
                    "the plan has the client {client}, and the scenario has not"
                )));
            }
        }
        if let Some(value) = self.details.date_us.filter(|us| !super::date::DATES_US.contains(us)) {
            return Err(PlanError::Setting { setting: "date_us", value, range: "in the years 1980 to 2199" });
        }
        if self.settings.store == StoreKind::Disk && self.details.brings_back.is_some() {
            return Err(PlanError::Malformed("`brings_back` needs a store in memory".to_owned()));
        }
        self.check_time_jumps()?;
        trial.as_ref().map(|trial| trial.check(scenario)).transpose()?;
        linux.as_ref().map(Linux::check).transpose()?;
        for (setting, value, least, range) in [
            ("ready_within_us", ready_within_us, 0, "at most a day"),
            ("patience_us", patience_us, 1_000, "a millisecond to a day"),
        ] {
            if let Some(value) = value.filter(|value| !(least..=WAIT_MAX_US).contains(value)) {
                return Err(PlanError::Setting { setting, value, range });
            }
        }
        self.check_requests(scenario)
    }
}

/// Violations that do not count in a plan. They are accepted, and the plan is about another one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PassedOver {
    /// The name of the violated property.
    pub property: String,
    /// A pattern, as in an acceptance.
    pub message: String,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Settings, plans::plan::planned::at};

    fn plan() -> Plan {
        Plan { profile: "calm".to_owned(), ..Plan::empty("programs", 1, Settings::plain()) }
    }

    #[test]
    fn details_are_a_member_in_a_file_and_come_back() {
        let mut plan = plan();
        assert!(!plan.to_json().contains("details"));
        plan.details.patience_us = Some(5_000);
        let written: serde_json::Value = serde_json::from_str(&plan.to_json()).unwrap();
        assert_eq!((&written["profile"], &written["details"]["patience_us"]), (&"calm".into(), &5_000.into()));
        assert_eq!(Plan::from_json(&plan.to_json()), Ok(plan));
    }

    #[test]
    fn sectors_are_whole_only_where_the_file_says_so() {
        let mut plan = plan();
        assert!(!Plan::from_json(&plan.to_json()).unwrap().details.whole_sectors);
        plan.details.whole_sectors = true;
        assert!(Plan::from_json(&plan.to_json()).unwrap().details.whole_sectors);
    }

    #[test]
    fn planned_faults_keep_the_time_of_the_run() {
        assert_eq!(plan().ready_within(), READY_WITHIN);
        let mut planning = plan();
        planned::add(&mut planning, &[at(Duration::ZERO).crash("shop-0")]);
        assert_eq!(planning.ready_within(), Duration::ZERO);
        planning.details.ready_within_us = Some(7);
        assert_eq!(planning.ready_within(), Duration::from_micros(7));
    }
}
