//! An audit of the demo's money, read from the log of the running bus.
//!
//! It checks the properties of the bank: no overdraft at any point of the log, and money is conserved. They read only
//! the log, and share no code with the services. In addition, no request may take effect twice. An audit continues
//! where the last one ended.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
    time::Duration,
};

use dacapo_bank::properties::{MoneyIsConserved, NoOverdraft};
use dacapo_core::{
    Event, EventType, Key, NodeName, Position, Timestamp,
    origin::Origin,
    store::{Commit, Query},
    trace::{Record, What},
};
use dacapo_picture::words::{count, grouped};
use dacapo_properties::Property;
use dacapo_service::Client;
use dacapo_terminal::{Terminal, bad, good};
use serde::{Deserialize, Serialize};
use tokio::time::{sleep, timeout};

/// The event types that the audit reads.
const TYPES: [&str; 7] = [
    "$Forked",
    "AccountCreated",
    "PendingTransaction",
    "AcceptedTransaction",
    "RejectedTransaction",
    "ConfirmedDebit",
    "ConfirmedCredit",
];
/// How many requests and decided orders are remembered, which bounds the memory of a long demo. A repeated request is
/// detected only within this window.
const REMEMBERED_MAX: usize = 20_000;
/// How long orders may stay undecided after the last fault: longer than the largest back-off and grace together.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(30);
/// How often the audit checks for undecided orders.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The audit of one log.
pub(super) struct Audit {
    bus: String,
    position: Position,
    properties: Vec<Box<dyn Property>>,
    /// Orders without a decision.
    pending: BTreeSet<Key>,
    balances: BTreeMap<Key, i128>,
    /// The latest requests that have moved money, with the key.
    requests: BTreeSet<(Key, String)>,
    /// The entries of `requests`, oldest first.
    requests_by_age: VecDeque<(Key, String)>,
    accepted: u64,
    rejected: u64,
    events: u64,
    /// The errors found, as sentences.
    errors: Vec<String>,
}

#[derive(Serialize)]
struct AuditLine<'a> {
    sentence: &'a str,
    sound: bool,
}

#[derive(Deserialize)]
struct Movement {
    pence: u64,
    request: Option<String>,
}

impl Audit {
    /// An audit of the bus at this address, from the beginning of its log.
    pub(super) fn new(bus: String) -> Self {
        Self {
            bus,
            position: Position::ZERO,
            properties: vec![
                Box::<NoOverdraft>::default(),
                Box::new(MoneyIsConserved::with_cashback().remembering(REMEMBERED_MAX)),
            ],
            pending: BTreeSet::new(),
            balances: BTreeMap::new(),
            requests: BTreeSet::new(),
            requests_by_age: VecDeque::new(),
            accepted: 0,
            rejected: 0,
            events: 0,
            errors: Vec::new(),
        }
    }

    /// Audits the events from the last position to the end of the log.
    pub(super) async fn catch_up(&mut self) -> anyhow::Result<()> {
        // The events of the current commit, which may continue on the next page.
        let mut commit: Vec<Arc<Event>> = Vec::new();
        let bus = Client::builder(&self.bus).build()?;
        let mut query = Query { types: TYPES.map(EventType::of).to_vec(), ..Query::default() };
        loop {
            query.cursor = Some(self.position);
            let page = bus.query(&query).await?;
            for event in page.events.into_iter().map(Arc::new) {
                self.position = event.position;
                if commit.last().is_some_and(|last| !is_one_commit(last, &event)) {
                    self.judge_commit(std::mem::take(&mut commit));
                }
                commit.push(event);
            }
            match page.next {
                Some(next) => self.position = self.position.max(next),
                None => break,
            }
        }
        if !commit.is_empty() {
            self.judge_commit(commit);
        }
        Ok(())
    }

    /// The properties judge the records of a simulation's trace, so the commit is presented as one.
    fn judge_commit(&mut self, events: Vec<Arc<Event>>) {
        let last = events.last().map_or(Position::ZERO, |event| event.position);
        for event in &events {
            self.events += 1;
            self.tally(event);
        }
        let commit = Arc::new(Commit { events, ..Commit::default() });
        let what = What::CommitDurable { commit };
        let record = Record { step: last.0, at: Timestamp::ZERO, node: NodeName::of("bus"), what };
        for property in &mut self.properties {
            if let Err(violation) = property.observe(&record) {
                self.errors.push(format!("{}: {}", violation.property, violation.message));
            }
        }
    }

    fn tally(&mut self, event: &Event) {
        match event.event_type.as_str() {
            "PendingTransaction" => drop(self.pending.insert(event.key.clone())),
            "AcceptedTransaction" => {
                self.accepted += 1;
                self.pending.remove(&event.key);
            }
            "RejectedTransaction" => {
                self.rejected += 1;
                self.pending.remove(&event.key);
            }
            // No service gets these orders any more.
            "$Forked" if Origin::of(event).is_some_and(|it| it.passed_over > 0) => self.pending.clear(),
            "ConfirmedDebit" => self.apply_movement(event, -1),
            "ConfirmedCredit" => self.apply_movement(event, 1),
            _ => {}
        }
    }

    fn apply_movement(&mut self, event: &Event, sign: i128) {
        let Ok(Movement { pence, request }) = event.data.to() else { return };
        *self.balances.entry(event.key.clone()).or_default() += sign * i128::from(pence);
        let Some(request) = request.map(|request| (event.key.clone(), request)) else { return };
        if !self.requests.insert(request.clone()) {
            let (key, request) = request;
            self.errors.push(format!("request {request} moved money on {key} twice, at {}", event.position));
            return;
        }
        self.requests_by_age.push_back(request);
        if self.requests.len() > REMEMBERED_MAX
            && let Some(oldest) = self.requests_by_age.pop_front()
        {
            self.requests.remove(&oldest);
        }
    }

    /// Waits until every order is decided, and prints the result; true if there is no error.
    pub(super) async fn conclude(&mut self, terminal: &Terminal) -> anyhow::Result<bool> {
        let settle = async {
            loop {
                self.catch_up().await?;
                if self.pending.is_empty() {
                    return anyhow::Ok(());
                }
                sleep(POLL_INTERVAL).await;
            }
        };
        if let Ok(result) = timeout(SETTLE_TIMEOUT, settle).await {
            result?;
        }
        let has_passed = self.is_sound() && self.pending.is_empty();
        let sentence = self.summary();
        let word = if has_passed { good("audit") } else { bad("audit") };
        terminal.line(format_args!("{word} {sentence}"));
        terminal.object("audit", &AuditLine { sentence: &sentence, sound: has_passed });
        Ok(has_passed)
    }

    /// Whether no error was found.
    pub(super) fn is_sound(&self) -> bool {
        self.errors.is_empty()
    }

    /// The result, in a line.
    pub(super) fn summary(&self) -> String {
        if let Some(error) = self.errors.first() {
            return format!("{}: {error}", count(self.errors.len() as u64, "error", "errors"));
        }
        let held: i128 = self.balances.values().sum();
        let checks: u64 = self.properties.iter().map(|property| property.checks()).sum();
        let pending = match self.pending.len() as u64 {
            0 => String::new(),
            pending => format!(", {} pending", grouped(pending)),
        };
        format!(
            "{} accepted, {} rejected{pending}; {} hold £{}.{:02}; no overdraft, no money lost, no request applied twice \
             ({} of {})",
            grouped(self.accepted),
            grouped(self.rejected),
            count(self.balances.len() as u64, "account", "accounts"),
            grouped((held / 100) as u64),
            held % 100,
            count(checks, "check", "checks"),
            count(self.events, "event", "events"),
        )
    }
}

/// Whether two neighbouring events were produced by one completion.
fn is_one_commit(one: &Event, next: &Event) -> bool {
    one.causation.is_some() && one.causation == next.causation && one.source == next.source
}

#[cfg(test)]
mod tests {
    use dacapo_core::{CorrelationId, EventId, NewEvent, Source, Version, WallTime};
    use serde_json::{Value, json};

    use super::*;

    fn event(position: u64, event_type: &str, key: &str, cause: &str, data: &Value) -> Arc<Event> {
        Arc::new(Event {
            causation: (!cause.is_empty()).then(|| EventId::of(cause)),
            ..NewEvent::new(EventId::of(format!("e{position}")), EventType::of(event_type), Key::of(key), data)
                .with_correlation(CorrelationId::of("c"))
                .with_source(Source::of("accounts"))
                .accepted(Position(position), Version(position), WallTime::default())
        })
    }

    /// Of a log in which two accounts were opened first.
    fn audited(log: Vec<Vec<Arc<Event>>>) -> Audit {
        let mut audit = Audit::new(String::new());
        for account in ["acc-a", "acc-b"] {
            audit.judge_commit(vec![event(0, "AccountCreated", account, "", &json!({"user": "u", "name": "x"}))]);
        }
        for events in log {
            audit.judge_commit(events);
        }
        audit
    }

    fn paid_in(position: u64, request: &str) -> Vec<Arc<Event>> {
        let data = json!({"why": "deposit", "pence": 500, "request": request});
        vec![event(position, "ConfirmedCredit", "acc-a", "", &data)]
    }

    #[test]
    fn a_deposit_that_happened_twice_is_found() {
        assert!(audited(vec![paid_in(1, "r1"), paid_in(2, "r2")]).is_sound());
        let audit = audited(vec![paid_in(1, "r1"), paid_in(2, "r1")]);
        assert!(!audit.is_sound() && audit.summary().contains("twice"), "{}", audit.summary());
    }

    #[test]
    fn an_audit_of_a_long_log_remembers_the_latest_requests_alone() {
        let mut audit = Audit::new(String::new());
        audit.judge_commit(vec![event(0, "AccountCreated", "acc-a", "", &json!({"user": "u", "name": "x"}))]);
        for number in 1..=REMEMBERED_MAX as u64 + 100 {
            audit.judge_commit(paid_in(number, &format!("r{number}")));
        }
        assert_eq!((audit.requests.len(), audit.requests_by_age.len()), (REMEMBERED_MAX, REMEMBERED_MAX));
        audit.judge_commit(paid_in(90_000, "r101"));
        assert!(!audit.is_sound(), "the oldest that is remembered");
    }

    #[test]
    fn half_a_transfer_and_an_overdraft_are_found() {
        let order = json!({"from": "a", "to": "b", "pence": 300});
        let part = json!({"why": "transfer", "transaction": "t", "pence": 300});
        let ordered = || vec![event(2, "PendingTransaction", "trans-t", "", &order)];
        let accepted = || event(3, "AcceptedTransaction", "trans-t", "e2", &order);
        let debit = || event(4, "ConfirmedDebit", "acc-a", "e2", &part);
        let credit = || event(5, "ConfirmedCredit", "acc-b", "e2", &part);
        let whole = audited(vec![paid_in(1, "r"), ordered(), vec![accepted(), debit(), credit()]]);
        assert!(whole.is_sound() && whole.pending.is_empty(), "{}", whole.summary());
        assert!(!audited(vec![paid_in(1, "r"), ordered()]).pending.is_empty());
        assert!(!audited(vec![paid_in(1, "r"), ordered(), vec![accepted(), debit()]]).is_sound());
        assert!(!audited(vec![ordered(), vec![accepted(), debit(), credit()]]).is_sound());
    }

    #[test]
    fn a_completion_s_events_are_judged_as_one_commit() {
        let one = event(1, "AcceptedTransaction", "trans-t", "e0", &json!({}));
        assert!(is_one_commit(&one, &event(2, "ConfirmedDebit", "acc-a", "e0", &json!({}))));
        assert!(!is_one_commit(&one, &event(2, "ConfirmedDebit", "acc-a", "e9", &json!({}))));
        let request = event(1, "ConfirmedCredit", "acc-a", "", &json!({}));
        assert!(!is_one_commit(&request, &event(2, "ConfirmedCredit", "acc-b", "", &json!({}))));
    }
}
