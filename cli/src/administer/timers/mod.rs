//! Lists, moves or cancels the waiting timers of the types that `dacapo types` gives up or `dacapo retire` retires.
//!
//! * All that can be checked is checked before the bus changes anything.
//! * A service that gives a type up leaves the timers of others alone while another service takes that type.
//! * A timer is moved only to a type that keeps its personal fields forgettable.

mod change;
mod waiting;

use std::collections::{BTreeMap, BTreeSet};

use clap::Args;
use dacapo_core::{EventType, ServiceName, access::Glob, personal::Book, readable::readable, store::Taken};
use dacapo_picture::calendar;
use dacapo_service::{Client, ClientError, Method};
use serde::Deserialize;
use serde_json::{Value, json};

pub(crate) use self::waiting::Types;
use dacapo_picture::words::{count, grouped};
use dacapo_terminal::{
    Terminal,
    exit::{Exit, Usage},
    strong,
};

use self::{
    change::{Action, Changer},
    waiting::{Timer, Waiting},
};
use crate::administer::cli_error;

/// At most this many keys are printed for each combination of type and source.
const KEYS_SHOWN_MAX: usize = 20;

/// What becomes of the timers.
#[derive(Debug, Args)]
pub(crate) struct TimerArguments {
    /// Let the waiting timers of these types fire this type instead, with the same times and data
    #[arg(long, value_name = "TYPE", value_parser = |name: &str| EventType::new(name))]
    move_timers: Option<EventType>,
    /// Cancel the waiting timers of these types, whenever they are due
    #[arg(long, conflicts_with = "move_timers")]
    cancel_timers: bool,
}

/// The timers that a command affects.
pub(crate) struct AffectedTimers<'a> {
    bus: &'a Client,
    waiting: Waiting<'a>,
    /// The service that gives the types up; none if they are retired.
    leaving: Option<&'a ServiceName>,
    services: Vec<Service>,
    /// The action for each type. `None` if the timers are only listed.
    actions: Option<BTreeMap<EventType, Action>>,
}

#[derive(Deserialize)]
struct Service {
    name: ServiceName,
    types: Vec<Taken>,
}

impl TimerArguments {
    pub(crate) fn are_given(&self) -> bool {
        self.cancel_timers || self.move_timers.is_some()
    }
}

impl<'a> AffectedTimers<'a> {
    /// Finds the affected timers, and checks that the requested move or cancellation is possible.
    pub(crate) async fn find(
        terminal: &Terminal,
        bus: &'a Client,
        types: Types<'a>,
        leaving: Option<&'a ServiceName>,
        arguments: &TimerArguments,
    ) -> anyhow::Result<Self> {
        #[derive(Deserialize)]
        struct Services {
            services: Vec<Service>,
        }
        let Services { services } =
            bus.call(Method::Get, &["v1", "services"], &Value::Null).await.map_err(cli_error)?;
        let mut affected = Self { bus, waiting: Waiting::new(types), leaving, services, actions: None };
        match affected.waiting.catch_up(bus).await {
            Err(ClientError::Answered { status: 404, .. }) if arguments.are_given() => {
                return Err(Usage::error("this bus is too old to list its timers; upgrade it first"));
            }
            Err(ClientError::Answered { status: 404, .. }) => {
                terminal.note("warning: this bus is too old to list its timers; some may wait with these types");
            }
            outcome => outcome.map_err(cli_error)?,
        }
        let found: BTreeSet<EventType> = affected.changeable().map(|timer| timer.set.event_type.clone()).collect();
        if let Some(target) = &arguments.move_timers {
            affected.actions = Some(affected.plan_moves(types, found, target).await?);
        } else if arguments.cancel_timers {
            affected.actions = Some(found.into_iter().map(|event_type| (event_type, Action::Cancel)).collect());
        }
        Ok(affected)
    }

    /// Moves or cancels the timers if that was requested, and lists those that still wait.
    pub(crate) async fn apply(mut self, terminal: &Terminal) -> anyhow::Result<Exit> {
        let Some(actions) = &self.actions else {
            self.print(terminal);
            if self.changeable().next().is_some() {
                let what = strong("What to do:");
                terminal.line(format_args!(
                    "{what} unless they are to fire, repeat this with --move-timers NEW_TYPE or --cancel-timers"
                ));
            }
            return Ok(Exit::Passed);
        };
        let mut earliest_first: Vec<&Timer> = self.changeable().collect();
        earliest_first.sort_by_key(|timer| timer.due);
        let ids: Vec<_> = earliest_first.iter().map(|timer| timer.id.clone()).collect();
        // From here on, the timers that fire before they are changed are collected.
        self.waiting.fired = Some(Vec::new());
        let mut changer = Changer::new(self.bus, &mut self.waiting, actions);
        let outcome = changer.change_all(terminal, &ids).await;
        changer.print(terminal);
        if outcome.is_err() {
            terminal.note("warning: the type has ended, and timers still wait with it; repeat this before they fire. A token must also allow publishing `$Timer*` and the new type");
        }
        outcome?;
        self.waiting.catch_up(self.bus).await.map_err(cli_error)?;
        self.print(terminal);
        let fired = self.waiting.fired.iter().flatten().filter(|timer| self.may_change(timer)).count() as u64;
        if fired > 0 {
            let timers = count(fired, "timer has", "timers have");
            terminal.note(format_args!(
                "error: {timers} fired unchanged meanwhile; `dacapo why` shows if no service takes that"
            ));
        }
        if self.changeable().next().is_some() {
            terminal.note("error: some timers are not changed; stop what sets them, and repeat this");
            return Ok(Exit::Failed);
        }
        Ok(if fired > 0 { Exit::Failed } else { Exit::Passed })
    }

    /// The services that take a type.
    fn takers(&self, event_type: &EventType) -> impl Iterator<Item = &ServiceName> {
        self.services.iter().filter(move |it| Taken::find(&it.types, event_type).is_some()).map(|it| &it.name)
    }

    fn changeable(&self) -> impl Iterator<Item = &Timer> {
        self.waiting.all().filter(|timer| self.may_change(timer))
    }

    /// A retirement may change every timer. A leaving service may change its own, and those that only it takes.
    fn may_change(&self, timer: &Timer) -> bool {
        let Some(leaving) = self.leaving else { return true };
        timer.id.source.as_str() == leaving.as_str() || self.takers(&timer.set.event_type).all(|it| it == leaving)
    }

    /// The new type for each type in `found`. Only a target with a `*` can serve several.
    async fn plan_moves(
        &self,
        types: Types<'_>,
        found: BTreeSet<EventType>,
        target: &EventType,
    ) -> anyhow::Result<BTreeMap<EventType, Action>> {
        let (book, mut moves) = (read_personal_fields(self.bus).await?, BTreeMap::new());
        for old in found {
            let new = match types {
                Types::Matching(pattern) if target.as_str().contains('*') => expand_star(&old, pattern, target)?,
                _ if moves.is_empty() => target.clone(),
                _ => {
                    return Err(Usage::error(format!(
                        "timers of several types would become {target}; name one type at a time"
                    )));
                }
            };
            if new.is_reserved() || types.contains(&new) {
                return Err(Usage::error(format!("timers cannot move to {new}; name a type that stays in use")));
            }
            // A type that no service takes may be meant for readers over HTTP, and so may its successor.
            let needs_taker = self.leaving.is_some() || self.takers(&old).next().is_some();
            if needs_taker && self.takers(&new).next().is_none() {
                return Err(Usage::error(format!(
                    "no service takes {new}; check its spelling, or start the release that takes it first"
                )));
            }
            check_personal_fields(&book, &old, &new)?;
            moves.insert(old, Action::MoveTo(new));
        }
        Ok(moves)
    }

    fn print(&self, terminal: &Terminal) {
        let mut kinds: BTreeMap<_, Vec<&Timer>> = BTreeMap::new();
        for timer @ Timer { id, set, due, .. } in self.waiting.all() {
            let object =
                json!({ "key": id.key, "source": id.source, "name": id.name, "type": set.event_type, "due": due });
            terminal.object("timer", &object);
            kinds.entry((&set.event_type, &id.source)).or_default().push(timer);
        }
        for ((event_type, source), mut timers) in kinds {
            timers.sort_by_key(|timer| timer.due);
            let number = count(timers.len() as u64, "timer", "timers");
            let others = self.takers(event_type).filter(|it| Some(*it) != self.leaving);
            let others: Vec<&str> = others.map(ServiceName::as_str).collect();
            let takers = if others.is_empty() { "no service".to_owned() } else { others.join(", ") };
            terminal.line(format_args!("{number} of {source} will fire {event_type}, taken by {takers}:"));
            for Timer { id, due, .. } in timers.iter().take(KEYS_SHOWN_MAX) {
                terminal.line(readable(&format!("  {} for {} at {}", id.name, id.key, calendar::show(*due))));
            }
            if timers.len() > KEYS_SHOWN_MAX {
                terminal.line(format_args!(
                    "  and {} more, which --json lists",
                    grouped((timers.len() - KEYS_SHOWN_MAX) as u64)
                ));
            }
        }
    }
}

/// Returns `target` with its `*` replaced by the part of `old` that the pattern's `*` matches.
fn expand_star(old: &EventType, pattern: &Glob, target: &EventType) -> anyhow::Result<EventType> {
    let pattern = pattern.to_string();
    let starred =
        pattern.split_once('*').and_then(|(before, after)| old.as_str().strip_prefix(before)?.strip_suffix(after));
    let Some(starred) = starred else {
        return Err(Usage::error(format!(
            "the star of {target} needs exactly one in {pattern}; name one type at a time"
        )));
    };
    EventType::new(target.as_str().replace('*', starred)).map_err(|error| Usage::error(error.to_string()))
}

async fn read_personal_fields(bus: &Client) -> anyhow::Result<Book> {
    let (mut book, mut query) = (Book::default(), Book::query());
    loop {
        let page = bus.query(&query).await.map_err(cli_error)?;
        for event in page.events {
            book.apply(&event.into());
        }
        query.cursor = page.next;
        if query.cursor.is_none() {
            return Ok(book);
        }
    }
}

fn check_personal_fields(book: &Book, old: &EventType, new: &EventType) -> anyhow::Result<()> {
    for mut rule in book.rules().filter(|rule| rule.event_type == *old).cloned() {
        rule.event_type = new.clone();
        if !book.covers(&rule) {
            return Err(Usage::error(format!(
                "{old} has personal fields that could never be forgotten in {new}: {}; declare them alike with `dacapo personal` first",
                rule.fields.join(", ")
            )));
        }
    }
    Ok(())
}
