//! Makes sure that runs see services which have started once.
//!
//! A prepared service starts a second time in each run. That saves much time, and is right if the second start changes no data.
//! So it is tried once for each preparation. A service whose second start has an effect is *postponed*: it has its first start in
//! each run, as have those that depend on it or call it. The others, such as its database, are prepared again without it.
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

use super::{Engine, preparing::Basis};
use crate::{
    prepared::{PreparedDisks, announce_once},
    run_request::{Preparation, RunRequest, SecondStart, Task},
    script::{ParsedPlan, Role, Table},
    system::{HostSpec, SystemSpec},
    tables::has_time_of_day,
};

/// The file in the result of a preparation that keeps its [`Verdict`].
const VERDICT: &str = "second-start.json";

/// With the seed of the first start, a second one would draw the same ids.
const SEED: u64 = u64::from_be_bytes(*b"repeated");

/// What a second start has shown. The fields are those of [`SecondStart`], with the rows judged.
#[derive(Debug, Default, Serialize, Deserialize)]
struct Verdict {
    effects: BTreeMap<usize, String>,
    calls: BTreeSet<[usize; 2]>,
}

impl<S: Scenario> Engine<S> {
    /// Postpones services until no second start has an effect. `plan` is that of the preparation.
    pub(super) fn started_once(&self, mut basis: Basis, plan: &ParsedPlan) -> io::Result<Basis> {
        while let Some(prepared) = basis.prepared.as_ref().filter(|_| basis.system.hosts.iter().any(is_by_default)) {
            let verdict = self.verdict(&basis.system, prepared, plan)?;
            let Some(system) = verdict.postponing(&basis.system) else {
                verdict.announce(&basis.system.hosts, &basis.system.hosts);
                break;
            };
            let Ok(next) = self.basis_of(system, plan) else {
                verdict.announce(&basis.system.hosts, &basis.system.hosts);
                break;
            };
            verdict.announce(&basis.system.hosts, &next.system.hosts);
            basis = next;
        }
        Ok(basis)
    }

    fn verdict(&self, system: &SystemSpec, prepared: &PreparedDisks, plan: &ParsedPlan) -> io::Result<Verdict> {
        let file = prepared.folder.join(VERDICT);
        if let Ok(kept) = serde_json::from_slice(&fs::read(&file).unwrap_or_default()) {
            return Ok(kept);
        }
        let (plan, preparation) =
            (ParsedPlan::new(Plan { seed: SEED, ..Plan::clone(plan) }), Preparation::Made(prepared.folder.clone()));
        let verdict = self.start_again(&RunRequest::plain(plan, system.clone(), preparation, Task::StartAgain))?;
        // Whoever does not find the file whole comes to the same verdict again.
        let _ = fs::write(file, serde_json::to_vec(&verdict)?);
        Ok(verdict)
    }

    fn start_again(&self, request: &RunRequest) -> io::Result<Verdict> {
        let failed = |why: String| io::Error::other(format!("the second start in the preparation failed: {why}"));
        let run = self.run_unjudged(request, None);
        let run = run.map_err(|error| failed(error.to_string()))?;
        let Some(SecondStart { mut effects, calls, readings }) = run.second_start else {
            return Err(failed(run.why_it_ended()));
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
    /// The system in which all are postponed that have to be and can be; none if that is nobody.
    fn postponing(&self, system: &SystemSpec) -> Option<SystemSpec> {
        let hosts = &system.hosts;
        // All programs before one with steps run during those.
        let last_with_steps = hosts.iter().rposition(|host| !host.steps.is_empty()).unwrap_or_default();
        let mut postponed = BTreeSet::new();
        for &n in self.effects.keys().filter(|n| is_by_default(&hosts[**n])) {
            let group = self.with_dependents(n, hosts);
            let is_needed = |n: usize| n < last_with_steps && hosts[n].service != hosts[last_with_steps].service;
            if group.iter().all(|n| is_by_default(&hosts[*n]) && !is_needed(*n)) {
                postponed.extend(group);
            }
        }
        let mut system = system.clone();
        for &n in &postponed {
            system.hosts[n].program.first_start.postpone();
        }
        (!postponed.is_empty()).then_some(system)
    }

    /// A host, and all prepared ones that cannot start without it.
    fn with_dependents(&self, first: usize, hosts: &[HostSpec]) -> BTreeSet<usize> {
        let (mut group, mut waiting) = (BTreeSet::from([first]), vec![first]);
        while let Some(needed) = waiting.pop() {
            let service = &hosts[needed].service;
            for (n, host) in hosts.iter().enumerate().filter(|(_, host)| host.first_start.is_prepared) {
                let depends = host.needs.iter().any(|(other, _)| other == service) || self.calls.contains(&[n, needed]);
                if (depends || host.service == *service) && group.insert(n) {
                    waiting.push(n);
                }
            }
        }
        group
    }

    /// Tells the user what became of the services.
    fn announce(&self, before: &[HostSpec], after: &[HostSpec]) {
        for (&n, effect) in self.effects.iter().filter(|(n, _)| is_by_default(&before[**n])) {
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

/// Whether a host is prepared although nobody has asked for that.
fn is_by_default(host: &HostSpec) -> bool {
    host.first_start.is_prepared && !host.first_start.is_demanded
}

/// A start may note its time in a row that is there.
fn differs_beyond_times(table: &Table) -> bool {
    let timeless = |row: &Vec<Value>| {
        let cells = row.iter().zip(&table.columns).filter(|(_, column)| column.role != Role::Time);
        cells.map(|(value, _)| value.to_string()).filter(|text| !has_time_of_day(text)).collect::<Vec<_>>()
    };
    let [added, removed] = [&table.added, &table.removed].map(|rows| {
        let mut rows: Vec<_> = rows.iter().map(timeless).collect();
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
