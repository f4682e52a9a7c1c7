//! The pages. They work without the script, which adds keyboard shortcuts, zoom, and following the log.
//!
//! A page says what it leaves out, and links only to existing pages. Templates escape all text from the log, and links
//! are built by `PageContext::link`, which encodes it.

mod attention;
mod branches;
pub mod closure;
pub mod compare;
pub mod correlation;
pub(crate) mod correlations;
mod difference;
pub mod event;
pub mod event_table;
pub mod events;
pub(crate) mod flow;
pub(crate) mod forged;
pub mod frame;
mod held;
pub mod help;
pub mod key;
pub mod map;
mod moment;
pub mod money;
mod origin;
pub mod overview;
pub mod parts;
pub(crate) mod past;
mod personal;
mod rails;
pub mod run;
pub mod runs;
pub mod service;
mod services;
mod span;
mod state;
mod streams;
mod trail;
pub mod violations;
pub(crate) mod workflows;

use std::sync::Arc;

use dacapo_backends::Standing;
use dacapo_core::{Event, store::StoreError, uri::encoded};
use dacapo_picture::{
    declared::Declared,
    run::{Run, RunError},
    segment, summary,
};

use crate::{
    filter::{Field, Filter},
    log::{Log, LogError},
    symbols::Symbols,
};

/// What a page works with.
pub struct PageContext<'a> {
    /// The log that it is about.
    pub log: &'a mut Log,
    /// The current state of its services and lanes.
    pub standing: Standing,
    /// The symbols of services.
    pub symbols: Symbols,
    /// What payloads mean, if that was declared.
    pub declared: Option<&'a Declared>,
    /// What every address of this log begins with: empty, or `/in/<run>`.
    pub base: String,
    /// The name of what is shown, for the header of the page.
    pub name: String,
    /// Whether there are recorded runs to show.
    pub has_runs: bool,
    /// Whether the log may grow while the page is open.
    pub live: bool,
    /// The recorded run that the log belongs to, if any.
    pub run: Option<Arc<Run>>,
}

impl<'a> PageContext<'a> {
    /// A context for one page.
    pub(crate) fn new(
        log: &'a mut Log,
        declared: Option<&'a Declared>,
        base: &str,
        name: &str,
    ) -> Result<Self, StoreError> {
        let standing = log.standing()?;
        let services = standing.services.iter().map(|service| service.name.as_str());
        let symbols = Symbols::of(services.chain(["$bus"]));
        let context = Self {
            log,
            standing,
            symbols,
            declared,
            base: base.to_owned(),
            name: name.to_owned(),
            has_runs: false,
            live: base.is_empty(),
            run: None,
        };
        if let Some(declared) = context.money() {
            context.log.scan().resume(context.log, declared, context.standing.end);
        }
        Ok(context)
    }

    /// What payloads mean, if any event of this log moves money.
    pub(crate) fn money(&self) -> Option<&'a Declared> {
        self.declared.filter(|declared| self.standing.types.iter().any(|name| declared.moves_money(name.as_str())))
    }

    /// Returns the address of the page that traces money from an `event`, from an `account`, or from all that is `forged`.
    pub(crate) fn trace_link(&self, from: &str, name: &str) -> String {
        format!("{}?{from}={}", self.link(&["trace-money"]), encoded(name))
    }

    /// Reads a filter. In a recorded run, today is the simulated day.
    pub(crate) fn filter(&mut self, text: &str) -> Result<Filter, LogError> {
        Ok(if self.run.is_some() { Filter::parse_at(&[text], self.log.first()?)? } else { Filter::parse(&[text])? })
    }

    /// The address of a page of this log.
    pub(crate) fn link(&self, parts: &[&str]) -> String {
        let mut link = self.base.clone();
        for part in parts {
            link.push('/');
            link.push_str(&segment::encoded(part));
        }
        if link.is_empty() { "/".to_owned() } else { link }
    }

    /// The address of an event's page.
    pub(crate) fn event(&self, event: &Event) -> String {
        self.link(&["event", event.id.as_str()])
    }

    /// The address of the table with a filter.
    pub(crate) fn table(&self, filter: &str) -> String {
        format!("{}?q={}", self.link(&["events"]), encoded(filter))
    }

    /// The address of the table of the events in which a field has exactly this value.
    pub(crate) fn table_of(&self, field: Field, value: &str) -> String {
        self.table(&Filter::of(field, value).to_string())
    }

    /// Whether there is a page about a service of this name.
    pub(crate) fn has_service(&self, name: &str) -> bool {
        self.standing.services.iter().any(|service| service.name.as_str() == name)
    }
}

/// Why there is no page.
#[derive(Debug, thiserror::Error)]
pub enum PageError {
    /// There is nothing at this address.
    #[error("{0}")]
    Missing(String),
    /// The address asks for something that does not make sense.
    #[error("{0}")]
    Asked(String),
    /// The log cannot be read.
    #[error("{0}")]
    Log(#[from] LogError),
    /// A recorded run cannot be read.
    #[error("{0}")]
    Run(#[from] RunError),
}

impl From<StoreError> for PageError {
    fn from(error: StoreError) -> Self {
        Self::Log(LogError::Store(error))
    }
}

impl From<dacapo_check::Error> for PageError {
    fn from(error: dacapo_check::Error) -> Self {
        Self::Log(error.into())
    }
}
