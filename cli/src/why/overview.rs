//! Prints the overview as text. Keys that wait for the same reason share a paragraph, so that hundreds fit on a screen.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_backends::overview::{FailedTick, Overview, ServiceOverview, WaitingTimer};
use dacapo_core::{Key, WallTime, duration, limits::PAGE_EVENTS_MAX, readable::readable, why::WaitingEvent};
use dacapo_picture::{
    calendar,
    words::{count, grouped},
};
use dacapo_terminal::{Terminal, strong};

/// Keys, grouped by the reason for which they wait.
#[derive(Default)]
struct Groups<'a>(BTreeMap<String, Group<'a>>);

#[derive(Default)]
struct Group<'a> {
    keys: Vec<&'a str>,
    earliest: Option<WallTime>,
}

pub(super) fn print(terminal: &Terminal, overview: &Overview) {
    if overview.services.is_empty() {
        terminal.line("No service is registered.");
    }
    for service in &overview.services {
        print_service(terminal, overview, service);
        print_keys(terminal, overview, service);
        print_unknown_calls(terminal, overview, service);
        print_failed_calls(terminal, overview, service);
        terminal.line("");
    }
    print_timers(terminal, overview);
}

fn print_service(terminal: &Terminal, overview: &Overview, service: &ServiceOverview) {
    let events = count(service.backlog as u64, "event waits", "events wait");
    let backlog = match (service.backlog, service.capped) {
        (_, true) => format!("at least {events}"),
        (0, false) => "no event waits".to_owned(),
        (_, false) => events,
    };
    terminal.line(format_args!("{}: {backlog}", strong(&service.name)));
    if let Some(pause) = &service.paused {
        let (age, name) = (duration::show(overview.age(pause.since)), &service.name);
        terminal.status("paused", format_args!("{pause}, {age} ago; `dacapo pause --resume {name}` ends that"));
    }
    if let Some(instances) = &service.instances {
        let names: Vec<String> = instances.iter().map(ToString::to_string).collect();
        terminal.status("instances", if names.is_empty() { "none is connected".to_owned() } else { names.join(", ") });
    }
    if let Some(WaitingEvent { key, event_type, position, since, .. }) = &service.oldest {
        let age = duration::show(overview.age(*since));
        terminal.status("oldest", format_args!("{event_type} of {key} at position {position}, for {age}"));
    }
    if let Some(why) = &service.why {
        terminal.status("why", readable(&why.why));
        terminal.status("to do", &why.help);
    }
    for model in overview.stale_read_models.iter().filter(|model| model.service == service.name) {
        let age = duration::show(overview.age(model.time));
        terminal.status("stale", format_args!("the read model {model} (reported {age} ago)"));
    }
}

pub(crate) fn print_parked(terminal: &Terminal, overview: &Overview, service: &ServiceOverview) {
    let mut parked = Groups::default();
    for key in &service.parked {
        parked.add(key.reason.clone(), &key.key, key.since);
    }
    parked.print(terminal, overview, "parked");
    if service.keys_parked > service.parked.len() {
        terminal.status("", format_args!("{} keys are parked in all", grouped(service.keys_parked as u64)));
    }
}

fn print_keys(terminal: &Terminal, overview: &Overview, service: &ServiceOverview) {
    print_parked(terminal, overview, service);
    if let Some(advice) = service.advice_on_parked() {
        terminal.status("", advice);
    }
    let mut calls = Groups::default();
    for call in &service.calls {
        calls.add(call.last_status.as_deref().unwrap_or("no response yet").to_owned(), &call.key, call.since);
    }
    calls.print(terminal, overview, if service.is_courier { "calls" } else { "held" });
    // A call that has had a response, and still waits, has paused. The list may hold only some of them.
    if service.calls_paused > service.calls.iter().filter(|call| call.last_status.is_some()).count() {
        terminal.status("", format_args!("{} keys have paused in all", grouped(service.calls_paused as u64)));
    }
}

fn print_unknown_calls(terminal: &Terminal, overview: &Overview, service: &ServiceOverview) {
    if service.call_may_outlive_key {
        let warning = "the oldest call is not repeated safely without a key lifetime; set the external service's \
                       key_lifetime, or `dacapo skip` the call";
        terminal.status("warning", warning);
    }
    let (mut unknown, mut listed) = (Groups::default(), BTreeSet::new());
    // Each pair of a key and a reason is listed once.
    for call in service.unknown_calls.iter().filter(|call| listed.insert((&call.key, &call.why))) {
        unknown.add(call.why.clone(), &call.key, Some(call.time));
    }
    unknown.print(terminal, overview, "unknown");
    if !service.unknown_calls.is_empty() {
        terminal
            .status("", "these calls have ended; one stays listed until a call with its idempotency key settles it");
    }
    if service.unknown_calls_capped {
        terminal.status("", "only the latest were read; the events `$CallUnknown` and `$Skipped` have all");
    }
}

fn print_failed_calls(terminal: &Terminal, overview: &Overview, service: &ServiceOverview) {
    let is_listed = |key: &Key| service.unknown_calls.iter().any(|call| call.key == *key);
    for calls in &service.failed_calls {
        // These were printed as unknown calls already.
        if calls.in_doubt && calls.keys.iter().all(is_listed) {
            continue;
        }
        let status = calls.status.map_or_else(|| "no status".to_owned(), |status| format!("status {status}"));
        let (number, age) = (count(calls.count, "call", "calls"), duration::show(overview.age(calls.time)));
        let keys: Vec<&str> = calls.keys.iter().map(Key::as_str).collect();
        let text = format!(
            "{number} ended with {status} since the bus started, the last {age} ago; latest keys: {}",
            keys.join(", ")
        );
        terminal.status(calls.effect(), readable(&text));
    }
}

fn print_timers(terminal: &Terminal, overview: &Overview) {
    let state = match overview.overdue_timers.len() {
        _ if overview.timers_held => "none fires on this fork".to_owned(),
        0 => "none is overdue".to_owned(),
        // A full page means that there may be more.
        PAGE_EVENTS_MAX => format!("at least {} are overdue", grouped(PAGE_EVENTS_MAX as u64)),
        overdue => count(overdue as u64, "is overdue", "are overdue"),
    };
    terminal.line(format_args!("{}: {state}", strong("Timers")));
    if let Some(skew) = overview.clock_skew {
        terminal.status("clock", skew);
    }
    for jump in &overview.clock_jumps {
        terminal.status("clock", jump);
    }
    let mut overdue = Groups::default();
    for timer in &overview.overdue_timers {
        overdue.add(format!("{} of {}", timer.name, timer.source), &timer.key, Some(timer.due));
    }
    overdue.print(terminal, overview, "overdue");
    print_next_timers(terminal, overview);
    print_untaken_timers(terminal, overview);
    let mut failed = Groups::default();
    for timer in &overview.failed_timers {
        failed.add(format!("{} of {}: {}", timer.name, timer.source, timer.reason), &timer.key, Some(timer.time));
    }
    failed.print(terminal, overview, "failed");
    if overview.past_timers_capped {
        terminal.status("", "only the latest failed and untaken timers were read; `dacapo events` has all");
    }
    for FailedTick { service, timer, cause, time, .. } in &overview.failed_ticks {
        let (timer, age) = (readable(timer), duration::show(overview.age(*time)));
        terminal.status("failed", format_args!("{timer} of {service}, {age} ago: the tick {}", cause.words()));
    }
    if overview.failed_ticks_capped {
        terminal.status("", "only the latest reports were read; `dacapo events 'type:$TickFailed'` has all");
    }
}

fn print_untaken_timers(terminal: &Terminal, overview: &Overview) {
    let mut waiting = Groups::default();
    for timer in overview.waiting_timers().filter(|timer| overview.untaken_types.contains(&timer.event_type)) {
        let reason =
            format!("{} of {} will fire {}, which no service takes", timer.name, timer.source, timer.event_type);
        waiting.add(reason, &timer.key, None);
    }
    waiting.print(terminal, overview, "untaken");
    let mut fired = Groups::default();
    for timer in &overview.untaken_timers {
        let reason = format!("{} of {} has fired {} to no service", timer.name, timer.source, timer.event_type);
        fired.add(reason, &timer.key, Some(timer.time));
    }
    fired.print(terminal, overview, "untaken");
    if !overview.untaken_timers.is_empty() {
        terminal.status("to do", "to have those events handled, run this, and start a release that takes their type:");
        terminal.command("", "dacapo types SERVICE --add TYPE --from-beginning TYPE");
    }
}

fn print_next_timers(terminal: &Terminal, overview: &Overview) {
    const SHOWN_MAX: usize = 5;
    for WaitingTimer { name, source, key, due, .. } in overview.next_timers.iter().take(SHOWN_MAX) {
        let (time, date) = (duration::show(overview.time_until(*due)), calendar::show(*due));
        terminal.status("next", readable(&format!("{name} of {source} for {key} at {date}, in {time}")));
    }
    if overview.next_timers.len() > SHOWN_MAX {
        let more = grouped((overview.next_timers.len() - SHOWN_MAX) as u64);
        terminal.status("", format_args!("and {more} more, which --json lists"));
    }
    if overview.next_timers_capped {
        terminal.status("", "only the earliest timers of all services were read; --key shows all of one key");
    }
}

impl<'a> Groups<'a> {
    fn add(&mut self, reason: String, key: &'a Key, since: Option<WallTime>) {
        let group = self.0.entry(reason).or_default();
        group.keys.push(key.as_str());
        group.earliest = group.earliest.into_iter().chain(since).min();
    }

    fn print(&self, terminal: &Terminal, overview: &Overview, label: &str) {
        for (reason, Group { keys, earliest }) in &self.0 {
            let number = count(keys.len() as u64, "key", "keys");
            let age = earliest.map(|since| format!(", for up to {}", duration::show(overview.age(since))));
            let text = format!("{reason} ({number}{}): {}", age.unwrap_or_default(), keys.join(", "));
            terminal.status(label, readable(&text));
        }
    }
}
