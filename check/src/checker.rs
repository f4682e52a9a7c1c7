//! Brings a cache up to date with its log, a batch at a time.
//!
//! * The fold restarts if the rules have changed, if the log no longer has the last folded event, or if values are forgotten.
//! * A batch ends between two commits, unless one of them alone is too long. The events of a commit have the same time.
//! * A rule judges a request before its events, but the request's record comes after them in the log. So if a page ends within
//!   a commit, the following events are read too, and no verdict depends on where pages or batches end.
//! * A checker of another program's (*foreign*) cache folds nothing. It only finds out how far that program has come.
//! * Nothing is known of the time after the last read. So ids are stuck only as of that read, however long the log is unreachable.

use std::{
    fs,
    path::{Path, PathBuf},
    process,
    sync::{
        Arc,
        mpsc::{self, SyncSender},
    },
    thread,
    time::Duration,
};

use dacapo_backends::clock::SystemClock;
use dacapo_core::personal::annex;
use dacapo_core::{
    Event, EventType, Position, WallTime,
    bookkeeping::REQUEST_ANSWERED,
    digest::digest_of,
    hooks::Clock as _,
    limits::{self, PAGE_EVENTS_MAX},
    personal::Expiry,
    store::{Query, QueryPage},
};
use dacapo_service::invariants::{Declarations, Evaluator, RecordedRequest};
use rusqlite::{Connection, Transaction, TransactionBehavior};

use crate::{
    Error, Report, Rules, Snapshot, Source,
    batch::Batch,
    cache::checksum,
    cache::{self, Head},
    kept,
};

/// These limit a batch's memory, and what a kill loses. Short batches are slow, since each reads and writes every busy id.
const BATCH_EVENTS_MAX: usize = 50_000;
const BATCH_TIME_MAX: Duration = Duration::from_secs(1);

/// How often, and at what interval, a report checks whether another program's cache has reached the log's end.
const MONITOR_POLLS: usize = 30;
const MONITOR_POLL_INTERVAL: Duration = Duration::from_millis(100);

const FORGOTTEN: &str = "$Forgotten";
const RUN_RULES_NAME: &str = "the invariants of the run";

#[doc(hidden)]
pub struct Checker {
    pub(crate) rules: Arc<Rules>,
    file: Option<PathBuf>,
    pub(crate) is_foreign: bool,
    /// If the log is from a simulated run, the time at which that run ended.
    end_of_run: Option<WallTime>,
    source: Source,
    cache: Connection,
    clock: SystemClock,
    /// The result of the latest step.
    last: Step,
    /// Whether the rows that were deleted, which may hold personal values, are gone from the write-ahead log too.
    is_scrubbed: bool,
}

/// The state of the fold after a batch.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, Default)]
#[non_exhaustive]
pub struct Step {
    pub position: Position,
    pub end: Position,
    /// The cache holds the whole log.
    pub is_current: bool,
    /// All that happened before this time is folded.
    pub as_of: WallTime,
    /// Why the cache was dropped.
    pub restart: Option<&'static str>,
    /// The events that this batch has folded.
    pub folded: u64,
}

impl Step {
    /// Whether a check that began when the log had this end is done. A busy log may never let it become current.
    pub fn has_reached(&self, end: Position) -> bool {
        self.is_current || (self.folded > 0 && self.position >= end)
    }
}

/// The result of reading the log for one batch.
enum ReadEnd {
    /// The log ended at this position.
    Until(Position),
    /// What is cached no longer holds, for this reason.
    Outdated(&'static str),
}

impl Checker {
    /// `file` is the path of the cache, and ends in `.db`.
    pub fn open(rules: Rules, source: Source, file: Option<&Path>) -> Result<Self, Error> {
        Ok(Self::with_cache(rules, source, cache::open(file)?, file))
    }

    /// Reads the cache of [a monitor in Rust](crate::follow()), which must have judged this log.
    pub fn of_monitor(file: &Path, source: Source) -> Result<Self, Error> {
        let rules = Rules::new(&file.display().to_string(), Declarations::default());
        let mut checker =
            Self { is_foreign: true, ..Self::with_cache(rules, source, cache::open_foreign(file)?, Some(file)) };
        checker.require_verdicts()?;
        Ok(checker)
    }

    /// Judges the log of a simulated run, and leaves the cache in a file for [`Self::of_run`].
    pub fn judge_run(declarations: Declarations, log: &Path, file: &Path) -> Result<(), Error> {
        let mut rules = Rules::new(RUN_RULES_NAME, declarations);
        rules.digest = digest_of(0, RUN_RULES_NAME);
        // Two campaigns may record the same failure at once.
        let temp = file.with_extension(format!("{}.db", process::id()));
        let folding = Self::open(rules, Source::store(log), Some(&temp)).and_then(|mut checker| {
            while !checker.step()?.is_current {}
            // Without a write-ahead log, the cache can be read in a read-only folder.
            Ok(checker.cache.execute_batch("PRAGMA journal_mode = DELETE")?)
        });
        let written = folding.and_then(|()| fs::rename(&temp, file).map_err(|error| Error::Cache(error.to_string())));
        written.inspect_err(|_| drop(fs::remove_file(&temp)))
    }

    /// Reads the verdicts on a simulated run. Its ids are stuck as of its end.
    pub fn of_run(file: &Path, log: &Path, end: WallTime) -> Result<Self, Error> {
        let (rules, cache) = (Rules::new(RUN_RULES_NAME, Declarations::default()), cache::open_foreign(file)?);
        let checker = Self::with_cache(rules, Source::store(log), cache, Some(file));
        let mut checker = Self { is_foreign: true, end_of_run: Some(end), ..checker };
        checker.require_verdicts()?;
        Ok(checker)
    }

    fn require_verdicts(&mut self) -> Result<(), Error> {
        if self.step()?.is_current {
            return Ok(());
        }
        let name = &self.rules.name;
        Err(Error::Monitor(format!("{name} has no verdicts on this log yet; let it run until it is current")))
    }

    /// Gives the other program a moment to judge what is in the log. Returns how many events it has not judged.
    #[expect(clippy::disallowed_methods, reason = "no other program says when it has written")]
    fn wait_for_monitor(&mut self) -> Result<u64, Error> {
        let end = self.last.end;
        for _ in 0..MONITOR_POLLS {
            if self.last.position < end {
                thread::sleep(MONITOR_POLL_INTERVAL);
                self.require_verdicts()?;
            }
        }
        Ok(end.0.saturating_sub(self.last.position.0))
    }

    fn with_cache(rules: Rules, source: Source, cache: Connection, file: Option<&Path>) -> Self {
        let (rules, file, clock) = (Arc::new(rules), file.map(Path::to_owned), SystemClock::new());
        let last_step = Step::default();
        Self {
            rules,
            file,
            is_foreign: false,
            end_of_run: None,
            source,
            cache,
            clock,
            last: last_step,
            is_scrubbed: false,
        }
    }

    /// Opens a second connection to the cache, for another thread. A temporary cache starts again empty.
    pub(crate) fn share_cache(&mut self) -> Result<Connection, Error> {
        match self.file.as_deref() {
            Some(file) if self.is_foreign => cache::open_foreign(file),
            Some(file) => cache::open(Some(file)),
            None => cache::open_temporary_pair().map(|(own, other)| {
                (self.cache, self.last) = (own, Step::default());
                other
            }),
        }
    }

    pub fn set_rules(&mut self, rules: Rules) {
        self.rules = Arc::new(rules);
    }

    pub fn step(&mut self) -> Result<Step, Error> {
        self.step_by(BATCH_EVENTS_MAX)
    }

    /// Folds at most `events_max` events.
    pub fn step_by(&mut self, events_max: usize) -> Result<Step, Error> {
        let step = if self.is_foreign { self.poll_foreign() } else { self.try_step(events_max) };
        self.source.release();
        self.last = step?;
        if !self.is_scrubbed && !self.is_foreign {
            self.is_scrubbed = cache::scrub(&self.cache)?;
        }
        Ok(self.last)
    }

    pub fn snapshot(&self) -> Result<Snapshot<'_>, Error> {
        unless_emptied(Snapshot::at(&self.cache, Arc::clone(&self.rules), &self.last)?, &self.last)
    }

    /// `now` replaces the time of the last read.
    pub fn report(&mut self, now: Option<WallTime>) -> Result<Report, Error> {
        let behind = if self.is_foreign { self.wait_for_monitor()? } else { 0 };
        let mut snapshot = unless_emptied(Snapshot::at(&self.cache, Arc::clone(&self.rules), &self.last)?, &self.last)?;
        snapshot.now = now.unwrap_or(snapshot.now);
        Report::build(&snapshot, &mut self.source, behind)
    }

    /// How far the recorded requests have expired. Rules cannot judge those.
    #[doc(hidden)]
    pub fn expiry(&mut self) -> Result<Option<Expiry>, Error> {
        Ok(self.source.query(&Expiry::query())?.events.first().and_then(|event| Expiry::of(event)))
    }

    fn try_step(&mut self, events_max: usize) -> Result<Step, Error> {
        let transaction = match Transaction::new_unchecked(&self.cache, TransactionBehavior::Immediate) {
            // Another process does the work.
            Err(error) if cache::is_busy(&error) => {
                let Head { position, happened, .. } = Head::read(&self.cache)?.unwrap_or_default();
                let end = self.source.page_after(Position::ZERO, 1)?.read_at;
                return Ok(Step { position, end, as_of: happened, ..Step::default() });
            }
            transaction => transaction?,
        };
        let read_time = self.clock.now().wall;
        let head = Head::read(&transaction)?.unwrap_or_else(|| Head::new(&self.rules));
        let from = head.position;
        let mut evaluator = Evaluator::new(self.rules.declarations.clone());
        let mut batch = Batch::new(&transaction, &self.rules, head)?;
        let read = if batch.head.rules == self.rules.digest {
            fold_pages(&mut batch, &mut evaluator, &mut self.source, events_max)?
        } else {
            ReadEnd::Outdated("the invariants have changed")
        };
        let step = match read {
            ReadEnd::Outdated(reason) => {
                kept::keep_all(&transaction)?;
                cache::clear(&transaction)?;
                self.is_scrubbed = false;
                Step { end: self.last.end, restart: Some(reason), ..Step::default() }
            }
            ReadEnd::Until(end) => {
                let folded = batch.head.position.0 - from.0;
                let Head { position, accepted_at, .. } =
                    if folded > 0 { batch.save(&mut evaluator)? } else { batch.head };
                let is_current = position >= end;
                // The violations that were kept from an earlier fold are needed only until this one is done.
                if is_current && kept::drop_all(&transaction)? {
                    self.is_scrubbed = false;
                }
                let as_of = if is_current { read_time } else { accepted_at };
                Step { position, end, is_current, as_of, restart: None, folded }
            }
        };
        transaction.commit()?;
        Ok(step)
    }

    /// Finds out how far a foreign cache has come. It is not current while its verdicts cover only a part of the log, are about
    /// another log, or may hold forgotten values.
    fn poll_foreign(&mut self) -> Result<Step, Error> {
        let read_time = self.clock.now().wall;
        let head = Head::read(&self.cache)?;
        // `first_end` is where the log ended when the fold began. The cache may hold values that were forgotten after that.
        let cursor = head.as_ref().map(|head| head.position.max(head.first_end));
        let types = vec![EventType::of(FORGOTTEN)];
        let forgotten_since = self.source.query(&Query { cursor, types, ..Query::default() })?;
        let end = forgotten_since.read_at;
        let has_lost_values =
            forgotten_since.next.is_some() || forgotten_since.events.iter().any(|it| erases_values(it));
        let is_usable = |head: &Head| head.position >= head.first_end && !has_lost_values;
        let Some(head) = head.filter(is_usable) else {
            return Ok(Step { end, ..Step::default() });
        };
        // The cache is about another log.
        if self.source.event_at(head.position)?.map(|event| checksum(&event)) != Some(head.checksum) {
            return Ok(Step { end, ..Step::default() });
        }
        if head.rules != self.rules.digest {
            self.rules = Arc::new(Rules::from_head(&self.rules.name, &head).map_err(Error::Monitor)?);
        }
        let as_of = if head.position >= end { self.end_of_run.unwrap_or(read_time) } else { head.accepted_at };
        Ok(Step { position: head.position, end, is_current: true, as_of, restart: None, folded: 0 })
    }
}

/// Whether this is a forgetting that may have changed an event.
fn erases_values(event: &Event) -> bool {
    event.event_type.as_str() == FORGOTTEN
        && dacapo_core::personal::AffectedKeys::named_in(event).is_none_or(|keys| !keys.is_empty())
}

/// Fails if the cache holds less than it did after the last step.
fn unless_emptied<'a>(snapshot: Snapshot<'a>, last: &Step) -> Result<Snapshot<'a>, Error> {
    if snapshot.position() < last.position {
        return Err(Error::Cache("another process has emptied it meanwhile".to_owned()));
    }
    Ok(snapshot)
}

/// Folds pages while another thread reads the next ones.
fn fold_pages(
    batch: &mut Batch<'_>,
    evaluator: &mut Evaluator,
    source: &mut Source,
    events_max: usize,
) -> Result<ReadEnd, Error> {
    let clock = SystemClock::new();
    let (from, from_checksum) = (batch.head.position, batch.head.checksum);
    let deadline = clock.now().monotonic + BATCH_TIME_MAX;
    let has_rules = evaluator.declarations().rules().next().is_some();
    thread::scope(|scope| {
        let (sender, pages) = mpsc::sync_channel(1);
        let reader = scope.spawn(move || read_pages(source, (from, from_checksum), (events_max, has_rules), &sender));
        'pages: for (page, records) in pages {
            // `first_end` is where the log ended when the fold began. A restore may shorten the log ahead of the fold.
            if batch.head.position == Position::ZERO || page.read_at < batch.head.first_end {
                batch.head.first_end = page.read_at;
            }
            let forgets = |event: &Arc<Event>| event.position > batch.head.first_end && erases_values(event);
            if page.events.iter().any(forgets) {
                return Ok(ReadEnd::Outdated("a person was forgotten"));
            }
            for record in records {
                evaluator.announce(record);
            }
            for commit in page.events.chunk_by(|one, next| one.time == next.time) {
                let has_progressed = batch.head.position > from;
                let begins_commit = commit[0].time != batch.head.accepted_at;
                if has_progressed && begins_commit && clock.now().monotonic > deadline {
                    break 'pages;
                }
                batch.fold(evaluator, commit)?;
            }
        }
        reader.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}

/// Sends the pages that follow the event with this position and checksum. For rules, each comes with the records of its requests.
fn read_pages(
    source: &mut Source,
    mut last: (Position, u64),
    (mut remaining, has_rules): (usize, bool),
    pages: &SyncSender<(QueryPage, Vec<RecordedRequest>)>,
) -> Result<ReadEnd, Error> {
    loop {
        let mut page = source.page_after(last.0, remaining.min(PAGE_EVENTS_MAX))?;
        // This check comes after the read, so that a restore between the two is noticed.
        if source.event_at(last.0)?.map_or(0, |event| checksum(&event)) != last.1 {
            return Ok(ReadEnd::Outdated("the log was restored, or values in it were forgotten"));
        }
        let end = page.read_at;
        let Some(newest) = page.events.last().cloned() else { return Ok(ReadEnd::Until(end)) };
        last = (newest.position, checksum(&newest));
        remaining = remaining.saturating_sub(page.events.len());
        let has_more = newest.position < end;
        if has_more && remaining == 0 {
            // The last commit may go on beyond this page. It is left to the next batch, unless it is the only one.
            if let Some(end_of_commit) = page.events.iter().rposition(|event| event.time != newest.time) {
                page.events.truncate(end_of_commit + 1);
            }
        }
        let records = if has_rules { read_records(source, &page, end)? } else { Vec::new() };
        if pages.send((page, records)).is_err() || remaining == 0 || !has_more {
            return Ok(ReadEnd::Until(end));
        }
    }
}

/// The records of the requests that have an event in a page. The last record may come after the page, in the same commit.
fn read_records(source: &mut Source, page: &QueryPage, end: Position) -> Result<Vec<RecordedRequest>, Error> {
    /// Most commits are short.
    const FIRST_READ_EVENTS: usize = 16;
    let (mut events, mut limit) = (page.events.clone(), FIRST_READ_EVENTS);
    let Some(last) = page.events.last() else { return Ok(Vec::new()) };
    let is_record = |event: &Arc<Event>| event.event_type.as_str() == REQUEST_ANSWERED;
    // Reads beyond the page until a record is found, or the commit or the log ends. No commit exceeds the limit.
    while let Some(newest) = events.last().filter(|it| it.position < end && it.time == last.time && !is_record(it))
        && events.len() - page.events.len() < limits::BATCH_EVENTS_MAX
    {
        let mut further = source.page_after(newest.position, limit)?.events;
        if further.is_empty() {
            break;
        }
        if let Some(record) = further.iter().position(is_record) {
            further.truncate(record + 1);
        }
        events.append(&mut further);
        limit = PAGE_EVENTS_MAX;
    }
    if let Some(hidden) = events.iter().find(|it| it.attributes.get(annex::ABSENCE) == Some(annex::WITHHELD)) {
        return Err(Error::WithheldRequest(hidden.position));
    }
    let mut records = RecordedRequest::all_in(&events);
    records.retain(|record| record.first <= last.position);
    Ok(records)
}
