//! A log as the source or the target of a [copy](crate::copy). No transaction stays open for either.

use std::sync::Arc;

use dacapo_core::{
    Position, Term,
    hooks::Entropy as _,
    store::{Commit, Completion, Reader, StoreError},
    system::SystemEntropy,
};

use super::{Address, Log, Postgres, Purpose, read::Lines, restored::term_of_restore, sql::reads};
use crate::{
    cluster::{Blocking, Database as _, Row, Sight, Tenure, Written},
    copy::{Source, SourceStore, TargetStore},
    sqlite::ChainHead,
};

/// Opens a snapshot. Events never change, and completions carry their commit's number, so one read of the rest fixes it.
pub(crate) fn source(address: Address) -> Result<Source, StoreError> {
    let store = Blocking::open(async move { Postgres::open_existing(&address).await })?;
    let lines = store.call(|postgres| {
        postgres.pending(|log| async move { log.ask(Sight::End, Purpose::Query, &reads::STANDING, &[&true]).await })
    })?;
    let mut standing = lines.standing()?;
    // The copy's buses could not otherwise know that the source was restored from a dump.
    if store.call(|postgres| postgres.pending(|log| async move { log.is_restored().await }))? {
        standing.term = standing.term.max(term_of_restore());
    }
    Ok(Source::new(AtCommit { store, commits: lines.row.end.commits }, standing, lines.hash))
}

/// A log as it was after a given number of commits.
struct AtCommit {
    store: Blocking<Postgres>,
    commits: u64,
}

impl SourceStore for AtCommit {
    fn reader(&mut self) -> &mut dyn Reader {
        &mut self.store
    }

    fn completions(&mut self, positions: Vec<Position>) -> Result<Vec<Completion>, StoreError> {
        let commits = self.commits;
        self.store.call(|postgres| {
            postgres.pending(|log| async move { Ok(log.completions(Sight::End, &positions, commits).await?.answer) })
        })
    }
}

/// The target of a copy. Its row is marked `copying`, which every other handle treats as an error.
pub(crate) struct NewLog {
    store: Blocking<Postgres>,
    row: Row,
}

impl NewLog {
    pub(crate) fn create(address: &Address, term: Term) -> Result<Self, StoreError> {
        let opened = address.clone();
        let store = Blocking::open(async move { Log::new(&opened, true)?.open().await })?;
        let mut new = Self { store, row: Row::default() };
        let found = new.lead()?;
        if !found.is_being_copied && (found.end > Position::ZERO || found.row.lost.is_some()) {
            return Err(StoreError::NotAStore(format!(
                "{address} is not empty, and nothing is overwritten; name another log with ?log=NAME"
            )));
        }
        new.store.leaderless_row()?;
        let Row { tenure: seen, writes, generation, .. } = found.row;
        let tenure = Tenure { term: term.max(seen.term), holder: SystemEntropy::new().next_u64() };
        new.row = Row { tenure, generation, ..Row::default() };
        // Replace the row (the table `lead`) if nobody has written since, and remove what an unfinished copy has left.
        new.script(format!(
            "SET LOCAL lock_timeout = '10s';
             DO $$ BEGIN
                DELETE FROM @.lead WHERE holder = {} AND writes = {writes};
                IF NOT FOUND THEN RAISE '{TARGET_TAKEN}'; END IF;
                INSERT INTO @.lead (one, term, holder, generation, copying) VALUES (1, {}, {}, {generation}, true);
                TRUNCATE @.terms, @.events, @.heads, @.completions, @.services, @.lanes, @.personal_values,
                    @.personal_about;
                IF to_regclass('@.timers') IS NOT NULL THEN TRUNCATE @.timers; END IF;
             END $$",
            seen.holder.cast_signed(),
            tenure.term,
            tenure.holder.cast_signed(),
        ))?;
        Ok(new)
    }

    fn lead(&self) -> Result<Lines, StoreError> {
        self.store.call(|postgres| postgres.pending(|log| async move { log.lead(Sight::End).await }))
    }

    fn script(&self, sql: String) -> Result<Vec<String>, StoreError> {
        self.store
            .call(|postgres| postgres.pending(|log| async move { log.script(Sight::End, Purpose::Lead, &sql).await }))
    }

    fn write(&mut self, next: Row, commit: Option<Commit>) -> Result<(), StoreError> {
        let seen = self.row.clone();
        match self.store.call(|postgres| postgres.write(seen, next.clone(), commit.map(Arc::new)))? {
            Written::Acknowledged => self.row = next,
            Written::Warned(warning) => return Err(StoreError::Io(warning)),
            Written::TooLate => return Err(StoreError::Io(TARGET_TAKEN.to_owned())),
        }
        Ok(())
    }
}

const TARGET_TAKEN: &str = "another process has written to the target";

impl TargetStore for NewLog {
    fn append(&mut self, commit: Commit) -> Result<(), StoreError> {
        self.write(self.row.committed(&commit), Some(commit))
    }

    fn head(&mut self) -> Result<ChainHead, StoreError> {
        self.lead().map(|lead| ChainHead { position: lead.end, hash: lead.hash })
    }

    fn finish(mut self: Box<Self>) -> Result<(), StoreError> {
        self.write(self.row.beaten(), None)?;
        let (holder, writes) = (self.row.tenure.holder.cast_signed(), self.row.writes);
        // It counts as a write, so that a replica which lacks it is known to be behind.
        let finished = self.script(format!(
            "SET LOCAL synchronous_commit = on;
             UPDATE @.lead SET copying = false, writes = writes + 1 WHERE holder = {holder} AND writes = {writes}
             RETURNING one"
        ))?;
        if finished.is_empty() { Err(StoreError::Io(TARGET_TAKEN.to_owned())) } else { Ok(()) }
    }
}
