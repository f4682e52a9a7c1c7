//! Checks that every [`Database`] must pass besides the store conformance suite: fencing, visibility, halting, past terms.
//!
//! One [`Row`] says who leads, and a write succeeds only if it is still what the writer saw. `beaten`, `committed`,
//! `taken_over` and `given_up` give the row that follows a heartbeat, a commit, a takeover and a resignation.

use std::{
    panic::{AssertUnwindSafe, catch_unwind},
    sync::Arc,
};

use dacapo_core::{
    Event, EventId, EventType, Key, NewEvent, Position, ServiceName, Term, Version, WallTime,
    store::{Commit, Completion, EVERY_TYPE, Ended, LookUp, Query, Read, Reader, Store as _, StoreError, Taken},
    system_types,
};
use futures_util::future::try_join_all;

use super::{Acknowledged, Blocking, Database, Extent, Row, Sight, Tenure, Written};
use crate::MemoryStore;

/// Runs every case, each on an empty log that `make` creates. Its replicas, if any, must not lag.
///
/// # Panics
/// With the name of the first case that does not hold.
pub fn check<D: Database + ?Sized>(make: &mut dyn FnMut() -> Blocking<D>) {
    macro_rules! cases {
        ($($case:ident),*) => {$(
            let holds = catch_unwind(AssertUnwindSafe(|| Case(make()).$case())).is_ok();
            assert!(holds, "the database breaks `{}`", stringify!($case));
        )*};
    }
    cases!(
        every_field_of_the_row_fences,
        a_deposed_leader_writes_nothing,
        of_takeovers_at_once_one_wins,
        a_violation_leaves_the_row,
        each_sight_ends_where_it_should,
        the_last_row_of_each_term_is_kept,
        only_a_loss_halts
    );
}

struct Case<D: ?Sized>(Blocking<D>);

impl<D: Database + ?Sized> Case<D> {
    fn every_field_of_the_row_fences(&self) {
        assert_eq!(self.row(), Row::default());
        let row = self.take_over(u64::MAX);
        let changes: [fn(&mut Row); 10] = [
            |row| row.tenure.term.0 += 1,
            |row| row.tenure.holder -= 1,
            |row| row.leader = None,
            |row| row.writes += 1,
            |row| row.end.commits += 1,
            |row| row.end.position.0 += 1,
            |row| row.shown.commits += 1,
            |row| row.shown.position.0 += 1,
            |row| row.lost = Some(row.known_to_writer()),
            |row| row.generation += 1,
        ];
        for change in changes {
            let mut other = row.clone();
            change(&mut other);
            assert_eq!(self.write(&other, &other.beaten(), None), Ok(Written::TooLate), "{other:?}");
        }
        assert_eq!(self.row(), row);
    }

    fn a_deposed_leader_writes_nothing(&mut self) {
        let [first, late, ..] = &history();
        self.take_over(1);
        let deposed = self.commit(first);
        let before = read_all(&mut self.0);
        let row = self.take_over(2);
        assert_eq!(self.write(&deposed, &deposed.committed(late), Some(late)), Ok(Written::TooLate));
        assert_eq!(read_all(&mut self.0), before);
        let recovered = self.0.call(Database::recovered).expect("is answered");
        assert_eq!((recovered.answer.term, recovered.answer.position), (Term(2), deposed.end.position));
        assert_eq!(recovered.row, row);
    }

    fn of_takeovers_at_once_one_wins(&self) {
        for _ in 0..5 {
            let seen = self.row();
            let rows = [1, 2, 3].map(|holder| seen.taken_over(holder, "http://bus"));
            let race = |database: &D| try_join_all(rows.clone().map(|row| database.write(seen.clone(), row, None)));
            let written = self.0.call(|database| Box::pin(race(database))).expect("all are answered");
            let won = rows.into_iter().zip(written).filter(|(_, written)| *written != Written::TooLate);
            assert_eq!(won.collect::<Vec<_>>(), [(self.row(), Written::Acknowledged)]);
        }
    }

    fn a_violation_leaves_the_row(&self) {
        let row = self.take_over(1);
        let gap = Commit { term: Term(1), events: vec![event(1, "a", 2, "Opened")], ..Commit::default() };
        assert!(matches!(self.write(&row, &row.committed(&gap), Some(&gap)), Err(StoreError::Violation(_))));
        assert_eq!(self.row(), row);
    }

    /// Only `Sight::End` has the last commit. The others see it after the next write, unless that is a takeover.
    fn each_sight_ends_where_it_should(&mut self) {
        let mut model = MemoryStore::new();
        model.recover().expect("recovers");
        self.take_over(1);
        let mut before = Vec::new();
        for commit in history() {
            before = read_all(&mut model);
            model.commit(&commit).expect("follows the rules");
            self.commit(&commit);
            self.assert_sees(Sight::End, &read_all(&mut model));
            self.assert_sees(Sight::Shown, &before);
            self.assert_sees(Sight::Replica, &before);
        }
        let row = self.take_over(2);
        self.assert_sees(Sight::Shown, &before);
        self.advance(row.beaten(), None);
        self.assert_sees(Sight::Shown, &read_all(&mut model));
    }

    fn the_last_row_of_each_term_is_kept(&self) {
        self.take_over(1);
        let first = self.commit(&history()[0]);
        let second = self.advance(self.take_over(2).given_up(), None);
        let third = self.advance(self.take_over(3).beaten(), None);
        for (term, last) in [(1, Some(first)), (2, Some(second)), (3, None), (4, None)] {
            let found = self.0.call(|database| database.last_row(Term(term))).expect("is answered");
            assert_eq!((&found.row, found.answer), (&third, last));
        }
    }

    /// `halt` records a loss only if the tenure is the one that was seen, and the row lacks what was acknowledged.
    fn only_a_loss_halts(&self) {
        let halt = |seen: &Row, lost| self.0.call(|database| database.halt(seen.clone(), lost));
        let seen = self.take_over(1);
        let row = self.commit(&history()[0]);
        let known = row.known_to_writer();
        let lost = Acknowledged { extent: Extent { commits: 2, ..known.extent }, ..known };
        assert_eq!(halt(&seen, known), Ok(Written::TooLate), "the row covers it by now");
        let other = Row { tenure: Tenure { holder: 2, ..seen.tenure }, ..seen.clone() };
        assert_eq!(halt(&other, lost), Ok(Written::TooLate), "another tenure was seen");
        assert_eq!(halt(&seen, lost), Ok(Written::Acknowledged), "also if the leader has written since");
        assert_eq!(halt(&seen, other.known_to_writer()), Ok(Written::TooLate), "the first loss stays");
        assert_eq!(self.write(&row, &row.beaten(), None), Ok(Written::TooLate), "the leader is stopped");
        assert_eq!(self.row(), Row { lost: Some(lost), ..row });
        let accepted = self.advance(self.row().loss_accepted(3).expect("there is a loss"), None);
        assert_eq!(halt(&accepted, known), Ok(Written::Acknowledged), "another tenure covers nothing");
    }

    fn assert_sees(&self, sight: Sight, expected: &[String]) {
        for (answer, expected) in read_all(&mut self.0.seeing(sight)).iter().zip(expected) {
            assert_eq!(answer, expected, "{sight:?}");
        }
        let snapshot = self.0.call(|database| database.query(sight, Query::default())).expect("is answered");
        assert_eq!(snapshot.row, self.row());
    }

    fn row(&self) -> Row {
        self.0.call(Database::row).expect("the row can be read")
    }

    fn write(&self, seen: &Row, next: &Row, commit: Option<&Commit>) -> Result<Written, StoreError> {
        self.0.call(|database| database.write(seen.clone(), next.clone(), commit.cloned().map(Arc::new)))
    }

    /// Replaces the current row with `next`, which must succeed.
    fn advance(&self, next: Row, commit: Option<&Commit>) -> Row {
        assert_eq!(self.write(&self.row(), &next, commit), Ok(Written::Acknowledged));
        assert_eq!(self.row(), next);
        next
    }

    fn take_over(&self, holder: u64) -> Row {
        self.advance(self.row().taken_over(holder, "http://bus"), None)
    }

    fn commit(&self, commit: &Commit) -> Row {
        self.advance(self.row().committed(commit), Some(commit))
    }
}

fn event_id(position: u64) -> EventId {
    EventId::of(format!("e-{position}"))
}

fn event(position: u64, key: &str, version: u64, event_type: &str) -> Arc<Event> {
    let event = NewEvent::new(event_id(position), EventType::of(event_type), Key::of(key), &position);
    Arc::new(event.accepted(Position(position), Version(version), WallTime(position)))
}

/// Three commits. The second adds a new key, and a known and a new type on a known key. The third has only a completion.
fn history() -> [Commit; 3] {
    let first = vec![event(1, "b", 1, "Opened"), event(2, "b", 2, "Moved"), event(3, "c", 1, "$Parked")];
    let second = vec![event(4, "a", 1, "Opened"), event(5, "b", 3, "Moved"), event(6, "b", 4, "Closed")];
    let completion = |event: &Event, produced| Completion {
        service: ServiceName::of("service"),
        position: event.position,
        key: event.key.clone(),
        version: event.version,
        ended: Ended::Completed,
        instance: None,
        epoch: 1,
        attempt: 1,
        time: WallTime(7),
        produced,
    };
    let (one, two) = (completion(&first[0], vec![Position(4), Position(5)]), completion(&first[1], Vec::new()));
    [(first, Vec::new()), (second, vec![one]), (Vec::new(), vec![two])].map(|(events, completions)| Commit {
        term: Term(1),
        events,
        completions,
        ..Commit::default()
    })
}

/// Runs every kind of read on the data of `history`, and returns the answers as text.
fn read_all(reader: &mut dyn Reader) -> Vec<String> {
    let service = ServiceName::of("service");
    let key = Key::of("b");
    let moved = vec![EventType::of("Moved")];
    let positions: Vec<_> = (1..=6).map(Position).collect();
    let look_up = LookUp {
        ids: (1..=6).map(event_id).collect(),
        heads: ["a", "b", "c"].map(Key::of).into(),
        completions: positions.iter().map(|position| (service.clone(), *position)).collect(),
    };
    let mut reads = vec![Read::Keys { after: None, limit: 0 }, Read::Keys { after: None, limit: 1 }];
    for types in [Vec::new(), moved.clone()] {
        reads.push(Read::Key { key: key.clone(), after: Version::ZERO, types: types.clone(), limit: 0 });
        reads.push(Read::Log { after: Position::ZERO, types, limit: 0 });
    }
    // Each subscription has two types, each with the position after which the service takes it.
    for taken in
        [[("Moved", 0), ("Opened", 0)], [(EVERY_TYPE, 1), ("Closed", 6)], [(system_types::EVERY, 0), ("Closed", 0)]]
    {
        let types =
            taken.map(|(name, since)| Taken { event_type: EventType::of(name), since: Position(since) }).to_vec();
        let (service, key) = (service.clone(), key.clone());
        reads.push(Read::Undone { service: service.clone(), after: Position::ZERO, types: types.clone(), limit: 0 });
        reads.push(Read::Lane { service, key, after: Version::ZERO, through: Position(9), types, limit: 0 });
    }
    let queries = [
        Query { limit: 3, ..Query::default() },
        Query { key: Some(key), ..Query::default() },
        Query { types: moved, ..Query::default() },
        Query { id: Some(event_id(5)), ..Query::default() },
        Query { correlation: Some(event(5, "b", 3, "Moved").correlation.clone()), ..Query::default() },
    ];
    let queries = queries.into_iter().flat_map(|query| [Query { newest_first: true, ..query.clone() }, query]);
    let mut answers = vec![format!("{:?}", reader.look_up(&look_up)), format!("{:?}", reader.completions(&positions))];
    answers.extend(reads.iter().map(|read| format!("{read:?}: {:?}", reader.read(read))));
    answers.extend(queries.map(|query| format!("{query:?}: {:?}", reader.query(&query))));
    answers
}
