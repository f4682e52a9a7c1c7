//! Describes trace records as sentences of one line each, for the story of a failure in a test or on the command line.

use std::fmt::{self, Write as _};

use crate::{
    Receipt, Timestamp,
    readable::readable,
    store::Commit,
    trace::{Frame, Record, What},
    wire::{FromBus, ReadWhat, ToBus},
};

use serde::{Deserialize, Serialize};

/// Longer texts are cut; the whole record is in the trace file.
pub(crate) const TEXT_CHARS_MAX: usize = 160;

/// A record in words.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoryLine {
    /// The record's number in the trace.
    pub step: u64,
    /// When, in microseconds of the run.
    pub at_us: u64,
    /// The node that did it.
    pub node: String,
    /// What happened.
    pub text: String,
}

/// `  step 812   12.345s  accounts-1   completes …`
impl fmt::Display for StoryLine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let at = Timestamp(self.at_us).to_string();
        write!(f, "  step {:<6} {at:>9}  {:<16} {}", self.step, self.node, self.text)
    }
}

/// Describes a record in words.
pub fn line(record: &Record) -> StoryLine {
    let text = match &record.what {
        What::Said { text } if record.node.as_str() == "simulator" => reword_simulator(text),
        what => describe(what),
    };
    StoryLine {
        step: record.step,
        at_us: record.at.0,
        node: record.node.to_string(),
        text: shortened(&readable(&text)),
    }
}

/// Rewords what the simulator does in a trial. The recorded text is part of a fingerprint, so it cannot change.
fn reword_simulator(recorded: &str) -> String {
    if let Some(what) = recorded.strip_prefix("holds ") {
        format!("pauses {what}")
    } else if let Some(refusal) = recorded.strip_suffix("the provider is unavailable") {
        format!("{refusal}the external service is unavailable")
    } else if recorded == "releases what it has held" {
        "ends the pause".to_owned()
    } else {
        recorded.to_owned()
    }
}

fn shortened(text: &str) -> String {
    match text.char_indices().nth(TEXT_CHARS_MAX) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}

fn describe(what: &What) -> String {
    match what {
        What::Started { incarnation } => format!("starts, incarnation {incarnation}"),
        What::Stopped { reason } => format!("stops: {reason}"),
        What::Draining {} => "shuts down, and delivers nothing more".to_owned(),
        What::Found { commit } => format!("finds {} events in its store", commit.events.len()),
        What::Full {} => "finds the disk full, and throttles until there is space".to_owned(),
        What::Restored { recovered, .. } => {
            format!("a backup is restored, whose log ends at position {}", recovered.position)
        }
        What::Followed { recovered, completions, .. } => {
            format!("the following backup holds {} events and {} completions", recovered.position, completions.len())
        }
        What::Stored { term, position, completions } => {
            format!("opens a store with {position} events and {completions} completions, and gets term {term}")
        }
        What::LogReplaced { as_of, position } => {
            format!(
                "an older copy replaces the store: the log ends at position {position} again, as after step {as_of}"
            )
        }
        What::OperationSent { operation, attempt, service, method, path, body } => {
            format!("asks {service} (operation {operation}, attempt {attempt}): {method} {path} {body}")
        }
        What::OperationAnswered { operation, status, body, .. } => {
            format!("gets a response (operation {operation}): {status} {body}")
        }
        What::OperationUnknown { operation, error, .. } => {
            format!("does not learn the outcome of operation {operation}: {error}")
        }
        // An operation names itself as the reason if it has waited for an event in vain.
        What::OperationSkipped { operation, because } if operation == because => {
            format!("skips operation {operation}, since the event that it waits for has not come")
        }
        What::OperationSkipped { operation, because } => {
            format!("skips operation {operation}, since {because} is gone")
        }
        What::FrameSent { frame, .. } => format!("sends {}", describe_frame(frame)),
        What::FrameReceived { frame, .. } => format!("receives {}", describe_frame(frame)),
        What::Connected { connection } => format!("connection {connection} opens"),
        What::Showed { connection, token: Some(token), rights } => {
            format!("connection {connection} shows the token {token}, which allows: {rights}")
        }
        What::Showed { connection, token: None, .. } => format!("connection {connection} shows no token"),
        What::Disconnected { connection } => format!("connection {connection} ends"),
        What::CommitSubmitted { sequence, events, completions } => {
            format!("submits commit {sequence}: {events} events, {completions} completions")
        }
        What::CommitDurable { commit } => format!("commit {} is durable: {}", commit.sequence, describe_commit(commit)),
        What::CommitFailed { sequence, error } => format!("commit {sequence} fails: {error}"),
        What::Recovered { recovered } => {
            format!("recovers with term {} at position {}", recovered.term, recovered.position)
        }
        What::HandlerBegun { service, position, token } => {
            format!("{service} handles {position}, attempt {}, epoch {}", token.attempt, token.epoch)
        }
        What::RouteRan { idempotency_key, route, .. } => {
            format!("{route} responds to {idempotency_key}, and writes nothing")
        }
        What::HandlerChecked { flaw: Some(flaw), .. } => flaw.clone(),
        What::HandlerChecked { position, .. } => format!("the handler of {position} was checked: no flaw"),
        What::HandlerEnded { service, position, outcome, .. } => format!("{service} has handled {position}: {outcome}"),
        What::Applied { service, key, version, after, how, position, .. } => {
            let how = format!("{how:?}").to_lowercase();
            format!("{service} applies {position} to {key}: version {after} becomes {version} ({how})")
        }
        What::Forgotten { service, key, .. } => match key {
            Some(key) => format!("{service} forgets the state of {key}"),
            None => format!("{service} forgets all states"),
        },
        What::ForgettingObeyed { service, position, .. } => {
            format!("{service} drops what was forgotten up to {position}")
        }
        What::Viewed { service, position, .. } => format!("{service} takes {position} into its view"),
        What::RebuildBegun { after, .. } => format!("rebuild begins after {after}"),
        What::RebuildEnded { position, .. } => format!("rebuild has caught up at {position}"),
        What::Sizes { sizes } => sizes.iter().fold("holds".to_owned(), |mut text, (name, size, size_max)| {
            let _ = write!(text, " {name} {size}/{size_max}");
            text
        }),
        What::FaultBegun { fault } => format!("fault #{fault} begins"),
        What::FaultEnded { fault } => format!("fault #{fault} ends"),
        What::FaultNeverFired { fault } => format!("fault #{fault} never fired"),
        What::Healed { bound_us } => {
            format!("all faults have ended; the rest has {} s to complete", bound_us / 1_000_000)
        }
        What::Cluster(what) => what.to_string(),
        What::Program(what) => what.to_string(),
        What::Called { called } => format!("calls for {}: {called}", called.key),
        What::Said { text } => text.clone(),
        What::Message { to, text } => format!("→ {to}: {text}"),
        What::Mark { name } => format!("mark {name}"),
    }
}

fn describe_commit(commit: &Commit) -> String {
    let mut parts: Vec<String> = commit
        .events
        .iter()
        .map(|event| format!("{} {} {}@{}", event.position, event.event_type, event.key, event.version))
        .collect();
    parts.extend(commit.completions.iter().map(|done| {
        format!(
            "{} {} {} {}@{}",
            done.service,
            if done.instance.is_some() { "completes" } else { "skips" },
            done.position,
            done.key,
            done.version
        )
    }));
    if parts.is_empty() { "frontiers and lanes".to_owned() } else { parts.join(", ") }
}

fn describe_frame(frame: &Frame) -> String {
    match frame {
        Frame::ToBus(frame) => describe_to_bus(frame),
        Frame::FromBus(frame) => describe_from_bus(frame),
    }
}

fn describe_to_bus(frame: &ToBus) -> String {
    match frame {
        ToBus::Hello(hello) => {
            format!("hello of {}/{}, incarnation {}", hello.service, hello.instance, hello.incarnation)
        }
        ToBus::Publish(publish) => {
            let events: Vec<String> =
                publish.events.iter().map(|event| format!("{} on {}", event.event_type, event.key)).collect();
            format!("publish {}: {}", publish.request, events.join(", "))
        }
        ToBus::Complete(complete) => format!(
            "complete of {}, attempt {}, epoch {}, with {} events",
            complete.position,
            complete.token.attempt,
            complete.token.epoch,
            complete.events.len()
        ),
        ToBus::Nack(nack) => match nack.pause {
            Some(pause) => format!("pause of {} for {} ms: {}", nack.position, pause.ms, nack.reason),
            None => format!("nack of {}: {}", nack.position, nack.reason),
        },
        ToBus::Extend(extend) => format!("extend of {}", extend.position),
        ToBus::Read(read) => match &read.what {
            ReadWhat::Key { key, after, .. } => format!("read {} of {key} after version {after}", read.request),
            ReadWhat::Keys { after: Some(after) } => format!("read {} of the keys after {after}", read.request),
            ReadWhat::Keys { after: None } => format!("read {} of the keys", read.request),
        },
        ToBus::Rebuild(rebuild) => format!("rebuild {} after {}", rebuild.request, rebuild.after),
        ToBus::Credit(credit) => match credit.request {
            Some(request) => format!("credit of {} for {request}", credit.credit),
            None => format!("credit of {}", credit.credit),
        },
        ToBus::Ping(ping) => format!("ping {}", ping.nonce),
        ToBus::Ready(_) => "ready".to_owned(),
        ToBus::Bye(_) => "bye".to_owned(),
    }
}

fn describe_from_bus(frame: &FromBus) -> String {
    match frame {
        FromBus::Receipts(receipts) => {
            let receipts: Vec<String> = receipts.receipts.iter().map(describe_receipt).collect();
            format!("receipts: {}", receipts.join(", "))
        }
        FromBus::Deliver(deliver) => {
            let event = &deliver.event;
            format!(
                "deliver of {} {} {}@{}, attempt {}, epoch {}",
                event.position, event.event_type, event.key, event.version, deliver.token.attempt, deliver.token.epoch
            )
        }
        FromBus::Completed(completed) => {
            let already = if completed.already { " already" } else { "" };
            format!("completed{already} of {}", completed.position)
        }
        FromBus::Conflict(conflict) => format!("conflict of {}", conflict.position),
        FromBus::Fenced(fenced) => format!("fenced of {}: {}", fenced.position, fenced.reason),
        FromBus::Welcome(welcome) => {
            format!("welcome with term {}, session {} at position {}", welcome.term, welcome.session, welcome.position)
        }
        FromBus::Pong(pong) => format!("pong {}", pong.nonce),
        FromBus::Rebuilt(rebuilt) => format!("rebuilt {} up to {}", rebuilt.request, rebuilt.position),
        FromBus::Events(events) => format!("{} events up to {}", events.events.len(), events.position),
        other => other.encode(),
    }
}

fn describe_receipt(receipt: &Receipt) -> String {
    match receipt {
        Receipt::Accepted { position, version, .. } => format!("accepted at position {position} as version {version}"),
        Receipt::Duplicate { position, .. } => format!("duplicate of position {position}"),
        Receipt::Inconsistent { key, head, .. } => format!("inconsistent, since the head of {key} is {head}"),
        Receipt::Refused { message, .. } => format!("refused: {message}"),
        Receipt::Throttled => "throttled".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{InstanceName, Key, NodeName, Position, ServiceName, Version, trace::How};

    #[test]
    fn a_key_keeps_its_capitals() {
        let what = What::Applied {
            service: ServiceName::of("orders"),
            instance: InstanceName::of("orders-0"),
            incarnation: 1,
            code: 1,
            key: Key::of("order-AB"),
            position: Position(7),
            version: Version(2),
            after: Version(1),
            digest: 0,
            how: How::Delivered,
        };
        let text = line(&Record { step: 1, at: Timestamp(0), node: NodeName::of("orders-0"), what }).text;
        assert!(text.contains("order-AB") && text.ends_with("(delivered)"), "{text}");
    }

    #[test]
    fn the_simulator_pauses_and_a_program_keeps_its_words() {
        for (node, shown) in [("simulator", "pauses the reply"), ("app-0", "holds the reply")] {
            let what = What::Said { text: "holds the reply".to_owned() };
            assert_eq!(line(&Record { step: 1, at: Timestamp(0), node: NodeName::of(node), what }).text, shown);
        }
    }
}
