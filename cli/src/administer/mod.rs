//! `dacapo types`, `retry`, `skip` and `pause`: what an administrator does to a service on a running bus.

pub(crate) mod pause;
pub(crate) mod timers;

use std::{collections::BTreeMap, fmt};

use clap::Args;
use dacapo_backends::overview::Overview;
use dacapo_core::{
    EventType, Key, NameError, Position, ServiceName,
    bookkeeping::CALL_REQUESTED,
    bus::{TypeStatus, TypesEdit, TypesStatus},
    call::Hold,
    store::Query,
};
use dacapo_picture::words::count;
use dacapo_service::{Client, ClientError, Method};
use dacapo_terminal::{
    Terminal,
    exit::{Exit, Usage},
    strong,
};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::{Value, json};
use tokio::runtime::Runtime;

use self::timers::{AffectedTimers, TimerArguments, Types};
use crate::{client::ClientArguments, why::overview_of_bus};

/// A service on a bus.
#[derive(Debug, Args)]
struct TargetArguments {
    /// The service
    #[arg(value_parser = |name: &str| ServiceName::new(name))]
    service: ServiceName,
    /// The address of the bus, or several with commas; `DACAPO_BUS` sets the default
    #[arg(long, value_name = "URL", default_value_t = dacapo_terminal::arguments::default_bus("http"))]
    bus: String,
    #[command(flatten)]
    client: ClientArguments,
}

/// `types`
#[derive(Debug, Args)]
pub(crate) struct TypesArguments {
    /// Stop taking this type: its events are passed over, and instances that take it are refused; repeatable
    #[arg(long, value_name = "TYPE", value_parser = parse_type)]
    give_up: Vec<EventType>,
    #[command(flatten)]
    timers: TimerArguments,
    /// Deliver all events of this type in the log, except those that the service has completed or skipped; repeatable
    #[arg(long, value_name = "TYPE", value_parser = parse_type)]
    from_beginning: Vec<EventType>,
    /// Take a type that was given up, or one that only the service's next release handles; repeatable
    #[arg(long, value_name = "TYPE", value_parser = parse_type)]
    add: Vec<EventType>,
    #[command(flatten)]
    target: TargetArguments,
}

/// `retry`
#[derive(Debug, Args)]
pub(crate) struct RetryArguments {
    #[command(flatten)]
    target: TargetArguments,
    /// The parked keys
    #[arg(value_name = "KEY", value_parser = parse_key, required_unless_present_any = ["all", "old_events"])]
    keys: Vec<Key>,
    /// All parked keys of the service, except those that are held at old events
    #[arg(long, conflicts_with = "keys")]
    all: bool,
    /// The keys that are held at old events: those that repeat a former service, or else those that would make calls
    #[arg(long, conflicts_with_all = ["keys", "all"])]
    old_events: bool,
}

/// `skip`
#[derive(Debug, Args)]
#[command(after_help = "\
To give up a call, name its courier and its key, as `dacapo why` lists them:
  dacapo skip orders.payments order-7
The key need not be parked. Its first call gets an error as its one response.
An attempt that was already sent may still take effect.
Running it twice spares the next call. To give that up too, name it with --call.")]
pub(crate) struct SkipArguments {
    #[command(flatten)]
    target: TargetArguments,
    /// The parked keys, or the keys of calls
    #[arg(value_name = "KEY", value_parser = parse_key, required_unless_present = "old_events")]
    keys: Vec<Key>,
    /// Skip the old events that are held: those that repeat a former service, or else those that would make calls
    #[arg(long, conflicts_with_all = ["keys", "unreadable", "call"])]
    old_events: bool,
    /// Skip the key's event at this position instead, which the service cannot read; the key need not be parked
    #[arg(long, value_name = "POSITION")]
    unreadable: Option<u64>,
    /// Give up the call at this position and no other; it must be the first of its key
    #[arg(long, value_name = "POSITION", conflicts_with = "unreadable")]
    call: Option<u64>,
}

/// Changes the types that a service takes, or lists them if no change is requested.
pub(crate) fn types(terminal: &Terminal, arguments: TypesArguments) -> anyhow::Result<Exit> {
    let TypesArguments { give_up, timers, from_beginning, add, target } = arguments;
    let (bus, edit) = (Target::new(&target)?, TypesEdit { add, give_up, from_beginning });
    let service = &target.service;
    if timers.are_given() && edit.give_up.is_empty() {
        return Err(Usage::error("name the type of the timers with --give-up, also if it is given up already"));
    }
    if edit == TypesEdit::default() {
        let status = bus.call(Method::Get, &["types"], &Value::Null)?;
        print_types(terminal, &status);
        match bus.runtime.block_on(overview_of_bus(&bus.client)) {
            Ok(overview) => print_timers(terminal, &status, &overview),
            Err(error) => terminal.note(format_args!("timers are not listed: {error}")),
        }
        return Ok(Exit::Passed);
    }
    // Timers and backlogs are looked up before the change, and the timers are dealt with after it.
    let finding = AffectedTimers::find(terminal, &bus.client, Types::Named(&edit.give_up), Some(service), &timers);
    let affected = if edit.give_up.is_empty() { None } else { Some(bus.runtime.block_on(finding)?) };
    let passed_over: BTreeMap<&EventType, Backlog> =
        edit.give_up.iter().filter_map(|event_type| Some((event_type, bus.backlog_of(event_type)?))).collect();
    let PositionReply { position } = bus.call(Method::Post, &["types"], &json!(edit))?;
    terminal.object("types_changed", &json!({ "service": service, "position": position, "passed_over": passed_over }));
    for event_type in &edit.give_up {
        terminal.line(format_args!("{service} has given up {event_type}"));
        if let Some(backlog) = passed_over.get(event_type) {
            terminal.line(format_args!("  {backlog}"));
        }
    }
    for event_type in &edit.add {
        terminal.line(format_args!("{service} takes {event_type}"));
    }
    for event_type in &edit.from_beginning {
        terminal
            .line(format_args!("{service} gets every {event_type} of the log that it has not completed or skipped"));
    }
    affected.map_or(Ok(Exit::Passed), |timers| bus.runtime.block_on(timers.apply(terminal)))
}

/// Delivers parked keys again.
pub(crate) fn retry(terminal: &Terminal, arguments: RetryArguments) -> anyhow::Result<Exit> {
    let bus = Target::new(&arguments.target)?;
    if arguments.old_events {
        return decide_holds(terminal, &bus, "retry", "is delivered again");
    }
    let keys = if arguments.all {
        let parked = bus.runtime.block_on(bus.client.parked_with_reasons(bus.service)).map_err(cli_error)?;
        let (held, others): (Vec<_>, Vec<_>) = parked.into_iter().partition(|(_, reason)| Hold::of(reason).is_some());
        if !held.is_empty() {
            terminal.note("the keys that are held at old events stay parked; `dacapo why` says what to decide");
        }
        others.into_iter().map(|(key, _)| key).collect()
    } else {
        arguments.keys
    };
    if keys.is_empty() {
        terminal.line(format_args!("no key of {} is parked", bus.service));
    }
    bus.unpark(terminal, &keys, "retry", "is delivered again")
}

/// Retries or skips the keys that are held for one reason. Repeats come first, so that no other work is skipped with them.
fn decide_holds(terminal: &Terminal, bus: &Target<'_>, verb: &str, result: &str) -> anyhow::Result<Exit> {
    let parked = bus.runtime.block_on(bus.client.parked_with_reasons(bus.service)).map_err(cli_error)?;
    let Some(hold) = parked.iter().filter_map(|(_, reason)| Hold::of(reason)).min() else {
        terminal.line(format_args!("no key of {} is held at an old event", bus.service));
        return Ok(Exit::Passed);
    };
    let held = parked.into_iter().filter(|(_, reason)| Hold::of(reason) == Some(hold));
    let exit = bus.unpark(terminal, &held.map(|(key, _)| key).collect::<Vec<_>>(), verb, result)?;
    if hold == Hold::Repeat {
        terminal.note(
            "calls for old events that no former service has made stay held; `dacapo why` shows if there are any",
        );
    }
    Ok(exit)
}

/// Skips the first event of parked keys, or gives up calls.
pub(crate) fn skip(terminal: &Terminal, arguments: &SkipArguments) -> anyhow::Result<Exit> {
    let bus = Target::new(&arguments.target)?;
    if arguments.old_events {
        return decide_holds(terminal, &bus, "skip", "goes on without that work");
    }
    let Some(unreadable) = arguments.unreadable else {
        if bus.is_courier()? {
            return bus.give_up_calls(terminal, &arguments.keys, arguments.call);
        }
        if arguments.call.is_some() {
            return Err(Usage::error(format!(
                "{} makes no calls; name a courier, as `dacapo why` lists it",
                bus.service
            )));
        }
        return bus.unpark(terminal, &arguments.keys, "skip", "goes on without the event that failed");
    };
    let ([key], service) = (&arguments.keys[..], bus.service) else {
        return Err(Usage::error("--unreadable names one event; name its key, and no other"));
    };
    let PositionReply { position } =
        bus.call(Method::Post, &["lanes", key.as_str(), "skip", &unreadable.to_string()], &Value::Null)?;
    terminal.object("skip", &json!({ "service": service, "key": key, "position": position }));
    terminal.line(format_args!("{service} does without the event at {unreadable} for as long as it cannot read it"));
    terminal.line(format_args!("if keys were parked because of it, run `dacapo retry {service} --all`"));
    Ok(Exit::Passed)
}

fn print_types(terminal: &Terminal, status: &TypesStatus) {
    terminal.object("types", status);
    let names = status.types.iter().map(|taken| &taken.event_type).chain(&status.given_up);
    let Some(width) = names.map(|name| name.as_str().chars().count()).max() else {
        return terminal.line(format_args!("{} takes no type", status.service));
    };
    for TypeStatus { event_type, since, instances, lanes_waiting, .. } in &status.types {
        let since = if since.0 == 0 { "from the beginning".to_owned() } else { format!("after position {since}") };
        let names: Vec<&str> = instances.iter().map(dacapo_core::InstanceName::as_str).collect();
        let by = if names.is_empty() { "no instance".to_owned() } else { names.join(", ") };
        let waiting = if *lanes_waiting == 0 { String::new() } else { format!("; waiting keys: {lanes_waiting}") };
        terminal.line(format_args!("{:<width$}  {since}, taken by {by}{waiting}", event_type.as_str()));
    }
    for event_type in &status.given_up {
        terminal.line(format_args!("{:<width$}  given up", event_type.as_str()));
    }
    for taken in status.types.iter().filter(|taken| taken.instances.is_empty() && taken.lanes_waiting > 0) {
        let (what, service, event_type) = (strong("What to do:"), &status.service, &taken.event_type);
        terminal.line(format_args!(
            "{what} start a release that takes {event_type}, or run `dacapo types {service} --give-up {event_type}`"
        ));
    }
}

fn print_timers(terminal: &Terminal, status: &TypesStatus, overview: &Overview) {
    for event_type in status.types.iter().map(|taken| &taken.event_type).chain(&status.given_up) {
        let waiting = overview.waiting_timers().filter(|timer| timer.event_type == *event_type).count();
        if waiting > 0 {
            terminal.line(format_args!("{} will fire {event_type}", count(waiting as u64, "timer", "timers")));
        }
    }
    if overview.next_timers_capped {
        terminal.line("only the earliest timers of all services were counted; --give-up names all of a type");
    }
}

#[derive(Deserialize)]
struct PositionReply {
    position: Position,
}

#[derive(Deserialize)]
struct GivenUp {
    position: Position,
    no_response_because: Option<String>,
}

/// The events of one type that a service has not ended.
#[derive(Serialize, Deserialize)]
struct Backlog {
    events: u64,
    keys: u64,
    capped: bool,
}

impl fmt::Display for Backlog {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.events == 0 && !self.capped {
            return f.write_str("no event of that type was waiting");
        }
        let (events, keys) = (count(self.events, "waiting event", "waiting events"), count(self.keys, "key", "keys"));
        write!(f, "that passes over {}{events} of {keys}", if self.capped { "at least " } else { "" })
    }
}

/// A connection to the bus, for the commands about one service.
struct Target<'a> {
    service: &'a ServiceName,
    client: Client,
    runtime: Runtime,
}

impl<'a> Target<'a> {
    fn new(arguments: &'a TargetArguments) -> anyhow::Result<Self> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        Ok(Self { service: &arguments.service, client: arguments.client.bus(&arguments.bus)?, runtime })
    }

    fn call<T: DeserializeOwned>(&self, method: Method, subpath: &[&str], body: &Value) -> anyhow::Result<T> {
        let path = [&["v1", "services", self.service.as_str()], subpath].concat();
        self.runtime.block_on(self.client.call(method, &path, body)).map_err(cli_error)
    }

    /// Returns `None` if the bus refuses to count it. The change itself then says what is wrong.
    fn backlog_of(&self, event_type: &EventType) -> Option<Backlog> {
        self.call(Method::Get, &["backlog", event_type.as_str()], &Value::Null).ok()
    }

    /// A courier is named `service.outside`, and takes the calls of that name.
    fn is_courier(&self) -> anyhow::Result<bool> {
        if !self.service.as_str().contains('.') {
            return Ok(false);
        }
        let calls = format!("{CALL_REQUESTED}{}", self.service);
        let status: TypesStatus = self.call(Method::Get, &["types"], &Value::Null)?;
        Ok(status.types.iter().any(|taken| taken.event_type.as_str() == calls))
    }

    fn give_up_calls(&self, terminal: &Terminal, keys: &[Key], call_position: Option<u64>) -> anyhow::Result<Exit> {
        if call_position.is_some() && keys.len() > 1 {
            return Err(Usage::error("--call names one call; name its key, and no other"));
        }
        let (service, mut exit) = (self.service, Exit::Passed);
        let call_position = call_position.map(|call| call.to_string());
        for key in keys {
            let mut path = vec!["v1", "services", service.as_str(), "lanes", key.as_str()];
            if let Some(call) = &call_position {
                path.extend(["calls", call.as_str()]);
            }
            path.push("skip");
            let response = self.runtime.block_on(self.client.call(Method::Post, &path, &Value::Null));
            let GivenUp { position, no_response_because } = match response {
                // An interrupted command has given up the calls of its first keys. Running it again must still reach the others.
                Err(error @ ClientError::Answered { status: 409, .. }) if keys.len() > 1 => {
                    terminal.error(&cli_error(error));
                    if exit == Exit::Passed {
                        exit = Exit::Usage;
                    }
                    continue;
                }
                response => response.map_err(cli_error)?,
            };
            let call = self.skipped_position(position);
            let object = json!({
                "service": service, "key": key, "position": position, "call": call, "no_response_because": no_response_because,
            });
            terminal.object("skip", &object);
            let which = call.map_or_default(|call| format!(", at position {call}"));
            terminal.line(format_args!("the key {key} of {service} goes on; its first call is given up{which}"));
            if let Some(reason) = no_response_because {
                terminal.note(format_args!("error: that call gets no response, so its service is not told: {reason}"));
                exit = Exit::Failed;
            }
        }
        Ok(exit)
    }

    /// The position that the `$Skipped` event at `audit` names. The skip has succeeded even if that event cannot be read.
    fn skipped_position(&self, audit: Position) -> Option<u64> {
        let query = Query { cursor: Some(Position(audit.0.saturating_sub(1))), limit: 1, ..Query::default() };
        let page = self.runtime.block_on(self.client.query(&query)).ok()?;
        page.events.first()?.data.to::<Value>().ok()?["position"].as_u64()
    }

    fn unpark(&self, terminal: &Terminal, keys: &[Key], verb: &str, outcome: &str) -> anyhow::Result<Exit> {
        for key in keys {
            let path = ["v1", "services", self.service.as_str(), "lanes", key.as_str(), verb];
            let PositionReply { position } =
                match self.runtime.block_on(self.client.call(Method::Post, &path, &Value::Null)) {
                    // The bus's own advice names an HTTP route, so it is replaced with a command.
                    Err(ClientError::Answered { status: 404, detail, .. }) => {
                        return Err(Usage::error(format!(
                            "{detail}; `dacapo why` lists the services and their parked keys"
                        )));
                    }
                    response => response.map_err(cli_error)?,
                };
            terminal.object(verb, &json!({ "service": self.service, "key": key, "position": position }));
            terminal.line(format_args!("the key {key} of {} {outcome}", self.service));
        }
        Ok(Exit::Passed)
    }
}

pub(crate) fn cli_error(error: ClientError) -> anyhow::Error {
    match error {
        ClientError::Answered { status: 400..=409, .. } => Usage::error(error.to_string()),
        error => error.into(),
    }
}

fn parse_type(name: &str) -> Result<EventType, NameError> {
    EventType::new(name)
}

fn parse_key(name: &str) -> Result<Key, NameError> {
    Key::new(name)
}
