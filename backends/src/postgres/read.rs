//! Turns reads into calls of stored functions, and the resulting lines into answers.

use std::{collections::BTreeSet, sync::Arc};

use dacapo_core::{
    Event, EventType, Key, Position, ServiceName, Term,
    limits::FORGETTING_KEYS_MAX,
    personal::{self, AffectedKeys},
    store::{
        Completion, EVERY_TYPE, Found, KeyHead, LookUp, Page, Query, QueryPage, Read, Recovered, StoreError, Taken,
        UnhandledEvent,
    },
    system_types,
};
use tokio_postgres::types::Type;

use super::{
    Log, Postgres, Purpose,
    connect::Request,
    line::{Kind, Line, column},
    sql::{Argument, Function, reads},
};
use crate::{
    Standing,
    cluster::{Row, Sight, Snapshot},
    page::{Room, page_limit},
    port::Pending,
};

/// The result of a stored function that reads.
pub(super) struct Lines {
    pub(super) row: Row,
    /// The hash at the row's end.
    pub(super) hash: [u8; 32],
    /// Where the log ends for this read.
    pub(super) end: Position,
    pub(super) is_being_copied: bool,
    rows: Vec<tokio_postgres::Row>,
}

impl Postgres {
    /// Reads the state apart from the log. Services and lanes have no history: they are those of the latest commit.
    pub fn standing(&self, sight: Sight) -> Pending<Snapshot<Standing>> {
        self.pending(|log| async move {
            // With `true`, the function adds totals for display. With `false`, it adds the services' heads for a bus.
            let lines = log.ask(sight, Purpose::Query, &reads::STANDING, &[&true]).await?;
            Ok(lines.with(lines.standing()?))
        })
    }
}

impl Log {
    /// Calls a function. Its first argument says whether the log ends at what is shown, and its first line is the row.
    pub(super) async fn ask(
        &self,
        sight: Sight,
        purpose: Purpose,
        function: &Function,
        arguments: &[Argument<'_>],
    ) -> Result<Lines, StoreError> {
        let (address, is_shown) = (&self.address, sight != Sight::End);
        let (sql, arguments) = function.call(&address.schema(), &[&[&is_shown as Argument<'_>], arguments].concat());
        let rows = Box::pin(self.hosts.send(sight, purpose, Request::Statement(&sql, &arguments))).await?.rows;
        let lead = Line::decode(rows.first())?;
        if lead.is_from_replica() && sight != Sight::Replica {
            self.hosts.disconnect();
            return Err(StoreError::Io(format!("{address} leads to a replica, and the primary is needed")));
        }
        let is_being_copied = lead.is_being_copied();
        if is_being_copied && !self.is_copying {
            return Err(StoreError::NotAStore(format!(
                "{address} holds an unfinished copy; wait for it, or copy again if it was interrupted"
            )));
        }
        let (row, hash) = (lead.row()?, lead.hash()?);
        Ok(Lines { end: if is_shown { row.shown } else { row.end }.position, row, hash, is_being_copied, rows })
    }

    pub(super) async fn lead(&self, sight: Sight) -> Result<Lines, StoreError> {
        self.ask(sight, Purpose::Lead, &reads::LEAD, &[]).await
    }

    pub(super) async fn last_row(&self, term: Term) -> Result<Snapshot<Option<Row>>, StoreError> {
        let lines = self.ask(Sight::End, Purpose::Lead, &reads::LAST_ROW, &[&bound(term.0)]).await?;
        Ok(lines.with(lines.all(Kind::LastRow, Line::row)?.pop()))
    }

    pub(super) async fn recovered(&self) -> Result<Snapshot<Recovered>, StoreError> {
        let lines = self.ask(Sight::End, Purpose::LookUp, &reads::STANDING, &[&false]).await?;
        let service_heads = lines.all(Kind::Head, Line::head)?;
        let has_timers = self.finds_timers(Sight::End, Purpose::LookUp).await?;
        Ok(lines.with(Recovered {
            term: lines.row.tenure.term,
            position: lines.end,
            services: lines.all(Kind::Service, Line::service)?,
            service_heads,
            lanes: lines.all(Kind::Lane, Line::lane)?,
            has_timers,
        }))
    }

    pub(super) async fn look_up(&self, sight: Sight, look_up: &LookUp) -> Result<Snapshot<Found>, StoreError> {
        let LookUp { ids, heads, completions } = look_up;
        let (services, positions): (Vec<_>, Vec<_>) =
            BTreeSet::from_iter(completions).iter().map(|(service, at)| (service.as_str(), bound(at.0))).unzip();
        let arguments: &[Argument<'_>] = &[&distinct(ids), &distinct(heads), &services, &positions];
        let lines = self.ask(sight, Purpose::LookUp, &reads::LOOK_UP, arguments).await?;
        let mut found = Found { read_at: lines.end, ..Found::default() };
        found.ids.extend(lines.events()?.into_iter().map(|event| (event.id.clone(), event)));
        found.heads.extend(heads.iter().map(|key| (key.clone(), KeyHead::default())));
        found.heads.extend(lines.all(Kind::Head, Line::head)?);
        for (ended, produced) in lines.all(Kind::Produced, Line::produced)? {
            found.completions.entry(ended).or_default().extend(produced);
        }
        Ok(lines.with(found))
    }

    pub(super) async fn read(&self, sight: Sight, read: &Read) -> Result<Snapshot<Page>, StoreError> {
        match read {
            Read::NextTimers(next) => Box::pin(self.next_timers(sight, *next)).await,
            Read::Undone { service, after, types, limit } => {
                self.undone(sight, service, None, after.0, types, *limit).await
            }
            Read::Lane { service, key, after, through, types, limit } => {
                self.undone(sight, service, Some((key, *through)), after.0, types, *limit).await
            }
            Read::Key { key, after, types, limit } => {
                let ask = |after: u64, limit| async move {
                    let arguments: &[Argument<'_>] = &[&key.as_str(), &bound(after), &distinct(types), &most(limit)];
                    self.ask(sight, Purpose::Page, &reads::KEY, arguments).await
                };
                let lines = ask(after.0, *limit).await?;
                let (events, cut) = lines.page(*limit, |last| ask(last.version.0, 1)).await?;
                let head = lines.all(Kind::Version, Line::version)?.pop().map_or_default(|(_, head)| head);
                Ok(lines.with(Page::Key { events, head, read_at: lines.end, more: cut.is_some() }))
            }
            Read::Log { after, types, limit } => {
                let lines = self.log(sight, *after, types, *limit).await?;
                let (events, cut) = lines.page(*limit, |last| self.log(sight, last.position, types, 1)).await?;
                let through = cut.unwrap_or(lines.end);
                let has_gap = types.is_empty() && events.len() as u64 != through.0.saturating_sub(after.0);
                if has_gap {
                    return Err(StoreError::Damaged(format!("an event from {} to {through} is missing", after.next())));
                }
                Ok(lines.with(Page::Log { events, through, more: cut.is_some() }))
            }
            Read::Keys { after, limit } => {
                let after = text(after.as_ref()).unwrap_or_default();
                let lines = self.ask(sight, Purpose::Page, &reads::KEYS, &[&after, &most(*limit)]).await?;
                let heads = lines.all(Kind::Version, Line::version)?;
                Ok(lines.with(Page::Keys { more: heads.len() == page_limit(*limit), heads, read_at: lines.end }))
            }
        }
    }

    pub(super) async fn log(
        &self,
        sight: Sight,
        after: Position,
        types: &[EventType],
        limit: usize,
    ) -> Result<Lines, StoreError> {
        self.ask(sight, Purpose::Page, &reads::LOG, &[&bound(after.0), &distinct(types), &most(limit)]).await
    }

    /// Reads a page of a service's unhandled events. `after` is a version if `lane` is given, and otherwise a position.
    async fn undone(
        &self,
        sight: Sight,
        service: &ServiceName,
        lane: Option<(&Key, Position)>,
        after: u64,
        taken: &[Taken],
        limit: usize,
    ) -> Result<Snapshot<Page>, StoreError> {
        let (key, through) = lane.map_or((None, Position(u64::MAX)), |(key, through)| (Some(key.as_str()), through));
        let taken = system_types::spelt_out(taken);
        let (types, since): (Vec<_>, Vec<_>) =
            taken.iter().map(|taken| (taken.event_type.as_str(), bound(taken.since.0))).unzip();
        let every = types.iter().position(|name| *name == EVERY_TYPE).map(|index| since[index]);
        let (types, since) = (&types, &since);
        let ask = |after: u64, limit| async move {
            let arguments: &[Argument<'_>] =
                &[&service.as_str(), &key, &bound(after), &bound(through.0), types, since, &every, &most(limit)];
            self.ask(sight, Purpose::Page, &reads::UNDONE, arguments).await
        };
        let lines = ask(after, limit).await?;
        let read_after = |last: Arc<Event>| ask(if key.is_some() { last.version.0 } else { last.position.0 }, 1);
        let (events, cut) = lines.page(limit, read_after).await?;
        let previous = lines.all(Kind::Event, |line| Ok(line.previous()))?;
        let events = events.into_iter().zip(previous).map(|(event, previous)| UnhandledEvent { event, previous });
        let through = cut.unwrap_or(lines.end.min(through));
        Ok(lines.with(Page::Undone { events: events.collect(), through, more: cut.is_some() }))
    }

    pub(super) async fn query(&self, sight: Sight, query: &Query) -> Result<Snapshot<QueryPage>, StoreError> {
        let lines = self.run_query(sight, query).await?;
        let found = lines.events()?;
        let events = Room::new(query.limit).fill(&found);
        let read_after = |last: Arc<Event>| async move {
            self.run_query(sight, &Query { cursor: Some(last.position), limit: 1, ..query.clone() }).await
        };
        let is_cut = events.len() < found.len() || lines.has_more(&events, read_after).await?;
        let next = events.last().map(|event| event.position).filter(|_| is_cut);
        Ok(lines.with(QueryPage { events, next, read_at: lines.end }))
    }

    async fn run_query(&self, sight: Sight, query: &Query) -> Result<Lines, StoreError> {
        let Query { cursor, key, types, correlation, causation, source, id, from, until, newest_first, limit } = query;
        let arguments: &[Argument<'_>] = &[
            newest_first,
            &cursor.map_or(if *newest_first { i64::MAX } else { 0 }, |cursor| bound(cursor.0)),
            &text(id.as_ref()),
            &text(key.as_ref()),
            &text(correlation.as_ref()),
            &text(causation.as_ref()),
            &text(source.as_ref()),
            &distinct(types),
            &from.map(|time| bound(time.0)),
            &until.map(|time| bound(time.0)),
            // Reading one more than fits shows whether there is a next page.
            &(most(*limit) + 1),
        ];
        self.ask(sight, Purpose::Query, &reads::QUERY, arguments).await
    }

    pub(super) async fn keys_about(&self, persons: &[Key]) -> Result<AffectedKeys, StoreError> {
        let schema = self.address.schema();
        let sql = format!(
            "SELECT position, ARRAY(SELECT DISTINCT e.key FROM {schema}.personal_about a JOIN {schema}.events e USING (position)
                WHERE a.person = ANY($1) LIMIT {}) FROM {schema}.lead",
            FORGETTING_KEYS_MAX + 1
        );
        let arguments: &[(Argument<'_>, Type)] = &[(&distinct(persons), Type::TEXT_ARRAY)];
        let rows =
            Box::pin(self.hosts.send(Sight::End, Purpose::Query, Request::Statement(&sql, arguments))).await?.rows;
        let keys: Result<_, _> = column::<Vec<&str>>(rows.first(), 1)?.into_iter().map(Key::new).collect();
        let keys = keys.map_err(|error| StoreError::Damaged(format!("a key is invalid: {error}")))?;
        Ok(AffectedKeys::new(keys, Position(column::<i64>(rows.first(), 0)? as u64)))
    }

    /// Reads the completions of these events, but only those from the log's first `commits` commits.
    pub(super) async fn completions(
        &self,
        sight: Sight,
        positions: &[Position],
        commits: u64,
    ) -> Result<Snapshot<Vec<Completion>>, StoreError> {
        let positions: Vec<_> = positions.iter().map(|position| bound(position.0)).collect();
        let lines = self.ask(sight, Purpose::Query, &reads::COMPLETIONS, &[&positions, &bound(commits)]).await?;
        Ok(lines.with(lines.all(Kind::Completion, Line::completion)?))
    }
}

impl Lines {
    pub(super) fn all<'a, T>(
        &'a self,
        kind: Kind,
        decode: impl Fn(&Line<'a>) -> Result<T, StoreError>,
    ) -> Result<Vec<T>, StoreError> {
        let rows = self.rows.iter().map(Some).filter(|row| column(*row, 0) == Ok(kind as i32));
        rows.map(|row| decode(&Line::decode(row)?)).collect()
    }

    pub(super) fn with<T>(&self, answer: T) -> Snapshot<T> {
        Snapshot { row: self.row.clone(), answer }
    }

    pub(super) fn standing(&self) -> Result<Standing, StoreError> {
        let totals = self.all(Kind::Totals, |line| Ok((line.number(0), line.number(1))))?.pop().unwrap_or_default();
        Ok(Standing {
            term: self.row.tenure.term,
            end: self.end,
            keys: totals.0,
            correlations: totals.1,
            types: self.all(Kind::Type, |line| line.name(0))?,
            services: self.all(Kind::Service, Line::service)?,
            lanes: self.all(Kind::Lane, Line::lane)?,
        })
    }

    pub(super) fn events(&self) -> Result<Vec<Arc<Event>>, StoreError> {
        self.all(Kind::Event, Line::event)
    }

    /// The events that fit into a page, and the position of the last one if there may be more.
    async fn page<F: Future<Output = Result<Self, StoreError>>>(
        &self,
        limit: usize,
        read_after: impl FnOnce(Arc<Event>) -> F,
    ) -> Result<(Vec<Arc<Event>>, Option<Position>), StoreError> {
        let mut room = Room::new(limit);
        let events = room.fill(&self.events()?);
        let is_cut = room.is_full() || self.has_more(&events, read_after).await?;
        let cut = events.last().map(|event| event.position).filter(|_| is_cut);
        Ok((events, cut))
    }

    /// Whether more events follow a page that is not full. The database cuts a page by the events' sizes when they were
    /// written. So if personal values are missing, only reading on after the last event can show that.
    async fn has_more<F: Future<Output = Result<Self, StoreError>>>(
        &self,
        events: &[Arc<Event>],
        read_after: impl FnOnce(Arc<Event>) -> F,
    ) -> Result<bool, StoreError> {
        let lacks_values = events.iter().flat_map(|event| personal::parts(event)).any(|part| part.value().is_none());
        let Some(last) = events.last().filter(|_| lacks_values) else { return Ok(false) };
        let next = Box::pin(read_after(Arc::clone(last))).await?;
        // A replica that is further behind cannot show that, so assume that there are more.
        Ok(next.end < self.end || next.events()?.first().is_some_and(|event| event.position <= self.end))
    }
}

/// Converts a number to a `bigint` for comparisons. One that is too large becomes the maximum.
fn bound(number: u64) -> i64 {
    i64::try_from(number).unwrap_or(i64::MAX)
}

fn most(limit: usize) -> i64 {
    page_limit(limit) as i64
}

fn text<T: AsRef<str>>(name: Option<&T>) -> Option<&str> {
    name.map(AsRef::as_ref)
}

pub(super) fn distinct<'a, T: AsRef<str> + 'a>(names: impl IntoIterator<Item = &'a T>) -> Vec<&'a str> {
    let mut names: Vec<_> = names.into_iter().map(AsRef::as_ref).collect();
    names.sort_unstable();
    names.dedup();
    names
}
