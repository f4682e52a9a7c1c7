//! Makes sure that services look, in each run, as if they had started only once.
//!
//! A prepared service starts a second time in each run. That saves much time, and is correct if the second start changes no data.
//! So each preparation tries a second start once. If it has an effect, the service is *postponed*: its first start happens in each
//! run, as does that of the services that depend on it or call it. The rest, such as its database, are prepared again without it.
//!
//! `first_start: once` is obeyed. If the preparation needs a service, or fails without it, it stays prepared, with a warning.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
};

use dacapo_harness::Plan;
use dacapo_properties::Scenario;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{Engine, preparing::PreparedBase};
use crate::{
    prepared::{PreparedDisks, announce_once},
    run_request::{Preparation, RunRequest, SecondStart, Task},
    script::{Role, Table},
    system::{HostSpec, SystemSpec},
    tables::has_time_of_day,
};

/// The file, in the folder of a preparation, that caches its [`Verdict`].
const VERDICT_FILE: &str = "second-start.json";

/// A separate seed. With the seed of the first start, the second would generate the same ids.
const SEED: u64 = u64::from_be_bytes(*b"repeated");

/// What a second start has shown: a [`SecondStart`] whose table readings have been turned into effects.
#[derive(Debug, Default, Serialize, Deserialize)]
struct Verdict {
    /// What the second start of a host changes, by host index.
    effects: BTreeMap<usize, String>,
    /// Pairs of host indices: caller and callee.
    calls: BTreeSet<[usize; 2]>,
}

impl<S: Scenario> Engine<S> {
    /// Postpones services until no second start has an effect. `plan` is the preparation's plan.
    pub(super) fn ensure_one_start(&self, mut base: PreparedBase, plan: &Plan) -> io::Result<PreparedBase> {
        while let Some(prepared) = base.prepared.as_ref().filter(|_| base.system.hosts.iter().any(is_auto_prepared)) {
            let verdict = self.verdict(&base.system, prepared, plan)?;
            let postponed = verdict.postpone_hosts(&base.system);
            let Some(Ok(next)) = postponed.map(|system| self.prepare_system(system, plan)) else {
                // Nothing can be postponed, or the preparation fails without it. All hosts stay as they are.
                verdict.announce(&base.system.hosts, &base.system.hosts);
                break;
            };
            verdict.announce(&base.system.hosts, &next.system.hosts);
            base = next;
        }
        Ok(base)
    }

    fn verdict(&self, system: &SystemSpec, prepared: &PreparedDisks, plan: &Plan) -> io::Result<Verdict> {
        let file = prepared.folder.join(VERDICT_FILE);
        if let Ok(cached) = serde_json::from_slice(&fs::read(&file).unwrap_or_default()) {
            return Ok(cached);
        }
        let plan = Plan { seed: SEED, ..plan.clone() };
        let preparation = Preparation::Made(prepared.folder.clone());
        let verdict = self.try_second_start(&RunRequest::plain(plan, system.clone(), preparation, Task::StartAgain))?;
        // If the write fails or is incomplete, the next reader computes the same verdict again.
        let _ = fs::write(file, serde_json::to_vec(&verdict)?);
        Ok(verdict)
    }

    fn try_second_start(&self, request: &RunRequest) -> io::Result<Verdict> {
        let failed = |why: String| io::Error::other(format!("the second start in the preparation failed: {why}"));
        let run = self.run_unjudged(request, None);
        let run = run.map_err(|error| failed(error.to_string()))?;
        let Some(SecondStart { mut effects, calls, readings }) = run.second_start else {
            return Err(failed(run.end_reason()));
        };
        for (writers, mut raw) in readings {
            raw.dumps.retain(|dump| !dump.is_untouched());
            let reading = raw.finish(&|wanted| self.read_fixtures(request.clone(), &wanted));
            if let Some(table) = reading.tables.iter().find(|table| differs_beyond_times(table)) {
                effects.extend(writers.into_iter().map(|n| (n, format!("changes the table {}", table.name))));
            }
        }
        Ok(Verdict { effects, calls })
    }
}

impl Verdict {
    /// Returns the system with every host postponed that has an effect and can be postponed, or `None` if there is no such host.
    fn postpone_hosts(&self, system: &SystemSpec) -> Option<SystemSpec> {
        let hosts = &system.hosts;
        // The programs that come before a host with steps must be running during those steps.
        let last_with_steps = hosts.iter().rposition(|host| !host.steps.is_empty()).unwrap_or_default();
        let mut postponed = BTreeSet::new();
        for &n in self.effects.keys().filter(|n| is_auto_prepared(&hosts[**n])) {
            let group = self.with_dependents(n, hosts);
            let is_needed = |n: usize| n < last_with_steps && hosts[n].service != hosts[last_with_steps].service;
            if group.iter().all(|n| is_auto_prepared(&hosts[*n]) && !is_needed(*n)) {
                postponed.extend(group);
            }
        }
        let mut system = system.clone();
        for &n in &postponed {
            system.hosts[n].program.first_start.postpone();
        }
        (!postponed.is_empty()).then_some(system)
    }

    /// Returns the host `first` and all prepared hosts that cannot start without it.
    fn with_dependents(&self, first: usize, hosts: &[HostSpec]) -> BTreeSet<usize> {
        let (mut group, mut pending) = (BTreeSet::from([first]), vec![first]);
        while let Some(needed) = pending.pop() {
            let service = &hosts[needed].service;
            for (n, host) in hosts.iter().enumerate().filter(|(_, host)| host.first_start.is_prepared) {
                let depends = host.needs.iter().any(|(other, _)| other == service) || self.calls.contains(&[n, needed]);
                if (depends || host.service == *service) && group.insert(n) {
                    pending.push(n);
                }
            }
        }
        group
    }

    /// Prints, for each service whose second start has an effect, whether it was postponed.
    fn announce(&self, before: &[HostSpec], after: &[HostSpec]) {
        for (&n, effect) in self.effects.iter().filter(|(n, _)| is_auto_prepared(&before[**n])) {
            let service = &before[n].service;
            announce_once(&if after[n].first_start.is_prepared {
                format!(
                    "warning: runs see a second start of {service}, which {effect}. The preparation needs its first one; \
                     `first_start: once` under its `x-dacapo` accepts that"
                )
            } else {
                format!(
                    "a second start of {service} {effect}, so it has its first start in each run, with all that needs it \
                     (`first_start`)"
                )
            });
        }
    }
}

/// Whether a host is prepared although the user has not asked for it.
fn is_auto_prepared(host: &HostSpec) -> bool {
    host.first_start.is_prepared && !host.first_start.is_demanded
}

/// Whether a table has changed in more than timestamps. A start may harmlessly write its time into an existing row.
fn differs_beyond_times(table: &Table) -> bool {
    let without_times = |row: &Vec<Value>| {
        let cells = row.iter().zip(&table.columns).filter(|(_, column)| column.role != Role::Time);
        cells.map(|(value, _)| value.to_string()).filter(|text| !has_time_of_day(text)).collect::<Vec<_>>()
    };
    let [added, removed] = [&table.added, &table.removed].map(|rows| {
        let mut rows: Vec<_> = rows.iter().map(without_times).collect();
        rows.sort();
        rows
    });
    added != removed
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::script::Column;

    #[test]
    fn a_new_row_or_count_is_an_effect_and_a_new_time_is_none() {
        let differs = |removed: Value, added: Value| {
            let columns = vec![Column { name: String::new(), role: Role::Plain, is_key: false }; 2];
            let [removed, added] = [removed, added].map(|rows| serde_json::from_value(rows).unwrap());
            differs_beyond_times(&Table { columns, added, removed, ..Table::default() })
        };
        assert!(differs(json!([]), json!([[1, "00:00:01"]])));
        assert!(differs(json!([[1, "23:00:01"]]), json!([[2, "00:00:01"]])));
        assert!(!differs(json!([[1, "23:00:01"]]), json!([[1, "00:00:01"]])));
    }
}
