//! The operations that customers still have to do. They are stored outside the hosts, as on a customer's disk, so that
//! a customer continues after a crash.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
};

use dacapo_core::{Event, details::RequestDetails, store::Commit};
use dacapo_properties::Operation;

use super::{
    fill::Answers,
    waits::{News, Release, Waits},
};

/// The message for a customer whose response came from a log that a restore has since replaced.
pub const RESPONSE_OF_FORMER_LOG: &str = "what it was told is of a log that was replaced, so it asks again";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Status {
    Waiting,
    /// An attempt is in flight, or one has ended with an unknown outcome.
    Begun,
    Succeeded,
    Refused,
    Skipped,
}

#[derive(Debug, Clone)]
struct Entry {
    operation: Operation,
    status: Status,
    attempts: u32,
    in_flight: bool,
    /// The path and the body of its first attempt. A restore may change the responses that they were filled from.
    sent: Option<(String, String)>,
}

/// What keeps an operation from beginning, apart from its own time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Readiness {
    FromUs(u64),
    /// It waits for another operation, or for the log.
    Blocked,
    /// It can never begin, because the operation `because` has not succeeded.
    Hopeless {
        because: u64,
    },
}

/// What a customer does next.
#[derive(Debug, Clone, PartialEq)]
#[expect(clippy::large_enum_variant, reason = "it is matched at once, and never stored")]
pub enum Next {
    /// Everything is done.
    Finished,
    /// Nothing can be done yet.
    Wait,
    /// Skip an operation that can never begin.
    Skip {
        /// The operation to skip.
        operation: u64,
        /// The operation that did not succeed; `operation` itself if the event that it waits for never came.
        because: u64,
    },
    /// Send this operation.
    Do(Operation),
}

/// All operations of a run, each with its status.
#[derive(Debug, Default)]
pub struct PendingOperations {
    entries: BTreeMap<u64, Entry>,
    /// For each customer, the operations that have not ended, as (time, id), in the order in which they are done.
    queues: BTreeMap<u32, VecDeque<(u64, u64)>>,
    answers: Answers,
    waits: Waits,
}

impl PendingOperations {
    /// Starts with these operations.
    pub fn new(operations: &[Operation]) -> Self {
        let mut pending = Self::default();
        for operation in operations {
            pending.add(operation.clone());
        }
        pending
    }

    /// Adds an operation.
    pub fn add(&mut self, operation: Operation) {
        self.answers.reserve_for(&operation);
        self.waits.add(&operation);
        enqueue(self.queues.entry(operation.customer).or_default(), &operation);
        let id = operation.id;
        let entry = Entry { operation, status: Status::Waiting, attempts: 0, in_flight: false, sent: None };
        let previous = self.entries.insert(id, entry);
        assert!(previous.is_none(), "operation {id} is in the plan once");
    }

    /// What this customer does now: the first of its operations that has begun, or that may begin.
    pub fn next(&self, customer: u32, now_us: u64) -> Next {
        let Some(queue) = self.queues.get(&customer).filter(|queue| !queue.is_empty()) else { return Next::Finished };
        for entry in queue.iter().map(|(_, id)| &self.entries[id]) {
            if entry.status == Status::Begun {
                return Next::Do(self.filled(entry));
            }
            if entry.operation.at_us > now_us {
                return Next::Wait;
            }
            match self.readiness(&entry.operation) {
                Readiness::Hopeless { because } => return Next::Skip { operation: entry.operation.id, because },
                Readiness::FromUs(from_us) if from_us <= now_us => {
                    return Next::Do(self.filled(entry));
                }
                Readiness::FromUs(_) | Readiness::Blocked => {}
            }
        }
        Next::Wait
    }

    fn filled(&self, entry: &Entry) -> Operation {
        match entry.sent.clone() {
            Some((path, body)) => {
                Operation { path, body, details: RequestDetails::default(), ..entry.operation.clone() }
            }
            None => self.answers.fill(&entry.operation, self.event_of(entry).map(Arc::as_ref)),
        }
    }

    /// The awaited event of an operation. All attempts use that of the first, even if a restore has removed it from the log.
    fn event_of(&self, Entry { operation, status, .. }: &Entry) -> Option<&Arc<Event>> {
        match status {
            Status::Waiting => self.waits.event_of(operation, &self.answers).map(|(event, _)| event),
            _ => self.answers.event(operation.id),
        }
    }

    fn readiness(&self, operation: &Operation) -> Readiness {
        let status_of = |id: &u64| self.entries.get(id).map_or(Status::Skipped, |entry| entry.status);
        if let Some(id) = operation.after.iter().find(|id| matches!(status_of(id), Status::Skipped | Status::Refused)) {
            return Readiness::Hopeless { because: *id };
        }
        if operation.after.iter().any(|id| status_of(id) != Status::Succeeded) {
            return Readiness::Blocked;
        }
        match self.waits.release(operation, &self.answers) {
            Release::AtUs(from_us) => Readiness::FromUs(from_us),
            Release::NotYet => Readiness::Blocked,
            Release::Never => Readiness::Hopeless { because: operation.id },
        }
    }

    /// The earliest time after `now_us` at which an operation of this customer may begin.
    pub fn next_due_us(&self, customer: u32, now_us: u64) -> Option<u64> {
        let mut due_us = Vec::new();
        for (at_us, id) in self.queues.get(&customer)? {
            if *at_us > now_us {
                due_us.push(*at_us);
                break;
            }
            // An operation whose time has come may still have to wait for a delay after its event or timer.
            if self.waits.delay_us(*id) > 0
                && let Readiness::FromUs(from_us) = self.readiness(&self.entries[id].operation)
                && from_us > now_us
            {
                due_us.push(from_us);
            }
        }
        due_us.into_iter().min()
    }

    /// Whether any operation, ended or not, is one that waits for the log.
    pub fn has_waits(&self) -> bool {
        !self.waits.is_empty()
    }

    /// Reads a durable commit, and returns its events that matter to waiting operations. Customers must then call `next` again.
    pub fn observe(&mut self, commit: &Commit, now_us: u64) -> Vec<News> {
        let mut all = Vec::new();
        for event in &commit.events {
            if self.waits.is_news(event) {
                let news = News::Event(Arc::clone(event), now_us);
                self.waits.apply(news.clone());
                all.push(news);
            }
        }
        all
    }

    /// Passes news of the log to the waiting operations.
    pub fn learn(&mut self, news: News) {
        self.waits.apply(news);
    }

    /// Whether customers have nothing to do, unless the log changes.
    pub fn is_at_rest(&self) -> bool {
        if self.waits.is_empty() {
            return self.open() == 0;
        }
        let mut open = self.queues.values().flatten().map(|(_, id)| &self.entries[id]);
        open.all(|entry| entry.status == Status::Waiting && self.readiness(&entry.operation) == Readiness::Blocked)
    }

    /// Called when the run could end. If customers only wait for the log, they give up, and the news of that is returned.
    pub fn give_up_waiting(&mut self) -> Option<News> {
        let news = self.is_at_rest().then(|| self.waits.giving_up())?;
        self.waits.apply(news.clone());
        Some(news)
    }

    /// The delays of all operations that have not ended.
    pub fn delays_us(&self) -> u64 {
        self.queues.values().flatten().map(|(_, id)| self.waits.delay_us(*id)).sum()
    }

    fn entry(&mut self, operation: u64) -> &mut Entry {
        match self.entries.get_mut(&operation) {
            Some(entry) => entry,
            None => panic!("operation {operation} is not among the pending operations"),
        }
    }

    /// Records what an operation was sent with. All its later attempts are the same request, since they have its idempotency key.
    pub fn sent_as(&mut self, operation: u64, path: &str, body: &str) {
        self.entry(operation).sent.get_or_insert_with(|| (path.to_owned(), body.to_owned()));
    }

    /// Begins an attempt, and returns its number, from 1.
    pub fn begin(&mut self, operation: u64) -> u32 {
        if let Some(event) = self.entries.get(&operation).and_then(|entry| self.event_of(entry)).cloned() {
            self.answers.store_event(operation, event);
        }
        let entry = self.entry(operation);
        entry.status = Status::Begun;
        entry.attempts += 1;
        entry.in_flight = true;
        entry.attempts
    }

    /// Records that the attempt has ended without a response.
    pub fn unknown(&mut self, operation: u64) {
        self.entry(operation).in_flight = false;
    }

    /// Records the status of the attempt's response, which ends the operation.
    pub fn answered(&mut self, operation: u64, status: u16) {
        let entry = self.entry(operation);
        entry.in_flight = false;
        entry.status = if (200..300).contains(&status) { Status::Succeeded } else { Status::Refused };
        self.dequeue(operation);
    }

    /// Stores the body of an operation's response, to which other operations may refer.
    pub fn store_body(&mut self, operation: u64, body: &str) {
        self.answers.store_body(operation, body);
    }

    /// Stores the headers of that response, to which they may refer too.
    pub fn store_headers(&mut self, operation: u64, headers: &[(String, String)]) {
        self.answers.store_headers(operation, headers);
    }

    /// The details of an operation as they are sent; [`Next::Do`] has none.
    pub fn details(&self, operation: u64) -> RequestDetails {
        let entry = &self.entries[&operation];
        self.answers.fill_details(&entry.operation, self.event_of(entry).map(Arc::as_ref))
    }

    /// The method that an operation is sent with.
    pub fn method(&self, operation: u64) -> String {
        self.entries[&operation].operation.method_name()
    }

    /// Marks the operation as skipped.
    pub fn skip(&mut self, operation: u64) {
        self.entry(operation).status = Status::Skipped;
        self.dequeue(operation);
    }

    /// Removes an ended operation from its customer's queue.
    fn dequeue(&mut self, operation: u64) {
        let customer = self.entry(operation).operation.customer;
        if let Some(queue) = self.queues.get_mut(&customer)
            && let Some(index) = queue.iter().position(|(_, id)| *id == operation)
        {
            queue.remove(index);
        }
    }

    /// The operations that have ended.
    pub fn ended(&self) -> BTreeSet<u64> {
        self.entries.iter().filter(|(_, entry)| is_ended(entry.status)).map(|(id, _)| *id).collect()
    }

    /// After a restore, requeues every ended operation that is not in `ended`, the operations that the restored log knows.
    /// Returns (customer, operation, attempt) for each of them that had been answered.
    pub fn begin_again_from(&mut self, ended: &BTreeSet<u64>) -> Vec<(u32, u64, u32)> {
        self.waits.reset_searches();
        let mut affected = Vec::new();
        for (id, entry) in self.entries.iter_mut().filter(|(id, entry)| is_ended(entry.status) && !ended.contains(id)) {
            let customer = entry.operation.customer;
            if entry.status != Status::Skipped {
                affected.push((customer, *id, entry.attempts));
            }
            entry.status = Status::Waiting;
            enqueue(self.queues.entry(customer).or_default(), &entry.operation);
        }
        affected
    }

    /// Ends the attempts that a customer's previous incarnation left in flight, and returns them as (operation, attempt).
    pub fn take_in_flight(&mut self, customer: u32) -> Vec<(u64, u32)> {
        let mut left = Vec::new();
        for entry in self.entries.values_mut() {
            if entry.operation.customer == customer && entry.in_flight {
                entry.in_flight = false;
                left.push((entry.operation.id, entry.attempts));
            }
        }
        left
    }

    /// How many operations have not ended.
    pub fn open(&self) -> u64 {
        self.queues.values().map(|queue| queue.len() as u64).sum()
    }

    /// Describes up to `count` operations that have not ended.
    pub(crate) fn describe_open(&self, count: usize) -> String {
        let open = self.entries.values().filter(|entry| !is_ended(entry.status));
        // An operation that waits for the log is not what keeps a run from ending.
        let only_waits = |entry: &Entry| self.has_waits() && entry.status == Status::Waiting;
        let sentences: Vec<String> = open
            .filter(|entry| !only_waits(entry))
            .take(count)
            .map(|entry| format!("operation {} has no answer after {} attempts", entry.operation.id, entry.attempts))
            .collect();
        sentences.join("; ")
    }

    /// How many succeeded, were refused, were skipped.
    pub fn counts(&self) -> (u64, u64, u64) {
        let count = |status| self.entries.values().filter(|entry| entry.status == status).count() as u64;
        (count(Status::Succeeded), count(Status::Refused), count(Status::Skipped))
    }
}

fn enqueue(queue: &mut VecDeque<(u64, u64)>, operation: &Operation) {
    let key = (operation.at_us, operation.id);
    queue.insert(queue.partition_point(|other| *other < key), key);
}

fn is_ended(status: Status) -> bool {
    matches!(status, Status::Succeeded | Status::Refused | Status::Skipped)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn operation(id: u64, at_us: u64, after: &[u64]) -> Operation {
        Operation { id, customer: 0, at_us, after: after.to_vec(), ..Operation::post("accounts", "/accounts") }
    }

    #[test]
    fn what_depends_on_a_refused_or_missing_operation_is_skipped() {
        let mut pending =
            PendingOperations::new(&[operation(1, 0, &[]), operation(2, 0, &[1]), operation(3, 0, &[99])]);
        assert_eq!(pending.next(0, 0), Next::Do(operation(1, 0, &[])));
        assert_eq!(pending.begin(1), 1);
        pending.answered(1, 409);
        assert_eq!(pending.next(0, 0), Next::Skip { operation: 2, because: 1 });
        pending.skip(2);
        assert_eq!(pending.next(0, 0), Next::Skip { operation: 3, because: 99 });
        pending.skip(3);
        assert_eq!(pending.next(0, 0), Next::Finished);
        assert_eq!(pending.counts(), (0, 1, 2));
    }

    #[test]
    fn a_repeat_after_a_restore_is_the_same_request_whatever_was_read_before_it() {
        let pay = Operation { path: "/orders/${1.id}/pay".to_owned(), ..operation(2, 0, &[1]) };
        let mut pending = PendingOperations::new(&[operation(1, 0, &[]), pay]);
        for read in [r#"{"id":7}"#, r#"{"id":8}"#] {
            pending.begin(1);
            pending.store_body(1, read);
            pending.answered(1, 200);
            let Next::Do(Operation { path, body, .. }) = pending.next(0, 0) else { panic!("it is due") };
            assert_eq!(path, "/orders/7/pay");
            pending.begin(2);
            pending.sent_as(2, &path, &body);
            pending.answered(2, 200);
            pending.begin_again_from(&BTreeSet::new());
        }
    }

    #[test]
    fn a_customer_goes_on_with_what_it_began() {
        let mut pending = PendingOperations::new(&[operation(1, 10, &[]), operation(2, 0, &[])]);
        assert_eq!(pending.next(0, 5), Next::Do(operation(2, 0, &[])));
        pending.begin(2);
        assert_eq!(pending.take_in_flight(0), vec![(2, 1)], "it crashed");
        assert_eq!(pending.next(0, 50), Next::Do(operation(2, 0, &[])), "the same one again");
        assert_eq!(pending.begin(2), 2);
        pending.answered(2, 201);
        assert_eq!((pending.next(0, 5), pending.next_due_us(0, 5)), (Next::Wait, Some(10)));
        assert_eq!((pending.next(0, 10), pending.next_due_us(0, 10)), (Next::Do(operation(1, 10, &[])), None));
        assert_eq!(pending.next(1, 10), Next::Finished, "another customer has nothing to do");
    }
}
