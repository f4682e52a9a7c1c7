//! A Bloom filter that shows which event ids are certainly new.
//!
//! Every publish asks whether its id is in the log, and hardly any is. A Bloom filter over all ids answers that without
//! an index look-up and without a trip to another thread. An id that the filter does not know is in no event; any other
//! is looked up.
//!
//! The writing connection adds an event's id before the event is committed. Older ids are read once in the background
//! ([`IdReading`]); until that is done, no id is certainly new. If another process has written to the file, the reading
//! starts again.

use std::{
    hash::Hasher as _,
    sync::{
        Mutex, PoisonError,
        atomic::{AtomicU64, Ordering},
    },
};

use dacapo_core::{
    EventId, Position,
    digest::StableHasher,
    store::{Commit, Found, LookUp, QuickLookUp, StoreError},
};

use crate::sqlite::{Snapshot, error};

/// The 512 bits within which an id sets and tests its bits: one CPU cache line.
type Block = [AtomicU64; 8];

const BLOCK_BYTES: usize = size_of::<Block>();

const BITS_PER_ID: u32 = 5;

/// With more ids per block, two of three new ids would be false positives, so loading them is not worth it.
const IDS_PER_BLOCK_MAX: u64 = 256;

/// A recovery loads up to this many ids itself, in about ten milliseconds. More are loaded in the background.
const INLINE_IDS_MAX: u64 = 10_000;

/// How many ids are loaded at a time. A long read would keep the write-ahead log from being reset.
const PAGE_IDS: i64 = 10_000;

/// The filter over the ids in a file's log. It has false positives, but no false negatives.
#[derive(Debug)]
pub(in crate::sqlite) struct Ids {
    blocks: Box<[Block]>,
    /// The end of the log, as this process has written it.
    end: AtomicU64,
    coverage: Mutex<Coverage>,
}

/// Whether the filter is complete.
#[derive(Debug, Default)]
struct Coverage {
    /// Every id up to the end of the log is in the filter.
    all: bool,
    /// How often loading has had to start again. It is 0 until a recovery has left the filter incomplete.
    generation: u64,
}

impl Ids {
    /// Creates a filter of about `kib` KiB. With 8 MiB and 10 million ids, one new id in twenty is a false positive.
    pub(in crate::sqlite) fn new(kib: u32) -> Self {
        let blocks = (kib as usize * 1_024 / BLOCK_BYTES).max(1);
        let blocks = std::iter::repeat_with(Block::default).take(blocks).collect();
        Self { blocks, end: AtomicU64::new(0), coverage: Mutex::new(Coverage::default()) }
    }

    /// Adds the ids of a commit. Call it before the events enter the log.
    pub(in crate::sqlite) fn add_all(&self, commit: &Commit) {
        for event in &commit.events {
            self.add(&event.id);
        }
    }

    /// Records that a commit is in the log.
    pub(in crate::sqlite) fn committed(&self, commit: &Commit) {
        if let Some(last) = commit.events.last() {
            self.end.store(last.position.0, Ordering::Release);
        }
    }

    fn add(&self, id: &EventId) {
        let (block, bits) = self.locate(id);
        for (word, bits) in block.iter().zip(bits) {
            if bits != 0 {
                word.fetch_or(bits, Ordering::AcqRel);
            }
        }
    }

    fn may_know(&self, id: &EventId) -> bool {
        let (block, bits) = self.locate(id);
        block.iter().zip(bits).all(|(word, bits)| word.load(Ordering::Acquire) & bits == bits)
    }

    /// Returns the id's block, and for each word of that the bits which stand for the id.
    fn locate(&self, id: &EventId) -> (&Block, [u64; 8]) {
        let mut hasher = StableHasher::new(0);
        hasher.write(id.as_str().as_bytes());
        let hash = hasher.finish();
        // The low bits of the hash choose the block. Each group of nine high bits chooses one bit within it.
        let block = &self.blocks[hash as usize % self.blocks.len()];
        let mut bits = [0; 8];
        for group in 1..=BITS_PER_ID {
            let at = (hash >> (u64::BITS - 9 * group)) & 0b1_1111_1111;
            bits[at as usize / 64] |= 1 << (at % 64);
        }
        (block, bits)
    }

    /// Handles a recovery that found the log to end at `end`. Ids that others wrote meanwhile are loaded here if they are few.
    pub(in crate::sqlite) fn recovered(&self, snapshot: &Snapshot<'_>, end: Position) -> Result<(), StoreError> {
        let mut coverage = self.coverage.lock().unwrap_or_else(PoisonError::into_inner);
        // The filter has all ids up to this position.
        let before = Position(if coverage.all { self.end.load(Ordering::Acquire) } else { 0 });
        coverage.all &= before == end;
        let lacks_few = end.0.saturating_sub(before.0) <= INLINE_IDS_MAX;
        if !coverage.all && lacks_few {
            // The ids of a commit with an unknown outcome are in the filter already, whether or not they are in the log.
            for id in snapshot.ids_after(before.min(end))? {
                self.add(&id);
            }
            coverage.all = true;
        }
        if !coverage.all {
            coverage.generation += 1;
        }
        self.end.store(end.0, Ordering::Release);
        Ok(())
    }

    /// Starts loading the ids, if the filter is incomplete and has room for them.
    pub(in crate::sqlite) fn reading(&self) -> Option<IdReading<'_>> {
        let coverage = self.coverage.lock().unwrap_or_else(PoisonError::into_inner);
        let fits = self.end.load(Ordering::Acquire) <= self.blocks.len() as u64 * IDS_PER_BLOCK_MAX;
        (!coverage.all && coverage.generation > 0 && fits).then(|| IdReading {
            ids: self,
            generation: coverage.generation,
            last: String::new(),
        })
    }
}

impl QuickLookUp for Ids {
    fn look_up(&self, look_up: &LookUp) -> Option<Found> {
        let LookUp { ids, heads, completions } = look_up;
        if !heads.is_empty() || !completions.is_empty() {
            return None;
        }
        // Read the end first: whatever is committed after this point was decided by the caller itself.
        let end = self.end.load(Ordering::Acquire);
        let is_complete = self.coverage.lock().unwrap_or_else(PoisonError::into_inner).all;
        if !is_complete || ids.iter().any(|id| self.may_know(id)) {
            return None;
        }
        Some(Found { read_at: Position(end), ..Found::default() })
    }
}

/// The loading of a file's ids into the filter, a page at a time.
#[derive(Debug)]
pub(in crate::sqlite) struct IdReading<'a> {
    ids: &'a Ids,
    generation: u64,
    /// The last id that was read.
    last: String,
}

impl IdReading<'_> {
    /// Loads one page of ids, and returns whether there may be more. Ids that are committed meanwhile are added by the writer.
    pub(in crate::sqlite) fn go_on(&mut self, snapshot: &Snapshot<'_>) -> Result<bool, StoreError> {
        let page = snapshot.ids_page(&self.last)?;
        for id in &page {
            self.ids.add(&decode_id(id)?);
        }
        if let Some(last) = page.into_iter().next_back() {
            self.last = last;
            return Ok(true);
        }
        let mut coverage = self.ids.coverage.lock().unwrap_or_else(PoisonError::into_inner);
        // If the generation has changed, another process has written after a part of the ids was read.
        coverage.all |= coverage.generation == self.generation;
        Ok(false)
    }
}

impl Snapshot<'_> {
    fn ids_after(&self, position: Position) -> Result<Vec<EventId>, StoreError> {
        let ids: Vec<String> = self
            .connection
            .prepare_cached("SELECT id FROM events WHERE position > ?1")
            .and_then(|mut statement| statement.query_map([position.0 as i64], |row| row.get(0))?.collect())
            .map_err(error::map)?;
        ids.iter().map(|id| decode_id(id)).collect()
    }

    /// Reads the next page of ids in their sorted order, from the index alone.
    fn ids_page(&self, after: &str) -> Result<Vec<String>, StoreError> {
        self.connection
            .prepare_cached("SELECT id FROM events INDEXED BY events_id WHERE id > ?1 ORDER BY id LIMIT ?2")
            .and_then(|mut statement| statement.query_map((after, PAGE_IDS), |row| row.get(0))?.collect())
            .map_err(error::map)
    }
}

fn decode_id(id: &str) -> Result<EventId, StoreError> {
    EventId::new(id).map_err(|error| StoreError::Damaged(format!("the id {id} cannot be decoded ({error})")))
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use dacapo_core::{
        CorrelationId, Data, Event, EventType, Key, Source, Term, Version, WallTime,
        store::{Reader as _, Store as _},
    };

    use super::*;
    use crate::sqlite::{Options, SqliteStore, Synchronous};

    fn open(path: &Path) -> (SqliteStore, Term, Position) {
        let options = Options { synchronous: Synchronous::Off, ..Options::default() };
        let mut store = SqliteStore::open_with(path, options).unwrap();
        let recovered = store.recover().unwrap();
        (store, recovered.term, recovered.position)
    }

    fn id(position: u64) -> EventId {
        EventId::of(format!("e-{position}"))
    }

    fn append(store: &mut SqliteStore, term: Term, from: u64, to: u64) {
        let event = |position| Event {
            position: Position(position),
            id: id(position),
            event_type: EventType::of("Paid"),
            key: Key::of("acc-1"),
            version: Version(position),
            correlation: CorrelationId::of("c-1"),
            causation: None,
            time: WallTime(position),
            source: Source::of("till"),
            data: Data::of(&position),
            attributes: dacapo_core::Attributes::default(),
        };
        let events = (from..=to).map(|position| event(position).into()).collect();
        store.commit(&Commit { sequence: 1, term, events, ..Commit::default() }).unwrap();
    }

    fn glance(store: &SqliteStore, position: u64) -> Option<Found> {
        store.glance().unwrap().look_up(&LookUp { ids: vec![id(position)], ..LookUp::default() })
    }

    #[test]
    fn an_id_that_is_new_is_told_without_reading_and_one_that_is_not_is_looked_up() {
        let scratch = dacapo_testkit::Scratch::new("new");
        let (mut store, term, _) = open(&scratch.join("bank.db"));
        append(&mut store, term, 1, 50);
        assert_eq!(glance(&store, 51).unwrap().read_at, Position(50));
        for position in 1..=50 {
            assert_eq!(glance(&store, position), None, "{position} is in the log");
            let look_up = LookUp { ids: vec![id(position), id(51)], ..LookUp::default() };
            assert_eq!(store.look_up(&look_up).unwrap().ids.len(), 1);
        }
    }

    #[test]
    fn what_asks_for_more_than_ids_is_looked_up() {
        let scratch = dacapo_testkit::Scratch::new("more");
        let (store, ..) = open(&scratch.join("bank.db"));
        let glance = store.glance().unwrap();
        assert_eq!(glance.look_up(&LookUp { heads: vec![Key::of("acc-1")], ..LookUp::default() }), None);
    }

    #[test]
    fn of_a_long_log_nothing_is_certain_until_its_ids_are_read_once() {
        let scratch = dacapo_testkit::Scratch::new("long");
        let path = scratch.join("bank.db");
        let long = INLINE_IDS_MAX + 5;
        let (mut store, term, _) = open(&path);
        append(&mut store, term, 1, long);
        drop(store);
        let (mut store, term, end) = open(&path);
        assert_eq!(end, Position(long));
        assert_eq!(glance(&store, long + 1), None, "who knows");
        let mut reader = store.reader().unwrap();
        reader.warm_up(&|| false).unwrap();
        assert_eq!(glance(&store, long + 1), None, "it was given up");
        append(&mut store, term, long + 1, long + 1);
        reader.warm_up(&|| true).unwrap();
        assert!((1..=long + 1).all(|position| glance(&store, position).is_none()));
        assert_eq!(glance(&store, long + 2).unwrap().read_at, Position(long + 1));
    }

    #[test]
    fn what_another_process_wrote_meanwhile_is_known_after_the_next_recovery() {
        let scratch = dacapo_testkit::Scratch::new("meanwhile");
        let path = scratch.join("bank.db");
        let (mut one, term, _) = open(&path);
        append(&mut one, term, 1, 3);
        let (mut other, term, _) = open(&path);
        append(&mut other, term, 4, 6);
        assert_eq!(one.recover().unwrap().position, Position(6));
        assert!((1..=6).all(|position| glance(&one, position).is_none()));
        assert_eq!(glance(&one, 7).unwrap().read_at, Position(6));
    }

    #[test]
    fn a_filter_that_is_too_small_says_too_little_and_nothing_wrong() {
        let ids = Ids::new(0);
        ids.coverage.lock().unwrap().all = true;
        let mut surprised = 0;
        for position in 1..=2_000 {
            surprised += u32::from(!ids.may_know(&id(position)));
            ids.add(&id(position));
            assert!(ids.may_know(&id(position)));
        }
        assert!((10..500).contains(&surprised), "{surprised} of 2,000 in one block");
    }
}
