//! Read models that fail or are behind, as their instances have reported.
//!
//! Only the latest report of each counts, and only while it is fresh. A running bus also leaves out instances that have ended.

use std::{collections::BTreeSet, fmt};

use dacapo_core::{
    ServiceName, WallTime,
    read_model::{self, Condition, Report},
    readable::readable,
    store::StoreError,
    why::ServiceFacts,
};
use serde::{Deserialize, Serialize};

use super::{Log, timers};

/// An instance repeats its report each minute, so a report older than this is from an instance that has ended.
const MAX_AGE_US: u64 = 3 * 60 * 1_000_000;

/// A read model that fails or is behind in one instance.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct StaleReadModel {
    /// Its service.
    pub service: ServiceName,
    /// What its instance has reported.
    #[serde(flatten)]
    pub report: Report,
    /// When that was.
    pub time: WallTime,
}

impl fmt::Display for StaleReadModel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Report { name, instance, condition, position, .. } = &self.report;
        let name = readable(name);
        if *condition == Condition::Failing {
            write!(f, "{name} fails at position {position} in {instance}, whose output has the error")
        } else {
            write!(f, "{name} is behind at position {position} in {instance}")
        }
    }
}

/// Reads the latest page of reports.
pub(super) async fn stale(
    log: &mut Log<'_>,
    services: &[ServiceFacts],
    now: WallTime,
) -> Result<Vec<StaleReadModel>, StoreError> {
    let (events, _) = timers::recent(log, timers::latest_first(read_model::REPORTED), 1, now).await?;
    let (mut seen, mut stale) = (BTreeSet::new(), Vec::new());
    for event in events {
        let Ok(report) = event.data.to::<Report>() else { continue };
        let Some(service) = services.iter().find(|it| it.name.as_str() == event.source.as_str()) else { continue };
        let is_latest = seen.insert((service.name.clone(), report.instance.clone(), report.name.clone()));
        let is_fresh = now.0.saturating_sub(event.time.0) <= MAX_AGE_US;
        if is_latest && is_fresh && report.condition != Condition::Current && may_run(service, &report) {
            stale.push(StaleReadModel { service: service.name.clone(), report, time: event.time });
        }
    }
    Ok(stale)
}

/// Whether the instance that sent a report may still be running. Without a bus that is unknown, so this returns true.
fn may_run(service: &ServiceFacts, report: &Report) -> bool {
    let Some(instances) = &service.instances else { return true };
    instances.iter().any(|it| it.name == report.instance && it.incarnation == report.incarnation)
}
