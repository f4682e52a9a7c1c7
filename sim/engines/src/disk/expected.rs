//! The expected content of a store, in plain maps.

use std::{collections::BTreeMap, sync::Arc};

use dacapo_core::{
    CorrelationId, Event, Key, Position, ServiceName, Version,
    store::{
        Commit, Completion, LaneChange, LaneRecord, LookUp, Page, Query, Read, Recovered, ServiceRecord, Store,
        StoreError,
    },
};

/// How a store differs from what must be in it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Difference {
    /// The latest commits are missing, which a bus can detect when it recovers.
    Shorter(String),
    /// The store itself reports an error.
    Refused(StoreError),
    /// The store returns wrong data without an error.
    Wrong(String),
}

impl From<StoreError> for Difference {
    fn from(error: StoreError) -> Self {
        Self::Refused(error)
    }
}

/// Everything that was acknowledged.
#[derive(Debug, Clone, Default)]
pub struct ExpectedStore {
    pub events: Vec<Arc<Event>>,
    pub heads: BTreeMap<Key, Version>,
    pub completions: BTreeMap<(ServiceName, Position), Completion>,
    pub services: BTreeMap<ServiceName, ServiceRecord>,
    pub lanes: BTreeMap<(ServiceName, Key), LaneRecord>,
    /// The side tables before each of the latest commits, back to the last commit that had events.
    recent_side_tables: Vec<SideTables>,
    /// What each of those commits completed.
    completed: Vec<Vec<(ServiceName, Position)>>,
}

/// The tables beside the log.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct SideTables {
    services: Vec<ServiceRecord>,
    lanes: Vec<LaneRecord>,
}

impl ExpectedStore {
    fn side_tables(&self) -> SideTables {
        SideTables {
            services: self.services.values().cloned().collect(),
            lanes: self.lanes.values().cloned().collect(),
        }
    }

    pub fn end(&self) -> Position {
        Position(self.events.len() as u64)
    }

    pub fn apply(&mut self, commit: &Commit) {
        if commit.events.is_empty() {
            self.recent_side_tables.push(self.side_tables());
            self.completed.push(commit.completions.iter().map(|done| (done.service.clone(), done.position)).collect());
        } else {
            self.recent_side_tables.clear();
            self.completed.clear();
        }
        for event in &commit.events {
            self.heads.insert(event.key.clone(), event.version);
            self.events.push(Arc::clone(event));
        }
        for completion in &commit.completions {
            self.completions.insert((completion.service.clone(), completion.position), completion.clone());
        }
        for service in &commit.services {
            self.services.insert(service.name.clone(), service.clone());
        }
        for (name, frontier) in &commit.frontiers {
            if let Some(service) = self.services.get_mut(name) {
                service.frontier = *frontier;
            }
        }
        for change in &commit.lanes {
            match change {
                LaneChange::Put(lane) => {
                    drop(self.lanes.insert((lane.service.clone(), lane.key.clone()), lane.clone()));
                }
                LaneChange::Remove { service, key } => drop(self.lanes.remove(&(service.clone(), key.clone()))),
            }
        }
    }

    /// Compares the recovered state, with which a bus would begin, with what is expected.
    pub fn check_recovered(&self, recovered: &Recovered) -> Result<(), Difference> {
        if recovered.position < self.end() {
            let what = format!("the log ends at {}, but {} was acknowledged", recovered.position, self.end());
            return Err(Difference::Shorter(what));
        }
        check_equal("the end of the log", &recovered.position, &self.end())?;
        let expected = self.side_tables();
        let found = SideTables { services: recovered.services.clone(), lanes: recovered.lanes.clone() };
        if found != expected && self.recent_side_tables.contains(&found) {
            return Err(Difference::Shorter("what stands beside the log is as it was some commits ago".to_owned()));
        }
        check_equal("the services", &found.services, &expected.services)?;
        check_equal("the lanes", &found.lanes, &expected.lanes)
    }

    /// Reads everything back, in every way that the bus reads.
    pub fn check_all(&self, store: &mut dyn Store) -> Result<(), Difference> {
        let mut after = Position::ZERO;
        loop {
            let page = store.read(&Read::Log { after, types: Vec::new(), limit: 0 })?;
            let Page::Log { events, through, more } = page else {
                return Err(Difference::Wrong("a query of the log returned something else".to_owned()));
            };
            let expected = self.events.get(after.0 as usize..).unwrap_or_default();
            let expected = &expected[..events.len().min(expected.len())];
            check_equal("the log", &events.as_slice(), &expected)?;
            after = through;
            if !more {
                break;
            }
        }
        check_equal("the end of the log", &after, &self.end())?;
        self.check_completions(store)?;
        self.check_look_ups(store, 0)?;
        self.check_correlations(store)
    }

    fn check_completions(&self, store: &mut dyn Store) -> Result<(), Difference> {
        let entry = |completion: Completion| ((completion.service.clone(), completion.position), completion);
        let found: BTreeMap<_, _> = completions(store, self.end())?.into_iter().map(entry).collect();
        check_equal("the completions", &found, &self.completions).map_err(|wrong| {
            // The latest commits are undone one by one. If that gives what was found, the store has only lost those.
            let mut earlier = self.completions.clone();
            let is_earlier_state = self.completed.iter().rev().any(|commit| {
                earlier.retain(|completed, _| !commit.contains(completed));
                earlier == found
            });
            if is_earlier_state {
                Difference::Shorter("the completions are as they were some commits ago".to_owned())
            } else {
                wrong
            }
        })
    }

    /// Asks for the events of every correlation.
    fn check_correlations(&self, store: &mut dyn Store) -> Result<(), Difference> {
        let mut expected: BTreeMap<&CorrelationId, Vec<Arc<Event>>> = BTreeMap::new();
        for event in &self.events {
            expected.entry(&event.correlation).or_default().push(Arc::clone(event));
        }
        for (correlation, events) in expected {
            let query = Query { correlation: Some(correlation.clone()), ..Query::default() };
            check_equal("a correlation", &store.query(&query)?.events, &events)?;
        }
        Ok(())
    }

    /// Looks up everything after a position: ids, heads, completions.
    pub fn check_look_ups(&self, store: &mut dyn Store, after: usize) -> Result<(), Difference> {
        let recent = self.events.get(after..).unwrap_or_default();
        let look_up = LookUp {
            ids: recent.iter().map(|event| event.id.clone()).collect(),
            heads: recent.iter().map(|event| event.key.clone()).collect(),
            completions: self.completions.keys().filter(|(_, at)| at.0 > after as u64).cloned().collect(),
        };
        let found = store.look_up(&look_up)?;
        let ids = recent.iter().map(|event| (event.id.clone(), Arc::clone(event))).collect();
        check_equal("the look-up of ids", &found.ids, &ids)?;
        for (key, head) in &found.heads {
            let expected = self.heads.get(key).copied().unwrap_or_default();
            check_equal("a head", &head.version, &expected)?;
            let last = self.events.iter().rev().find(|event| event.key == *key).map(|event| event.id.clone());
            check_equal("the event at a head", &head.id, &last)?;
        }
        let ended: Vec<_> = found.completions.keys().cloned().collect();
        check_equal("the look-up of completions", &ended, &look_up.completions)
    }
}

/// All completions of a store whose log ends here.
pub(crate) fn completions(store: &mut dyn Store, end: Position) -> Result<Vec<Completion>, StoreError> {
    store.completions(&(1..=end.0).map(Position).collect::<Vec<_>>())
}

fn check_equal<T: PartialEq + std::fmt::Debug>(what: &str, found: &T, expected: &T) -> Result<(), Difference> {
    if found == expected {
        return Ok(());
    }
    let short = |value: &T| format!("{value:?}").chars().take(300).collect::<String>();
    Err(Difference::Wrong(format!("{what} reads {}, but {} was acknowledged", short(found), short(expected))))
}
