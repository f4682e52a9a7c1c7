//! Brings a cache up to date with its log, a batch at a time.
//!
//! * The fold begins again if the rules have changed, if the log no longer has the last folded event, or after a forgetting.
//! * A batch ends between two commits, unless one of them alone is too long. The events of a commit have the same time.
//! * A rule judges a request before its events, and its record stands behind those. So a page that ends within a commit comes
//!   with the events that follow, and no verdict depends on where pages or batches end.
//! * A checker of another program's cache folds nothing. It only finds out how far that has come.
//! * Nothing is known of the time after the last read. So an id gets stuck only as of that moment, however long the log is away.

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
use dacapo_core::{
    Event, EventType, Position, WallTime,
    bookkeeping::REQUEST_ANSWERED,
    digest::{checksum, digest_of},
    hooks::Clock as _,
    limits::{self, PAGE_EVENTS_MAX},
    store::{Query, QueryPage},
};
use dacapo_service::invariants::{Declarations, Evaluator, RecordedRequest};
use rusqlite::{Connection, Transaction, TransactionBehavior};

use crate::{
    Error, Report, Rules, Snapshot, Source,
    batch::Batch,
    cache::{self, Head},
    kept,
};

/// These bound the memory of a batch, and what a kill loses. A busy id is read and written once in each, so short ones are slow.
const BATCH_EVENTS_MAX: usize = 50_000;
const BATCH_TIME_MAX: Duration = Duration::from_secs(1);

/// A report on another program's cache looks so often, and so far apart, whether that has reached the log's end.
const MONITOR_LOOKS: usize = 30;
const MONITOR_LOOK_EVERY: Duration = Duration::from_millis(100);

const FORGOTTEN: &str = "$Forgotten";
const RULES_OF_RUN: &str = "the invariants of the run";

#[doc(hidden)]
pub struct Checker {
    pub(crate) rules: Arc<Rules>,
    file: Option<PathBuf>,
    pub(crate) is_foreign: bool,
    /// When the simulated run has ended, whose log this is.
    end_of_run: Option<WallTime>,
    source: Source,
    cache: Connection,
    clock: SystemClock,
    last: Step,
    is_scrubbed: bool,
}

/// Where a batch has left the fold.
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

/// How the reading for a batch has ended.
enum Read {
    /// The log ended here.
    Until(Position),
    /// What is cached no longer holds, for this reason.
    Outdated(&'static str),
}

impl Checker {
    /// `file` is that of the cache, and ends in `.db`.
    pub fn open(rules: Rules, source: Source, file: Option<&Path>) -> Result<Self, Error> {
        Ok(Self::with_cache(rules, source, cache::open(file)?, file))
    }

    /// Reads the cache of [a monitor in Rust](crate::follow()), which must have judged this log.
    pub fn of_monitor(file: &Path, source: Source) -> Result<Self, Error> {
        let rules = Rules::new(&file.display().to_string(), Declarations::default());
        let mut checker =
            Self { is_foreign: true, ..Self::with_cache(rules, source, cache::open_foreign(file)?, Some(file)) };
        checker.demand_verdicts()?;
        Ok(checker)
    }

    /// Judges the log of a simulated run, and leaves the cache in a file for [`Self::of_run`].
    pub fn judge_run(declarations: Declarations, log: &Path, file: &Path) -> Result<(), Error> {
        let mut rules = Rules::new(RULES_OF_RUN, declarations);
        rules.digest = digest_of(0, RULES_OF_RUN);
        // Two campaigns may record the same failure at once.
        let own = file.with_extension(format!("{}.db", process::id()));
        let folding = Self::open(rules, Source::store(log), Some(&own)).and_then(|mut checker| {
            while !checker.step()?.is_current {}
            // So it can be read in a folder that cannot be written.
            Ok(checker.cache.execute_batch("PRAGMA journal_mode = DELETE")?)
        });
        let written = folding.and_then(|()| fs::rename(&own, file).map_err(|error| Error::Cache(error.to_string())));
        written.inspect_err(|_| drop(fs::remove_file(&own)))
    }

    /// Reads the verdicts on a simulated run. Its ids are stuck as of its end.
    pub fn of_run(file: &Path, log: &Path, end: WallTime) -> Result<Self, Error> {
        let (rules, cache) = (Rules::new(RULES_OF_RUN, Declarations::default()), cache::open_foreign(file)?);
        let checker = Self::with_cache(rules, Source::store(log), cache, Some(file));
        let mut checker = Self { is_foreign: true, end_of_run: Some(end), ..checker };
        checker.demand_verdicts()?;
        Ok(checker)
    }

    fn demand_verdicts(&mut self) -> Result<(), Error> {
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
        for _ in 0..MONITOR_LOOKS {
            if self.last.position < end {
                thread::sleep(MONITOR_LOOK_EVERY);
                self.demand_verdicts()?;
            }
        }
        Ok(end.0.saturating_sub(self.last.position.0))
    }

    fn with_cache(rules: Rules, source: Source, cache: Connection, file: Option<&Path>) -> Self {
        let (rules, file, clock) = (Arc::new(rules), file.map(Path::to_owned), SystemClock::new());
        let last = Step::default();
        Self { rules, file, is_foreign: false, end_of_run: None, source, cache, clock, last, is_scrubbed: false }
    }

    /// Opens its cache for another thread. A temporary one begins anew.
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

    /// Folds at most so many events.
    pub fn step_by(&mut self, events_max: usize) -> Result<Step, Error> {
        let step = if self.is_foreign { self.look_at_foreign() } else { self.try_step(events_max) };
        self.source.release();
        self.last = step?;
        if !self.is_scrubbed && !self.is_foreign {
            self.is_scrubbed = cache::scrub(&self.cache)?;
        }
        Ok(self.last)
    }

    pub fn snapshot(&self) -> Result<Snapshot<'_>, Error> {
        unless_emptied(Snapshot::of(&self.cache, Arc::clone(&self.rules), &self.last)?, &self.last)
    }

    /// `now` replaces the time of the last read.
    pub fn report(&mut self, now: Option<WallTime>) -> Result<Report, Error> {
        let behind = if self.is_foreign { self.wait_for_monitor()? } else { 0 };
        let mut snapshot = unless_emptied(Snapshot::of(&self.cache, Arc::clone(&self.rules), &self.last)?, &self.last)?;
        snapshot.now = now.unwrap_or(snapshot.now);
        Report::of(&snapshot, &mut self.source, behind)
    }

    fn try_step(&mut self, events_max: usize) -> Result<Step, Error> {
        let transaction = match Transaction::new_unchecked(&self.cache, TransactionBehavior::Immediate) {
            // Another process does the work.
            Err(error) if cache::is_busy(&error) => {
                let Head { position, happened, .. } = Head::read(&self.cache)?.unwrap_or_default();
                let end = self.source.after(Position::ZERO, 1)?.read_at;
                return Ok(Step { position, end, as_of: happened, ..Step::default() });
            }
            transaction => transaction?,
        };
        let asked = self.clock.now().wall;
        let head = Head::read(&transaction)?.unwrap_or_else(|| Head::new(&self.rules));
        let (from, mut evaluator) = (head.position, Evaluator::new(self.rules.declarations.clone()));
        let mut batch = Batch::new(&transaction, &self.rules, head)?;
        let read = if batch.head.rules == self.rules.digest {
            fold(&mut batch, &mut evaluator, &mut self.source, events_max)?
        } else {
            Read::Outdated("the invariants have changed")
        };
        let step = match read {
            Read::Outdated(why) => {
                kept::keep_all(&transaction)?;
                cache::clear(&transaction)?;
                self.is_scrubbed = false;
                Step { end: self.last.end, restart: Some(why), ..Step::default() }
            }
            Read::Until(end) => {
                let folded = batch.head.position.0 - from.0;
                let Head { position, accepted_at, .. } =
                    if folded > 0 { batch.save(&mut evaluator)? } else { batch.head };
                if position >= end && kept::drop_all(&transaction)? {
                    self.is_scrubbed = false;
                }
                let as_of = if position >= end { asked } else { accepted_at };
                Step { position, end, is_current: position >= end, as_of, restart: None, folded }
            }
        };
        transaction.commit()?;
        Ok(step)
    }

    /// Verdicts are not shown while they are of a part of the log, of another log, or may hold forgotten values.
    fn look_at_foreign(&mut self) -> Result<Step, Error> {
        let (asked, head) = (self.clock.now().wall, Head::read(&self.cache)?);
        let cursor = head.as_ref().map(|head| head.position.max(head.first_end));
        let types = vec![EventType::of(FORGOTTEN)];
        let later = self.source.query(&Query { cursor, types, limit: 1, ..Query::default() })?;
        let end = later.read_at;
        let Some(head) = head.filter(|head| head.position >= head.first_end && later.events.is_empty()) else {
            return Ok(Step { end, ..Step::default() });
        };
        if self.source.at(head.position)?.map(|event| checksum(&event)) != Some(head.checksum) {
            return Ok(Step { end, ..Step::default() });
        }
        if head.rules != self.rules.digest {
            self.rules = Arc::new(Rules::of_head(&self.rules.name, &head).map_err(Error::Monitor)?);
        }
        let as_of = if head.position >= end { self.end_of_run.unwrap_or(asked) } else { head.accepted_at };
        Ok(Step { position: head.position, end, is_current: true, as_of, restart: None, folded: 0 })
    }
}

fn unless_emptied<'a>(snapshot: Snapshot<'a>, last: &Step) -> Result<Snapshot<'a>, Error> {
    if snapshot.position() < last.position {
        return Err(Error::Cache("another process has emptied it meanwhile".to_owned()));
    }
    Ok(snapshot)
}

/// Folds pages while another thread reads the next ones.
fn fold(
    batch: &mut Batch<'_>,
    evaluator: &mut Evaluator,
    source: &mut Source,
    events_max: usize,
) -> Result<Read, Error> {
    let (clock, from) = (SystemClock::new(), (batch.head.position, batch.head.checksum));
    let (deadline, has_rules) =
        (clock.now().monotonic + BATCH_TIME_MAX, evaluator.declarations().rules().next().is_some());
    thread::scope(|scope| {
        let (sender, pages) = mpsc::sync_channel(1);
        let reader = scope.spawn(move || read(source, from, (events_max, has_rules), &sender));
        'pages: for (page, records) in pages {
            // A restore may shorten the log ahead of the fold.
            if batch.head.position == Position::ZERO || page.read_at < batch.head.first_end {
                batch.head.first_end = page.read_at;
            }
            let forgets =
                |event: &Arc<Event>| event.position > batch.head.first_end && event.event_type.as_str() == FORGOTTEN;
            if page.events.iter().any(forgets) {
                return Ok(Read::Outdated("a person was forgotten"));
            }
            for record in records {
                evaluator.announce(record);
            }
            for commit in page.events.chunk_by(|one, next| one.time == next.time) {
                let may_end = batch.head.position > from.0 && commit[0].time != batch.head.accepted_at;
                if may_end && clock.now().monotonic > deadline {
                    break 'pages;
                }
                batch.fold(evaluator, commit)?;
            }
        }
        reader.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}

/// Sends the pages that follow the event with this position and checksum. For rules, each comes with the records of its requests.
fn read(
    source: &mut Source,
    mut last: (Position, u64),
    (mut left, has_rules): (usize, bool),
    pages: &SyncSender<(QueryPage, Vec<RecordedRequest>)>,
) -> Result<Read, Error> {
    loop {
        let mut page = source.after(last.0, left.min(PAGE_EVENTS_MAX))?;
        // This comes second, so that a restore between both reads is noticed.
        if source.at(last.0)?.map_or(0, |event| checksum(&event)) != last.1 {
            return Ok(Read::Outdated("the log was restored, or values in it were forgotten"));
        }
        let end = page.read_at;
        let Some(newest) = page.events.last().cloned() else { return Ok(Read::Until(end)) };
        (last, left) = ((newest.position, checksum(&newest)), left.saturating_sub(page.events.len()));
        let has_more = newest.position < end;
        if has_more && left == 0 {
            let end_of_commit = page.events.iter().rposition(|event| event.time != newest.time);
            page.events.truncate(end_of_commit.map_or(usize::MAX, |index| index + 1));
        }
        let records = if has_rules { records_of(source, &page, end)? } else { Vec::new() };
        if pages.send((page, records)).is_err() || left == 0 || !has_more {
            return Ok(Read::Until(end));
        }
    }
}

/// The records of the requests that have an event in a page. The last of them may stand behind it, in the same commit.
fn records_of(source: &mut Source, page: &QueryPage, end: Position) -> Result<Vec<RecordedRequest>, Error> {
    /// Most commits are short.
    const FIRST_LOOK_EVENTS: usize = 16;
    let (mut events, mut limit) = (page.events.clone(), FIRST_LOOK_EVENTS);
    let Some(last) = page.events.last() else { return Ok(Vec::new()) };
    let is_record = |event: &Arc<Event>| event.event_type.as_str() == REQUEST_ANSWERED;
    while let Some(newest) = events.last().filter(|it| it.position < end && it.time == last.time && !is_record(it))
        && events.len() - page.events.len() < limits::BATCH_EVENTS_MAX
    {
        let mut further = source.after(newest.position, limit)?.events;
        if further.is_empty() {
            break;
        }
        further.truncate(further.iter().position(is_record).map_or(usize::MAX, |place| place + 1));
        events.append(&mut further);
        limit = PAGE_EVENTS_MAX;
    }
    let mut records = RecordedRequest::all_in(&events);
    records.retain(|record| record.first <= last.position);
    Ok(records)
}
