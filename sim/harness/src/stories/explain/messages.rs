//! The story of some events and requests, message by message: what was sent, delivered, completed and lost, and which
//! faults came between. The events that the story follows are its *subjects*.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::bookkeeping;
use dacapo_core::{
    Event, NodeName, Position, Receipt, ServiceName, narrate,
    store::Commit,
    trace::{Frame, How, InCluster, Record, What},
    wire::{FromBus, Notice, ToBus, Token},
};
use dacapo_picture::{
    run::{Fate, Message, messages},
    words::clipped,
};
use dacapo_properties::always::deadlines_are_kept;

use super::{
    FAULTS_MAX, Past, steps,
    writes::{as_event, batch, demanded},
};
use crate::plans::plan::{Plan, requests::INSPECTIONS_FROM};

/// In a longer story the middle is left out, except for its faults.
const SENTENCES_MAX: usize = 12;
/// At most this many events are followed.
const SUBJECTS_MAX: usize = 2;
/// The body of a request or response is cut at this length.
const BODY_CHARS_MAX: usize = 80;

/// Describes the steps of the violation, and what happened to the events that it names.
pub(super) fn sentences(past: &Past<'_>, plan: &Plan) -> Vec<String> {
    let mut subjects = named_events(past);
    if subjects.is_empty() {
        subjects.extend(past.at(past.violation.step).and_then(position_of));
    }
    let mut own_steps: BTreeSet<u64> = past.violation.steps.iter().copied().chain([past.violation.step]).collect();
    if subjects.is_empty() {
        own_steps.extend(steps(past.violation, past.records));
    }
    own_steps.extend(past.at(past.violation.step).and_then(|answer| request_of(past, answer)));
    own_steps.extend(response_steps(past, &own_steps));
    let mut story = MessageStory::of(past, plan, subjects);
    // A message is described once, at the step at which it is sent.
    let own_steps: BTreeSet<u64> =
        own_steps.into_iter().map(|step| story.messages.get(&step).map_or(step, |it| it.sent)).collect();
    let mut shown: Vec<&Record> =
        past.records.iter().filter(|record| own_steps.contains(&record.step) || story.belongs(record)).collect();
    // Records that have no description do not count towards the limit.
    shown.retain(|record| story.sentence_for(record).is_some());
    // Trying the sentences has marked their events as introduced.
    story.introduced.clear();
    if shown.len() <= SENTENCES_MAX + 1 {
        return story.describe(&shown);
    }
    let (mut sentences, mut left_out) = (Vec::new(), 0);
    for (index, record) in shown.iter().enumerate() {
        let is_middle = (SENTENCES_MAX / 3..shown.len() - SENTENCES_MAX * 2 / 3).contains(&index);
        let is_shown_fault = story.with_faults && matches!(record.what, What::FaultBegun { .. });
        if is_middle && !is_shown_fault {
            left_out += 1;
            continue;
        }
        if left_out > 0 {
            sentences.push(format!("({} more in between.)", std::mem::take(&mut left_out)));
        }
        sentences.extend(story.describe(&[record]));
    }
    sentences
}

/// Describes what went wrong around these events, and the violating response if there is one.
pub(super) fn mishaps(past: &Past<'_>, plan: &Plan, events: &[&Event]) -> Vec<String> {
    let is_cause = |cause: &&&Event| events.iter().any(|event| event.causation.as_ref() == Some(&cause.id));
    let subjects = past.writes.log.values().filter(is_cause).chain(events).map(|event| event.position).collect();
    let mut story = MessageStory::of(past, plan, subjects);
    story.services = events.iter().map(|event| event.source.to_string()).collect();
    let is_shown = |record: &&Record| match record.what {
        What::OperationAnswered { .. } => record.step == past.violation.step || story.belongs(record),
        What::FaultBegun { .. } | What::OperationSent { .. } | What::OperationUnknown { .. } => story.belongs(record),
        _ => story.is_lost(record) && story.belongs(record),
    };
    let shown: Vec<&Record> = past.records.iter().filter(is_shown).collect();
    story.describe(&shown[shown.len().saturating_sub(SENTENCES_MAX / 2)..])
}

/// The events that the message of the violation names.
fn named_events(past: &Past<'_>) -> BTreeSet<Position> {
    let is_named = |event: &&&Event| {
        let Event { id, key, version, position, .. } = event;
        [format!("position {position}"), format!("{key}@{version}"), id.to_string()].iter().any(|name| past.names(name))
    };
    past.writes
        .log
        .values()
        .filter(|event| !is_bookkeeping(event))
        .filter(is_named)
        .map(|event| event.position)
        .take(SUBJECTS_MAX)
        .collect()
}

/// Formats the epoch of a token, with its term if the bus has been restarted.
fn epoch(Token { epoch, term, .. }: Token) -> String {
    if term.0 > 1 { format!("epoch {epoch} of term {term}") } else { format!("epoch {epoch}") }
}

/// Whether the bus or an instance wrote the event for its own use.
fn is_bookkeeping(event: &Event) -> bool {
    bookkeeping::is_bookkeeping(&event.event_type)
}

/// The steps of the responses to the requests among these steps.
fn response_steps(past: &Past<'_>, steps: &BTreeSet<u64>) -> Vec<u64> {
    let mut asked = BTreeSet::new();
    let answers = past.records.iter().filter(|record| {
        if let What::OperationSent { operation, .. } = record.what
            && steps.contains(&record.step)
        {
            asked.insert(operation);
        }
        matches!(record.what, What::OperationAnswered { operation, .. } if asked.contains(&operation))
    });
    answers.map(|record| record.step).collect()
}

/// The step of the publish that these receipts answer.
fn request_of(past: &Past<'_>, answer: &Record) -> Option<u64> {
    let What::FrameSent { connection, frame: Frame::FromBus(frame) } = &answer.what else { return None };
    let FromBus::Receipts(receipts) = &**frame else { return None };
    let request = past.records.iter().rev().find(|record| {
        matches!(&record.what, What::FrameReceived { connection: same, frame: Frame::ToBus(frame) }
            if same == connection && matches!(&**frame, ToBus::Publish(publish) if publish.request == receipts.request))
    });
    request.map(|record| record.step)
}

/// The event in the log that a record is about.
fn position_of(record: &Record) -> Option<Position> {
    match &record.what {
        What::FrameSent { frame: Frame::ToBus(frame), .. } => match &**frame {
            ToBus::Complete(complete) => Some(complete.position),
            ToBus::Nack(nack) => Some(nack.position),
            _ => None,
        },
        What::FrameSent { frame: Frame::FromBus(frame), .. } => match &**frame {
            FromBus::Deliver(deliver) => Some(deliver.event.position),
            FromBus::Completed(completed) => Some(completed.position),
            FromBus::Conflict(conflict) => Some(conflict.position),
            FromBus::Fenced(fenced) => Some(fenced.position),
            _ => None,
        },
        What::Applied { position, .. } | What::Viewed { position, .. } | What::HandlerChecked { position, .. } => {
            Some(*position).filter(|position| *position != Position::ZERO)
        }
        _ => None,
    }
}

struct MessageStory<'a> {
    past: &'a Past<'a>,
    plan: &'a Plan,
    subjects: BTreeSet<Position>,
    /// The services that the violation names. If it is empty, all services are included.
    services: Vec<String>,
    /// Whether the faults are few enough to be told.
    with_faults: bool,
    /// Each message, both under the step of its sending and under that of its arrival.
    messages: BTreeMap<u64, Message>,
    /// The events that have been described in full already.
    introduced: BTreeSet<Position>,
}

impl<'a> MessageStory<'a> {
    fn of(past: &'a Past<'a>, plan: &'a Plan, subjects: BTreeSet<Position>) -> Self {
        let mut by_step = BTreeMap::new();
        for message in messages(past.records) {
            if let Fate::Received { step } = message.fate {
                by_step.insert(step, message.clone());
            }
            by_step.insert(message.sent, message);
        }
        let is_named = |(service, instances): &(ServiceName, usize)| {
            past.names(service.as_str()) || (0..*instances).any(|number| past.names(&format!("{service}-{number}")))
        };
        let services =
            past.scenario.cast().into_iter().filter(is_named).map(|(service, _)| service.to_string()).collect();
        let faults = past.records.iter().filter(|record| matches!(record.what, What::FaultBegun { .. })).count();
        Self {
            past,
            plan,
            subjects,
            services,
            with_faults: faults <= FAULTS_MAX,
            messages: by_step,
            introduced: BTreeSet::new(),
        }
    }

    fn is_lost(&self, record: &Record) -> bool {
        self.messages.get(&record.step).is_some_and(|message| message.fate == Fate::Lost)
    }

    /// Whether a client sends the very same frame once more.
    fn is_repeated(&self, record: &Record) -> bool {
        let What::FrameSent { frame: sent @ Frame::ToBus(_), .. } = &record.what else { return false };
        let mut before = self.past.records.iter().take_while(|other| other.step < record.step);
        before.any(|it| it.node == record.node && matches!(&it.what, What::FrameSent { frame, .. } if frame == sent))
    }

    /// The name of a frame's sender or receiver, whichever is not the bus.
    fn client(&self, record: &Record, frame: &Frame) -> String {
        let message = self.messages.get(&record.step);
        let client = match frame {
            Frame::ToBus(_) => message.map(|message| &message.from),
            Frame::FromBus(_) => message.and_then(|message| message.to.as_ref()),
        };
        client.map_or_else(|| "a client".to_owned(), NodeName::to_string)
    }

    fn includes(&self, service_or_instance: &str) -> bool {
        self.services.is_empty() || self.services.iter().any(|service| service_or_instance.starts_with(service))
    }

    /// Whether a record is part of the subjects' story.
    fn belongs(&self, record: &Record) -> bool {
        let is_about = position_of(record).is_some_and(|position| self.subjects.contains(&position));
        match &record.what {
            What::FaultBegun { .. }
            | What::LogReplaced { .. }
            | What::CommitFailed { .. }
            | What::Cluster(InCluster::FailedOver { .. }) => self.with_faults,
            What::Recovered { .. } => {
                // The first recovery is only the start of the bus.
                let mut before = self.past.records.iter().take_while(|other| other.step < record.step);
                self.with_faults && before.any(|other| matches!(other.what, What::Recovered { .. }))
            }
            What::OperationSent { operation, .. }
            | What::OperationUnknown { operation, .. }
            | What::OperationAnswered { operation, .. } => self.past.names(&format!("operation {operation}")),
            What::CommitDurable { commit } => {
                commit.events.iter().any(|event| self.subjects.contains(&event.position))
                    || commit
                        .completions
                        .iter()
                        .any(|done| self.subjects.contains(&done.position) && self.includes(done.service.as_str()))
            }
            // The sentence for the commit says that already.
            What::FrameSent { frame: Frame::FromBus(frame), .. }
                if matches!(&**frame, FromBus::Completed(_)) && !self.is_lost(record) =>
            {
                false
            }
            What::FrameSent { frame, .. } => is_about && self.includes(&self.client(record, frame)),
            What::Applied { .. } => {
                // Only if the violation is itself about an event that this node has applied.
                let last = self.past.at(self.past.violation.step);
                is_about
                    && last.is_some_and(|last| last.node == record.node && matches!(last.what, What::Applied { .. }))
            }
            _ => false,
        }
    }

    fn describe(&mut self, records: &[&Record]) -> Vec<String> {
        let mut sentences = Vec::new();
        for record in records {
            let again = if self.is_repeated(record) { ", as it did before" } else { "" };
            let lost = if self.is_lost(record) { "; that message was lost" } else { "" };
            sentences.extend(self.sentence_for(record).map(|words| format!("At {} {words}{again}{lost}.", record.at)));
        }
        sentences
    }

    /// Names an event, as in `event 7`. The first mention also describes it.
    fn event(&mut self, position: Position) -> String {
        match self.past.writes.at(position).filter(|_| self.introduced.insert(position)) {
            Some(event) => format!("event {position} ({})", self.past.writes.words(self.past.scenario, event)),
            None => format!("event {position}"),
        }
    }

    /// Describes a record. Returns `None` for what the violation's message says itself.
    fn sentence_for(&mut self, record: &Record) -> Option<String> {
        let node = &record.node;
        let with = |text: String, body: &str| format!("{text} {}", clipped(body, BODY_CHARS_MAX)).trim_end().to_owned();
        let as_recorded = || format!("{node} {}", narrate::line(record).text);
        Some(match &record.what {
            What::FaultBegun { fault } => {
                let fault = self.plan.faults.iter().find(|planned| planned.id == *fault)?;
                format!("a fault begins: {}", fault.what.describe())
            }
            // A final read is described together with its response.
            What::OperationSent { operation: INSPECTIONS_FROM.., .. } => return None,
            What::OperationAnswered { operation: read @ INSPECTIONS_FROM.., status, body, .. } => {
                self.past.records.iter().rev().find_map(|record| match &record.what {
                    What::OperationSent { operation, service, method, path, .. } if operation == read => {
                        Some(with(format!("{service} responds to {method} {path} with {status}"), body))
                    }
                    _ => None,
                })?
            }
            What::OperationSent { attempt, service, method, path, body, .. } => with(
                format!("{node} asks {service}{}: {method} {path}", if *attempt > 1 { " again" } else { "" }),
                body,
            ),
            What::OperationAnswered { status, body, .. } => with(format!("{node} gets a response: {status}"), body),
            What::CommitDurable { commit } => self.describe_commit(commit)?,
            What::Recovered { recovered } => {
                let bus = if record.node == crate::basics::cast::bus() { "the bus" } else { record.node.as_str() };
                format!("{bus} starts term {}, with {} events in its log", recovered.term, recovered.position)
            }
            What::CommitSubmitted { .. } if self.past.violation.property == deadlines_are_kept::PROMISE.name => {
                "the bus is at work on other commits, and has still not taken that delivery back".to_owned()
            }
            What::LogReplaced { .. } | What::CommitFailed { .. } | What::Healed { .. } => narrate::line(record).text,
            What::FrameSent { frame, .. } | What::FrameReceived { frame, .. } => {
                let client = self.client(record, frame);
                let words = match frame {
                    Frame::ToBus(frame) => self.describe_to_bus(&client, frame),
                    Frame::FromBus(frame) => self.describe_from_bus(&client, frame),
                };
                words.unwrap_or_else(as_recorded)
            }
            What::Applied { key, position, after, how, .. } => {
                let how = match how {
                    How::Delivered => "as it is delivered",
                    How::Produced => "since it has produced it",
                    How::Hydrated => "as read from the log",
                    How::Rebuilt => "in a rebuild",
                };
                format!("{node} applies {} to its version {after} of {key}, {how}", self.event(*position))
            }
            What::Viewed { position, .. } => format!("{node} takes {} into its view", self.event(*position)),
            What::HandlerBegun { position, .. } => format!("{node} begins to handle {}", self.event(*position)),
            What::Started { .. }
            | What::Stopped { .. }
            | What::Stored { .. }
            | What::Followed { .. }
            | What::Cluster(_)
            | What::OperationUnknown { .. } => as_recorded(),
            _ => return None,
        })
    }

    fn describe_to_bus(&mut self, client: &str, frame: &ToBus) -> Option<String> {
        let (events, guards) = batch(frame);
        let written = events.first().map(|event| {
            let version =
                demanded(events, guards, &event.key).map_or("no version".to_owned(), |it| format!("version {it}"));
            format!(
                "\"{}\", demanding {version} of {}",
                self.past.writes.words(self.past.scenario, &as_event(event)),
                event.key
            )
        });
        Some(match frame {
            ToBus::Publish(_) => format!("{client} publishes {}", written?),
            ToBus::Complete(complete) => {
                let with = written.map_or_default(|written| format!(", with {written}"));
                format!("{client} completes {} in {}{with}", self.event(complete.position), epoch(complete.token))
            }
            ToBus::Rebuild(rebuild) => format!("{client} asks for all events after position {}", rebuild.after),
            ToBus::Nack(nack) => match (self.event(nack.position), nack.pause) {
                (event, Some(pause)) => {
                    format!("{client} pauses {event} for {} ms: {}", pause.ms, nack.reason)
                }
                (event, None) => format!("{client} fails to handle {event}: {}", nack.reason),
            },
            _ => return None,
        })
    }

    fn describe_from_bus(&mut self, client: &str, frame: &FromBus) -> Option<String> {
        Some(match frame {
            FromBus::Deliver(deliver) => {
                let (event, token) = (self.event(deliver.event.position), deliver.token);
                format!("the bus delivers {event} to {client}, attempt {} in {}", token.attempt, epoch(token))
            }
            FromBus::Completed(done) => {
                format!("the bus tells {client} that {} is completed", self.event(done.position))
            }
            FromBus::Conflict(it) => {
                format!("the bus tells {client} that it handled {} on an old state", self.event(it.position))
            }
            FromBus::Fenced(it) => {
                format!("the bus tells {client} that {} is no longer its to complete", self.event(it.position))
            }
            // A page with one of these two numbers is a signal of the bus, and answers no request for events.
            FromBus::Events(page) if !matches!(page.notice(), Some(Notice::PausesGranted | Notice::GiveBack)) => {
                format!("the bus sends {client} {} events, as all up to position {}", page.events.len(), page.position)
            }
            FromBus::Receipts(receipts) => match receipts.receipts.first()? {
                Receipt::Accepted { position, .. } => {
                    let early =
                        if self.past.writes.at(*position).is_none() { ", which is not durable yet" } else { "" };
                    format!("the bus tells {client} that it is accepted as event {position}{early}")
                }
                Receipt::Inconsistent { key, head, .. } => {
                    format!("the bus refuses that to {client}: {key} is at version {head}")
                }
                _ => return None,
            },
            _ => return None,
        })
    }

    /// Describes what a commit holds of the subjects or, if there are none, its first event.
    fn describe_commit(&mut self, commit: &Commit) -> Option<String> {
        let mut parts = Vec::new();
        for (index, event) in commit.events.iter().filter(|event| !is_bookkeeping(event)).enumerate() {
            if self.subjects.contains(&event.position) || (self.subjects.is_empty() && index == 0) {
                parts.push(format!("{} as version {} of {}", self.event(event.position), event.version, event.key));
            }
        }
        for done in &commit.completions {
            if self.subjects.contains(&done.position) && self.includes(done.service.as_str()) {
                let event = self.event(done.position);
                parts.push(match &done.instance {
                    Some(instance) => format!("that {instance} has completed {event} in epoch {}", done.epoch),
                    None => format!("that {} skips {event}", done.service),
                });
            }
        }
        (!parts.is_empty()).then(|| format!("the bus stores {}", parts.join(", and ")))
    }
}
