//! The metrics of what waits: backlogs and their age, paused and failed calls, and timers.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use dacapo_core::bus::{Admin, AdminAnswer};
use tokio::time::timeout;

use crate::{
    overview::{FailedCalls, Log, Overview, ServiceOverview},
    server::{permit::Permit, shared::Shared},
};
use dacapo_http::MetricsPage;

/// Half of Prometheus's default scrape timeout, so that a store that hangs does not cost the other metrics too.
const DEADLINE: Duration = Duration::from_secs(5);

/// Computes one metric of a service.
type Figure<'a> = &'a dyn Fn(&ServiceOverview) -> u64;

/// Reads the overview. Returns `None` if the bus or its store does not answer in time.
pub(super) async fn read(shared: &Arc<Shared>, permit: Permit) -> Option<Overview> {
    let reading = async {
        let Ok(AdminAnswer::Waiting(facts)) = shared.admin(permit, Admin::Waiting).await else { return None };
        let (end, now) = (shared.position.get(), shared.world.clock.now().wall);
        Overview::read(&mut Log::Port(&*shared.port), &facts, &shared.sightings.get(), end, now).await.ok()
    };
    timeout(DEADLINE, reading).await.ok()?
}

pub(super) fn write(overview: &Overview, page: &mut MetricsPage) {
    let age = |service: &ServiceOverview| service.oldest.as_ref().map_or(0, |it| overview.age(it.since).as_secs());
    let figures: [(&str, &str, Figure<'_>); 7] = [
        ("dacapo_service_paused", "1 while an operator has paused the service.", &|it| u64::from(it.paused.is_some())),
        ("dacapo_service_backlog_events", "Events that the service takes and is not done with.", &|it| {
            it.backlog as u64
        }),
        ("dacapo_service_backlog_age_seconds", "How long the oldest of them has been in the log.", &age),
        ("dacapo_service_backlog_capped", "1 if backlog and age are lower bounds.", &|it| u64::from(it.capped)),
        ("dacapo_service_conflicts_in_a_row", "The most conflicts that one open delivery has met.", &|it| {
            u64::from(it.conflicts_in_a_row)
        }),
        ("dacapo_service_calls_paused", "Calls that have paused and have no response.", &|it| it.calls_paused as u64),
        ("dacapo_service_call_may_outlive_key", "1 if a call without a key lifetime has waited for 20 hours.", &|it| {
            u64::from(it.call_may_outlive_key)
        }),
    ];
    for (name, help, figure) in figures {
        page.header(name, help, "gauge");
        for service in &overview.services {
            page.labelled(name, "service", service.name.as_str(), figure(service));
        }
    }

    let name = "dacapo_calls_failed_total";
    page.header(name, "Calls that have ended without a 2xx.", "counter");
    write_failed_calls(overview, page, name, |calls| calls.count);
    let name = "dacapo_call_failed_timestamp_seconds";
    page.header(name, "When a call last ended in this way.", "gauge");
    write_failed_calls(overview, page, name, |calls| calls.time.0 / 1_000_000);

    let help = "Timers for keys that are more than 5 s late; at most 1,000 are counted.";
    page.gauge("dacapo_timers_overdue", help, overview.overdue_timers.len() as u64);
    let late = overview.overdue_timers.first().map_or(0, |timer| overview.age(timer.due).as_secs());
    page.gauge("dacapo_timers_overdue_seconds", "How late the earliest of them is.", late);
    let help = "Timers for keys whose event was refused in the last two days; at most 1,000 are counted.";
    page.gauge("dacapo_timers_failed", help, overview.failed_timers.len() as u64);

    let name = "dacapo_timers_untaken";
    page.header(name, "Timers of this type that fired in the last two days, and that no service takes.", "gauge");
    let mut by_type: BTreeMap<&str, u64> = BTreeMap::new();
    for timer in &overview.untaken_timers {
        *by_type.entry(timer.event_type.as_str()).or_default() += 1;
    }
    for (event_type, count) in by_type {
        page.labelled(name, "type", event_type, count);
    }

    let name = "dacapo_tick_failed_timestamp_seconds";
    page.header(name, "When a tick of this timer last failed, if that was in the last two days.", "gauge");
    for tick in &overview.failed_ticks {
        page.with_labels(name, &[("service", tick.service.as_str()), ("timer", &tick.timer)], tick.time.0 / 1_000_000);
    }
}

fn write_failed_calls(overview: &Overview, page: &mut MetricsPage, name: &str, figure: fn(&FailedCalls) -> u64) {
    for service in &overview.services {
        for calls in &service.failed_calls {
            let status = calls.status.map_or_else(|| "none".to_owned(), |status| status.to_string());
            let labels = [("service", service.name.as_str()), ("status", status.as_str()), ("effect", calls.effect())];
            page.with_labels(name, &labels, figure(calls));
        }
    }
}
