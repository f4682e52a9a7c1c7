//! Turns the facts about a lane into sentences: the reason for its state, what waits in it, and what to do.

use std::time::Duration;

use super::{Cause, Ground, LaneFacts, Live, OpenCall, OpenFacts, Outlook, SuspectFacts, Why, service::is_call_of};
use crate::{
    bus::{InstanceStatus, TypesStatus},
    call::Hold,
    duration,
    names::Version,
};

/// Explains the state of a lane.
pub fn explain(facts: &LaneFacts, ground: &Ground) -> Why {
    build_why(facts, ground, diagnose(facts, ground))
}

/// Like `explain`, but considers only the instances that take the type of the lane's first event.
pub fn explain_with_types(facts: &LaneFacts, ground: &Ground, types: &TypesStatus) -> Why {
    let mut facts = facts.clone();
    let first = ground.waiting.first();
    let taken = first.and_then(|first| types.types.iter().find(|taken| taken.event_type == first.event_type));
    let (Some(taken), Some(live)) = (taken, &mut facts.live) else { return explain(&facts, ground) };
    let some_are_connected = live.instances.iter().any(|instance| instance.connected);
    live.instances.retain(|instance| !instance.connected || taken.instances.contains(&instance.name));
    let (cause, mut why, mut help) = diagnose(&facts, ground);
    if cause == Cause::NoInstance && some_are_connected {
        let (LaneFacts { service, key, .. }, event_type) = (&facts, &taken.event_type);
        why = format!(
            "No connected instance of {service} takes {event_type}, so the lane {key} waits. No other lane is held up by it."
        );
        help = format!(
            "Start a release that takes it. Or give the type up, so that its events are passed over: dacapo types {service} \
             --give-up {event_type}"
        );
    }
    build_why(&facts, ground, (cause, why, help))
}

/// Adds to an explanation what the bus knows of the lane's call.
pub fn explain_call(mut why: Why, facts: &LaneFacts, ground: &Ground, call: &OpenCall) -> Why {
    let LaneFacts { service, key, .. } = facts;
    let Some(first) = ground.waiting.first() else { return why };
    let pause_ms = facts.live.as_ref().and_then(|live| live.backoff_ms).filter(|_| why.cause == Cause::BackingOff);
    match (&call.last_status, pause_ms) {
        (Some(reason), _) if !is_call_of(service, &first.event_type) => {
            let sentence = format!("An instance has given the event of the lane {key} of {service} back: {reason}.");
            let help = "The event comes again after a pause, and as soon as another instance is ready.".to_owned();
            why = build_why(facts, ground, (Cause::BackingOff, sentence, help));
        }
        (Some(status), Some(left_ms)) => {
            let sentence = format!(
                "The lane {key} of {service} pauses: the last attempt of its call ended with {status}. The next one is in {}. \
                 No other lane is held up by it.",
                format_ms(left_ms)
            );
            let help =
                "Mend that in the other system, or in your service's settings for it; the call then goes on by itself."
                    .to_owned();
            why = build_why(facts, ground, (Cause::BackingOff, sentence, help));
        }
        (Some(status), None) => why.why = format!("{} The last attempt of that call ended with {status}.", why.why),
        (None, _) => {}
    }
    if is_call_of(service, &first.event_type) {
        why.help = format!("{} `dacapo skip` gives the call up; its response is then an error.", why.help);
    }
    why
}

/// Adds to an explanation that the lane's service is paused, or whether its parked lane is retried.
pub fn explain_outlook(mut why: Why, facts: &LaneFacts, ground: &Ground, outlook: Outlook) -> Why {
    let LaneFacts { service, key, .. } = facts;
    if why.cause == Cause::Parked && outlook.is_probed {
        let next = outlook.next_probe_ms.map_or_default(|ms| format!(", the next in {}", format_ms(ms)));
        why.help = format!(
            "The bus retries the parked keys of {service} by itself, one at a time{next}. When one works, it tries all others. \
             `dacapo retry` does so now, and `dacapo skip` passes the event over for ever."
        );
    }
    let is_open = facts.live.as_ref().is_some_and(|live| live.open.is_some());
    if !outlook.is_paused || ground.waiting.is_empty() {
        return why;
    }
    if why.cause == Cause::Parked || is_open {
        why.why = format!("{} An operator has paused {service}, so nothing more is delivered.", why.why);
        return why;
    }
    if outlook.suspects_restore {
        let sentence = format!("The log may have been restored, so nothing of the lane {key} is delivered.");
        return build_why(
            facts,
            ground,
            (Cause::BackingOff, sentence, format!("{}.", crate::notice::restore_advice(service.as_str()))),
        );
    }
    let sentence = format!("An operator has paused {service}, so nothing of the lane {key} is delivered.");
    let mut help = format!("`dacapo pause --resume {service}` ends the pause.");
    if ground.waiting.first().is_some_and(|first| is_call_of(service, &first.event_type)) {
        help += " Until then, `dacapo skip` can give the call up; its response is then an error.";
    }
    build_why(facts, ground, (Cause::BackingOff, sentence, help))
}

fn build_why(facts: &LaneFacts, ground: &Ground, (cause, sentence, help): (Cause, String, String)) -> Why {
    let why = match describe_waiting(ground) {
        Some(waiting) => format!("{sentence} {waiting}"),
        None => sentence,
    };
    Why {
        service: facts.service.clone(),
        key: facts.key.clone(),
        cause,
        why,
        help,
        next_version: ground.waiting.first().map(|event| event.version).or(facts.next_version),
        waiting: ground.waiting.len(),
        more: ground.more,
        failures: facts.failures,
    }
}

/// A sentence about the lane's first event that is not done, and how many wait behind it.
fn describe_waiting(ground: &Ground) -> Option<String> {
    let first = ground.waiting.first()?;
    let behind = match (ground.waiting.len() - 1, ground.more) {
        (0, false) => "No later event waits behind it.".to_owned(),
        (1, false) => "One later event of the key waits behind it.".to_owned(),
        (count, more) => {
            format!("{}{count} later events of the key wait behind it.", if more { "More than " } else { "" })
        }
    };
    Some(format!(
        "The lane's first event that is not done is {} ({}, version {}, position {}). {behind}",
        first.id, first.event_type, first.version, first.position
    ))
}

/// The cause of a lane's state, a sentence that explains it, and a sentence of help.
fn diagnose(facts: &LaneFacts, ground: &Ground) -> (Cause, String, String) {
    let LaneFacts { service, key, .. } = facts;
    if ground.head.version == Version::ZERO {
        let why = format!("The key {key} has no event, so {service} has nothing to do on it.");
        return (Cause::NoEvents, why, "Check the key's spelling: GET /v1/keys lists all of them.".to_owned());
    }
    if let Some(reason) = &facts.parked
        && let Some(hold) = Hold::of(reason)
    {
        let why = format!("The lane {key} of {service} is parked, since {reason}.");
        return (Cause::Parked, why, format!("{}.", crate::notice::hold_advice(hold, service.as_str())));
    }
    if let Some(reason) = &facts.parked {
        let because = match facts.failures {
            0 => reason.clone(),
            failures => format!("its first event failed {}, the last time because: {reason}", times(failures)),
        };
        let why = format!(
            "The lane {key} of {service} is parked: {because}. Nothing of the lane is delivered, and no other lane is held up \
             by it."
        );
        let help = "Fix what makes the handler fail, then retry the lane; or skip its first event, which is for ever \
                    (`dacapo retry` or `dacapo skip`; POST /v1/services/{service}/lanes/{key}/retry or …/skip)."
            .replace("{service}", service.as_str())
            .replace("{key}", key.as_str());
        return (Cause::Parked, why, help);
    }
    if ground.waiting.is_empty() {
        return diagnose_idle(facts, ground);
    }
    match &facts.live {
        Some(live) => diagnose_live(facts, live, ground),
        None => diagnose_from_file(facts),
    }
}

fn diagnose_idle(facts: &LaneFacts, ground: &Ground) -> (Cause, String, String) {
    let LaneFacts { service, key, types, .. } = facts;
    let on_key: Vec<&str> = ground.head.by_type.iter().map(|(event_type, _)| event_type.as_str()).collect();
    let taken = types
        .iter()
        .filter(|it| on_key.contains(&it.event_type.as_str()) || it.event_type.as_str() == crate::store::EVERY_TYPE)
        .collect::<Vec<_>>();
    if taken.is_empty() {
        let takes: Vec<&str> = types.iter().map(|taken| taken.event_type.as_str()).collect();
        let why = format!(
            "{service} takes no type that the key {key} has events of: the key has {}, the service takes {}.",
            format_list(&on_key),
            format_list(&takes)
        );
        let help =
            "If it should take them, start a release that does. For the events that are there already: dacapo types \
             {service} --from-beginning TYPE"
                .replace("{service}", service.as_str());
        return (Cause::NotSubscribed, why, help);
    }
    let later: Vec<String> = taken
        .iter()
        .filter(|taken| taken.since.0 > 0)
        .map(|taken| format!("{} only after position {}", taken.event_type, taken.since))
        .collect();
    let since = if later.is_empty() { String::new() } else { format!(" It takes {}.", later.join(", ")) };
    let why = format!(
        "The lane {key} of {service} is idle and complete: every event of it that the service takes is done, up to the \
         key's head, version {}.{since}",
        ground.head.version
    );
    let help = "There is nothing to do on this lane. Its workflow may still wait for another key, a call or a timer; \
                `dacapo why` lists those.";
    (Cause::Idle, why, help.to_owned())
}

fn diagnose_live(facts: &LaneFacts, live: &Live, ground: &Ground) -> (Cause, String, String) {
    let LaneFacts { service, key, .. } = facts;
    if let Some(open) = &live.open {
        return diagnose_open(facts, live, open);
    }
    if let Some(left_ms) = live.backoff_ms {
        let why = format!(
            "The lane {key} of {service} backs off after {}: it is delivered again in {}. After {} failures it is parked.",
            failures(facts.failures),
            format_ms(left_ms),
            live.failures_max
        );
        let help = "See in the service's log why its handler fails; the lane goes on by itself once it does not.";
        return (Cause::BackingOff, why, help.to_owned());
    }
    let connected: Vec<&InstanceStatus> = live.instances.iter().filter(|instance| instance.connected).collect();
    if connected.is_empty() {
        let away = match live.instances.len() {
            0 => String::new(),
            count => format!(" ({count} disconnected, and may reconnect within the grace period)"),
        };
        let why =
            format!("No instance of {service} is connected{away}, so nothing of the lane {key} can be delivered.");
        return (Cause::NoInstance, why, format!("Start an instance of {service}."));
    }
    let ready: Vec<&&InstanceStatus> = connected.iter().filter(|instance| instance.ready).collect();
    if ready.is_empty() {
        let names: Vec<&str> = connected.iter().map(|instance| instance.name.as_str()).collect();
        let why = format!(
            "{} of {service} {} connected and {} not said `ready`: an instance that rebuilds its state takes no delivery.",
            format_list(&names),
            if names.len() == 1 { "is" } else { "are" },
            if names.len() == 1 { "has" } else { "have" },
        );
        let help = "Wait until the rebuild is over; if it does not end, see the instance's log.";
        return (Cause::Rebuilding, why, help.to_owned());
    }
    let first = ground.waiting.first().map_or_default(|event| event.position);
    // Without a `next_version`, the bus has no lane for this key yet.
    if facts.next_version.is_none() && first > live.loaded {
        let why = format!(
            "{service} is catching up: it has read the log up to position {}, and the log ends at {}.",
            live.loaded, ground.end
        );
        let help = "Wait, or start more instances: the window of events in memory moves on as they are completed.";
        return (Cause::CatchingUp, why, help.to_owned());
    }
    if let Some(suspect) = &live.suspect {
        let why = format!(
            "The lane {key} of {service} waits for its turn among the suspects. {} Each instance has one of them at a time, so \
             that the next disconnect tells which one it is.",
            describe_suspect(*suspect)
        );
        return (Cause::BackingOff, why, SUSPECT_HELP.to_owned());
    }
    let owner = live.owner.as_ref().and_then(|owner| connected.iter().find(|instance| instance.name == *owner));
    let full = |instance: &InstanceStatus| instance.open >= instance.credit as usize;
    if let Some(owner) = owner
        && full(owner)
    {
        let why = format!(
            "The lane {key} of {service} is owned by {}, which has {} open and no credit left.",
            owner.name,
            deliveries(owner.open)
        );
        let help = "Raise the instance's credit, or find out why it does not answer what it has.";
        return (Cause::NoCredit, why, help.to_owned());
    }
    if owner.is_none() && ready.iter().all(|instance| full(instance)) {
        let why = format!(
            "The lane {key} of {service} waits for an owner: every ready instance ({}) has as much open as its credit \
             allows.",
            ready.len()
        );
        return (Cause::NoCredit, why, "Raise the instances' credit, or start another one.".to_owned());
    }
    let why = format!("The lane {key} of {service} is not blocked: its next event is about to be delivered.");
    (Cause::OnItsWay, why, "Ask again in a moment.".to_owned())
}

fn diagnose_open(facts: &LaneFacts, live: &Live, open: &OpenFacts) -> (Cause, String, String) {
    let LaneFacts { service, key, .. } = facts;
    let owner = live.owner.as_ref().map_or("an instance that has left", |owner| owner.as_str());
    if open.in_the_bus {
        let why = format!(
            "The lane {key} of {service} waits for a commit: {owner} has its first event since {}, and the bus has it in hand.",
            format_ms(open.since_ms)
        );
        return (Cause::Committing, why, "Ask again in a moment; if it stays, see the disk's latency.".to_owned());
    }
    let deadline = match open.deadline_ms {
        Some(left_ms) => format!(" If it neither answers nor extends, it loses the lane in {}.", format_ms(left_ms)),
        None => String::new(),
    };
    if !open.conflict.is_empty() {
        let heads: Vec<String> = open.conflict.iter().map(|head| format!("{} at {}", head.key, head.version)).collect();
        let why = format!(
            "{owner} has the first event of the lane {key} of {service} since {}, and its last completion met other versions \
             than it expected ({}): it is to read up to them and handle the event again.{deadline}",
            format_ms(open.since_ms),
            heads.join(", ")
        );
        let help = "Others write what this handler reads. If it happens all the time, let it read less, or let one key \
                    gather what they write.";
        return (Cause::Conflict, why, help.to_owned());
    }
    if let Some(suspect) = &live.suspect {
        let why = format!(
            "{owner} has the first event of the lane {key} of {service} since {}, attempt {}. {}{deadline}",
            format_ms(open.since_ms),
            open.attempt,
            describe_suspect(*suspect)
        );
        return (Cause::Delivered, why, SUSPECT_HELP.to_owned());
    }
    let count = if open.count > 1 { format!(" ({} in a row)", deliveries(open.count)) } else { String::new() };
    let why = format!(
        "The lane {key} of {service} is delivered to {owner} since {}{count}, attempt {}, and not answered yet.{deadline}",
        format_ms(open.since_ms),
        open.attempt
    );
    (Cause::Delivered, why, format!("If it takes too long, see what {owner} is doing."))
}

const SUSPECT_HELP: &str = "See in the service's log how its instances ended: a handler that ends its process, or uses up its \
                            memory, does so again.";

fn describe_suspect(suspect: SuspectFacts) -> String {
    let SuspectFacts { disconnects, disconnects_max } = suspect;
    format!(
        "That event was open when an instance disconnected, {} in a row, so it may be what ends them; after {disconnects_max} \
         its lane is parked.",
        times(disconnects)
    )
}

fn diagnose_from_file(facts: &LaneFacts) -> (Cause, String, String) {
    let LaneFacts { service, key, .. } = facts;
    let failed = match facts.failures {
        0 => String::new(),
        count => format!(" Its first event failed {} so far.", times(count)),
    };
    let why = format!(
        "The lane {key} of {service} is not parked, and not everything of it is done.{failed} A file does not tell who has \
         it: owners, open deliveries and back-offs are in the bus's memory only."
    );
    (Cause::NotInTheFile, why, "Ask the running bus: dacapo why --bus URL.".to_owned())
}

fn format_list(names: &[&str]) -> String {
    match names {
        [] => "none".to_owned(),
        names => names.join(", "),
    }
}

fn times(count: u32) -> String {
    match count {
        1 => "once".to_owned(),
        count => format!("{count} times"),
    }
}

fn failures(count: u32) -> String {
    match count {
        1 => "1 failure".to_owned(),
        count => format!("{count} failures"),
    }
}

fn deliveries(count: usize) -> String {
    match count {
        1 => "1 delivery".to_owned(),
        count => format!("{count} deliveries"),
    }
}

fn format_ms(ms: u64) -> String {
    duration::show(Duration::from_millis(ms))
}
