//! Where events are read from: a store, the log of a recorded run, or a bus's `GET /v1/events`.

use std::sync::Arc;

use anyhow::Context as _;
use dacapo_backends::location::Requests;
use dacapo_core::{Event, Position, personal::annex, store::Query};
use dacapo_picture::run::Run;
use dacapo_reporting::{
    filter::{EventOutcomes, Filter},
    log::{BeyondEnd, Log},
};
use dacapo_service::{Client, ClientError, Method};
use dacapo_terminal::exit::Usage;
use serde_json::Value;

use crate::{arguments::EventsArguments, store};

/// One page of a query's result.
#[derive(Debug)]
pub(crate) struct EventPage {
    /// In order.
    pub(crate) events: Vec<Arc<Event>>,
    /// The cursor for the next page; none when this was the last.
    pub(crate) next: Option<Position>,
    /// Where the log ended.
    pub(crate) read_at: Position,
}

/// Where events are read from.
pub(crate) enum Source {
    /// A store, on a read-only connection. For a recorded run, its trace supplies what the store lacks.
    Store { log: Box<Log>, shows_requests: bool },
    /// A running bus.
    Bus(Client),
}

impl Source {
    /// The source that the command line names.
    pub(crate) fn open(arguments: &EventsArguments, is_json: bool) -> anyhow::Result<Self> {
        // A tree names each request, and has no data.
        let shows_requests = arguments.requests || (arguments.tree && !is_json);
        if let Some(url) = &arguments.bus {
            let bus = arguments.client.bus(url)?;
            return Ok(Self::Bus(if shows_requests { bus.with_requests() } else { bus }));
        }
        let path = arguments.db.as_deref().context("clap demands --db or --bus")?;
        let log = if Run::is_at(path) {
            Log::of_run(&Run::open(path).map_err(|error| Usage::error(error.to_string()))?)
        } else {
            Log::open(path)
        };
        let requests = if arguments.requests { Requests::Whole } else { Requests::Masked };
        let log = log.map_err(store::cli_error)?.showing(requests);
        Ok(Self::Store { log: Box::new(log), shows_requests })
    }

    /// Resolves the filter's times. Fails if this source cannot answer what the filter asks for.
    pub(crate) async fn resolve_filter(&mut self, mut filter: Filter) -> anyhow::Result<Filter> {
        match self {
            Self::Store { log, .. } => return log.ready(&filter).map_err(|error| Usage::error(error.to_string())),
            Self::Bus(_) if filter.needs_outcomes() => {
                return Err(Usage::error(
                    "status: and service: do not work with --bus, since a bus does not report how services processed an event; \
                     read its store with --db FILE",
                ));
            }
            Self::Bus(_) => {}
        }
        if filter.needs_first() {
            let first = self.read_page(&Query { limit: 1, ..Query::default() }).await?;
            filter.resolve(first.events.first().map_or_default(|event| event.happened()));
        }
        Ok(filter)
    }

    /// Returns `Some` if the filter's `after:` names a position that the log never had.
    pub(crate) async fn beyond_end(&mut self, filter: &Filter) -> anyhow::Result<Option<BeyondEnd>> {
        let (after, _) = filter.between();
        let bus = match self {
            Self::Store { log, .. } => return log.beyond_end(filter).map_err(store::cli_error),
            Self::Bus(_) if after == Position::ZERO => return Ok(None),
            Self::Bus(bus) => bus,
        };
        // This query returns no event, so the bus does not record any type as read.
        let nothing = Query { newest_first: true, cursor: Some(Position(1)), ..Query::default() };
        let end = bus.query(&nothing).await?.position;
        if end >= after {
            return Ok(None);
        }
        // A standby may only be behind. It catches up before it says that an event is missing.
        match bus.call::<Value>(Method::Get, &["v1", "events", &after.to_string()], &Value::Null).await {
            Err(ClientError::Answered { status: 404, .. }) => Ok(Some(BeyondEnd::new(after, end))),
            // The event exists, even if this token may not read it.
            Ok(_) | Err(ClientError::Answered { status: 403, .. }) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    /// Reads one page, and keeps the events that match the filter, which must come from `resolve_filter`.
    pub(crate) async fn read_matching(&mut self, query: &Query, filter: &Filter) -> anyhow::Result<EventPage> {
        let mut page = self.read_page(query).await?;
        match self {
            Self::Store { log, .. } => page.events = log.wanted(filter, page.events)?,
            Self::Bus(_) => page.events.retain(|event| filter.matches(event, &EventOutcomes::default())),
        }
        Ok(page)
    }

    /// Reads one page, unfiltered.
    pub(crate) async fn read_page(&mut self, query: &Query) -> anyhow::Result<EventPage> {
        match self {
            Self::Store { log, shows_requests } => {
                let mut page = log.reader().query(query).map_err(store::cli_error)?;
                if !*shows_requests && query.key.is_none() && query.id.is_none() {
                    for event in &mut page.events {
                        *event = annex::withheld(event).map_or_else(|| Arc::clone(event), Arc::new);
                    }
                }
                Ok(EventPage { events: page.events, next: page.next, read_at: page.read_at })
            }
            Self::Bus(bus) => {
                let page = bus.query(query).await?;
                let events = page.events.into_iter().map(Arc::new).collect();
                Ok(EventPage { events, next: page.next, read_at: page.position })
            }
        }
    }
}
