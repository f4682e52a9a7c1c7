//! Writes the `/metrics` page: the counters, and the state of the process, the cluster and the services.

use std::sync::Arc;

use dacapo_core::bus::{Admin, AdminAnswer, ServiceStatus};
use dacapo_http::MetricsPage;

use super::{Metrics, SYSTEM_EVENTS, histogram::Histogram, waiting};
use crate::cluster::{Node, Role};
use crate::port::Space;
use crate::server::{
    permit::Permit,
    shared::{Phase, Shared},
    spans::Spans,
};

/// All metrics as text. While the bus recovers, the services are left out, since nothing is known about them.
pub(in crate::server) async fn text(shared: &Arc<Shared>, permit: Permit) -> String {
    let (services, overview) = match shared.phase() {
        Phase::Ready { .. } | Phase::Draining => match shared.admin(permit.clone(), Admin::Services).await {
            Ok(AdminAnswer::Services(services)) => (services, waiting::read(shared, permit).await),
            _ => (Vec::new(), None),
        },
        Phase::Recovering | Phase::Standby | Phase::Full | Phase::Closing | Phase::Dead => (Vec::new(), None),
    };
    let mut page = MetricsPage::new();
    write_process(shared, &mut page);
    if let Some(node) = shared.node() {
        write_cluster(shared, node, &mut page);
    }
    write_bus(&shared.metrics, &mut page);
    let spans_lost = shared.metrics.spans_dropped.get() + shared.config.spans.as_ref().map_or(0, Spans::lost);
    let help = "Spans that are lost: too many waited for the collector, or it refused them.";
    page.counter("dacapo_spans_dropped_total", help, spans_lost);
    write_services(shared, &services, &mut page);
    if let Some(overview) = &overview {
        waiting::write(overview, &mut page);
    }
    page.into_text()
}

fn write_process(shared: &Shared, page: &mut MetricsPage) {
    page.header("dacapo_build_info", "Always 1; the label tells the version.", "gauge");
    page.labelled("dacapo_build_info", "version", dacapo_core::RELEASE, 1);
    let (ready, term) = match shared.phase() {
        Phase::Ready { term } => (1, term.0),
        Phase::Standby => (0, shared.node().map_or(0, |node| node.knowledge.get().row.tenure.term.0)),
        Phase::Recovering | Phase::Full | Phase::Draining | Phase::Closing | Phase::Dead => (0, 0),
    };
    let full = u64::from(shared.phase() == Phase::Full);
    page.gauge("dacapo_disk_full", "1 while nothing is accepted because the disk is full.", full);
    page.gauge("dacapo_ready", "1 while the bus runs, 0 while it recovers, stands by or ends.", ready);
    page.gauge("dacapo_term", "Counts the starts and recoveries of the bus on this store; 0 while it recovers.", term);
    page.gauge("dacapo_position", "The end of the log.", shared.position.get().0);
    page.gauge("dacapo_connections", "WebSocket connections that are open.", shared.sockets() as u64);
    page.gauge(
        "dacapo_inbox_frames",
        "Frames that wait for the bus; an array counts as one.",
        shared.inbox_len() as u64,
    );
    page.header("dacapo_clock_jumps_total", "Jumps of the bus's clock by more than 10 s.", "counter");
    page.line("dacapo_clock_jumps_total", shared.clock_watch().count);
    if let Some(bytes) = resident_bytes() {
        page.gauge("process_resident_memory_bytes", "Memory of the process.", bytes);
    }
    if let Some(backup) = shared.port.latest_backup() {
        let lag = backup.lag(shared.world.clock.now().wall);
        page.duration("dacapo_backup_lag_seconds", "Time since a following backup last held everything.", lag);
    }
    if let Some(size) = shared.port.size() {
        page.header("dacapo_store_bytes", "The store's size on disk.", "gauge");
        page.labelled("dacapo_store_bytes", "file", "store", size.store_bytes);
        page.labelled("dacapo_store_bytes", "file", "wal", size.wal_bytes);
    }
    if let Some(Space { free_bytes, size_bytes }) = shared.port.space() {
        page.gauge("dacapo_disk_free_bytes", "Free space on the store's file system.", free_bytes);
        page.gauge("dacapo_disk_size_bytes", "The size of that file system.", size_bytes);
    }
}

fn write_cluster(shared: &Shared, node: &Node, page: &mut MetricsPage) {
    let (role, knowledge) = (node.role.get(), node.knowledge.get());
    page.header("dacapo_role", "1 for the role of this bus; halted means that the database has lost commits.", "gauge");
    page.labelled("dacapo_role", "role", "leader", u64::from(matches!(role, Role::Leader(_))));
    page.labelled("dacapo_role", "role", "standby", u64::from(role == Role::Standby && knowledge.problem.is_none()));
    page.labelled("dacapo_role", "role", "halted", u64::from(matches!(role, Role::Halted(_))));
    let lag = knowledge.row.end.position.0.saturating_sub(shared.position.get().0);
    page.gauge("dacapo_standby_lag_events", "Events of the log that this bus does not show yet.", lag);
    let skew = shared.clock_skew();
    let help = "How far this bus's clock is from the database's; 0 up to 5 s.";
    page.gauge("dacapo_clock_skew_seconds", help, skew.map_or(0, |skew| skew.by_ms / 1_000));
    let help = "How long timers wait for the database's clock while this bus leads.";
    page.gauge("dacapo_timers_delay_seconds", help, skew.map_or(0, |skew| skew.delay().as_secs()));
    let replication = node.replication.get();
    page.gauge("dacapo_database_up", "1 if the primary answers.", u64::from(replication.is_some()));
    let Some(replication) = replication else { return };
    let help = "Synchronous replicas that commits wait for in vain.";
    page.gauge("dacapo_replicas_missing", help, replication.missing() as u64);
    let help = "1 if the database can lose acknowledged events.";
    page.gauge("dacapo_replication_asynchronous", help, u64::from(replication.risk().is_some()));
    let lag = replication.replicas.iter().filter_map(|replica| replica.lag_bytes).max();
    page.gauge("dacapo_replicas", "Replicas that are connected to the primary.", replication.replicas.len() as u64);
    if let Some(lag) = lag {
        page.gauge("dacapo_replica_lag_bytes", "What the slowest replica has not replayed yet.", lag);
    }
}

fn write_bus(metrics: &Metrics, page: &mut MetricsPage) {
    for (name, help, counter) in [
        ("dacapo_restarts_total", "Times that the bus stopped and recovered.", &metrics.restarts),
        ("dacapo_publishes_total", "Batches that were sent to be published.", &metrics.publishes),
        ("dacapo_commits_failed_total", "Commits that failed.", &metrics.commits_failed),
        ("dacapo_events_total", "Events that entered the log.", &metrics.events),
        ("dacapo_completions_total", "Events that a service completed or skipped.", &metrics.completions),
        ("dacapo_deliveries_total", "Events that were handed to an owner.", &metrics.deliveries),
        ("dacapo_redeliveries_total", "Of these, not for the first time.", &metrics.redeliveries),
        ("dacapo_nacks_total", "Deliveries that their owner said had failed.", &metrics.nacks),
        ("dacapo_pauses_total", "Deliveries that their owner gave back for a pause.", &metrics.pauses),
        ("dacapo_conflicts_total", "Completions whose expectations or guards did not hold.", &metrics.conflicts),
        ("dacapo_fenced_total", "Answers to deliveries that were no longer their sender's.", &metrics.fenced),
        ("dacapo_rebuilds_total", "Rebuilds that were asked for.", &metrics.rebuilds),
        ("dacapo_rebuilds_done_total", "Rebuilds that have reached the end of the log.", &metrics.rebuilds_done),
        ("dacapo_frames_received_total", "Frames from instances and publishers.", &metrics.frames_received),
        ("dacapo_frames_sent_total", "Frames to them.", &metrics.frames_sent),
        ("dacapo_messages_malformed_total", "Messages that could not be decoded.", &metrics.messages_malformed),
        ("dacapo_connections_refused_total", "Connections beyond the limit.", &metrics.connections_refused),
        ("dacapo_readers_slow_total", "Connections closed because they did not read.", &metrics.readers_slow),
        (
            "dacapo_denied_total",
            "Requests and frames that no token, or not the one that was shown, allows.",
            &metrics.denied,
        ),
        (
            "dacapo_token_limits_total",
            "Connections and requests beyond what one token may have.",
            &metrics.token_limits,
        ),
        (
            "dacapo_paced_total",
            "Messages and requests that waited, because more came than a second allows.",
            &metrics.paced,
        ),
    ] {
        page.counter(name, help, counter.get());
    }
    page.header("dacapo_receipts_total", "Receipts by status.", "counter");
    for (status, counter) in [
        ("accepted", &metrics.receipts_accepted),
        ("duplicate", &metrics.receipts_duplicate),
        ("inconsistent", &metrics.receipts_inconsistent),
        ("refused", &metrics.receipts_refused),
        ("throttled", &metrics.receipts_throttled),
    ] {
        page.labelled("dacapo_receipts_total", "status", status, counter.get());
    }
    page.header("dacapo_system_events_total", "What happened to lanes and services, by type.", "counter");
    for (event_type, counter) in SYSTEM_EVENTS.iter().zip(&metrics.system_events) {
        page.labelled("dacapo_system_events_total", "type", event_type, counter.get());
    }
    histogram(page, "dacapo_commit_events", "Events in a commit.", &metrics.commit_events, 1);
    let help = "From handing a commit to the store until it is durable: the disk's sync, for the most part.";
    histogram(page, "dacapo_commit_duration_seconds", help, &metrics.commit_us, 1_000_000);
}

/// Computes one metric of a service.
type Figure<'a> = &'a dyn Fn(&ServiceStatus) -> u64;

fn write_services(shared: &Shared, services: &[ServiceStatus], page: &mut MetricsPage) {
    let end = shared.position.get();
    let connected = |service: &ServiceStatus| service.instances.iter().filter(|it| it.connected).count() as u64;
    let ready = |service: &ServiceStatus| service.instances.iter().filter(|it| it.connected && it.ready).count() as u64;
    let figures: [(&str, &str, &str, Figure<'_>); 8] = [
        (
            "dacapo_service_lag_events",
            "Positions between the service's frontier and the end of the log.",
            "gauge",
            &|service| end.0.saturating_sub(service.frontier.0),
        ),
        ("dacapo_service_pending_events", "Events in memory that are not done.", "gauge", &|service| {
            service.pending as u64
        }),
        ("dacapo_service_deliveries_open", "Deliveries that are not answered.", "gauge", &|service| {
            service.open as u64
        }),
        ("dacapo_service_lanes_behind", "Lanes that the frontier has passed.", "gauge", &|service| {
            service.lanes_behind as u64
        }),
        (
            "dacapo_service_lanes_parked",
            "Of these, parked lanes, which wait for a retry or a skip.",
            "gauge",
            &|service| service.lanes_parked as u64,
        ),
        ("dacapo_service_instances_connected", "Instances that are connected.", "gauge", &connected),
        ("dacapo_service_instances_ready", "Of these, those that take deliveries.", "gauge", &ready),
        (
            "dacapo_service_system_events_skipped",
            "System events that could not be handled, since the bus last started or recovered.",
            "gauge",
            &|service| service.system_events_skipped,
        ),
    ];
    for (name, help, kind, figure) in figures {
        page.header(name, help, kind);
        for service in services {
            page.labelled(name, "service", service.name.as_str(), figure(service));
        }
    }
}

/// The process's resident memory. `None` on a system without Linux's `/proc`.
fn resident_bytes() -> Option<u64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"))?;
    let kib: u64 = line.trim().strip_suffix("kB")?.trim().parse().ok()?;
    Some(kib << 10)
}

/// Writes a histogram, with its values divided by `per` to convert their unit.
fn histogram(page: &mut MetricsPage, name: &str, help: &str, histogram: &Histogram, per: u64) {
    page.header(name, help, "histogram");
    let (buckets, count, sum) = histogram.read();
    let bucket = format!("{name}_bucket");
    let in_unit = |size: u64| size as f64 / per as f64;
    for (bound, count) in buckets {
        page.labelled(&bucket, "le", &in_unit(bound).to_string(), count);
    }
    page.labelled(&bucket, "le", "+Inf", count);
    page.line(&format!("{name}_sum"), in_unit(sum));
    page.line(&format!("{name}_count"), count);
}
