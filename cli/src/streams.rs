//! `dacapo readers` lists who still uses some event types, and `dacapo retire` sets the date on which they end.

use clap::Args;
use dacapo_core::{EventType, WallTime, access::Glob, calendar::rfc3339_micros, moment::Moment, streams::Retirement};
use dacapo_picture::calendar;
use dacapo_service::Method;
use dacapo_terminal::{
    Terminal,
    exit::{Exit, Usage},
};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::{
    administer::{
        cli_error,
        timers::{AffectedTimers, TimerArguments, Types},
    },
    client::ClientArguments,
    production,
};

/// `readers`
#[derive(Debug, Args)]
pub(crate) struct ReadersArguments {
    /// The types, such as 'orders.v1.*'
    #[arg(value_parser = |text: &str| Glob::new(text))]
    types: Glob,
    /// The address of the bus, or several with commas; `DACAPO_BUS` sets the default
    #[arg(long, value_name = "URL", default_value_t = dacapo_terminal::arguments::default_bus("http"))]
    bus: String,
    #[command(flatten)]
    client: ClientArguments,
}

/// `retire`
#[derive(Debug, Args)]
#[command(after_help = "\
The timers that wait with these types are named. To move those of a whole version:
  dacapo retire 'orders.v1.*' --on 2027-03-01 --move-timers 'orders.v2.*'")]
pub(crate) struct RetireArguments {
    /// The date from which they cannot be read, such as 2027-03-01 (UTC) or 2027-03-01T12:00+01:00
    #[arg(long, value_name = "DATE", value_parser = parse_date, required_unless_present = "cancel")]
    on: Option<WallTime>,
    /// A page that tells consumers what to do
    #[arg(long, value_name = "URL")]
    migration: Option<String>,
    /// Retire them although services still take them; those services continue
    #[arg(long)]
    force: bool,
    /// Cancel the retirement of this pattern
    #[arg(long, conflicts_with_all = ["on", "migration", "force", "move_timers", "cancel_timers"])]
    cancel: bool,
    #[command(flatten)]
    timers: TimerArguments,
    #[command(flatten)]
    stream: ReadersArguments,
}

#[derive(Deserialize)]
struct Readers {
    types: Vec<EventType>,
    takers: Vec<Consumer>,
    reads: Vec<Consumer>,
    unused_tokens: Vec<String>,
    emitters: Vec<String>,
    retirements: Vec<Retirement>,
    #[serde(default)]
    capped: bool,
}

#[derive(Deserialize)]
struct Consumer {
    #[serde(alias = "service")]
    reader: String,
    #[serde(rename = "type")]
    event_type: EventType,
    lag: u64,
    more: bool,
    time: Option<WallTime>,
}

/// Lists who takes, reads and emits the types.
pub(crate) fn readers(terminal: &Terminal, arguments: &ReadersArguments) -> anyhow::Result<Exit> {
    let response = arguments.call(Method::Get, "readers", &Value::Null)?;
    terminal.object("readers", &response);
    let Readers { types, takers, reads, unused_tokens, emitters, retirements, capped } =
        serde_json::from_value(response)?;
    for Retirement { types, on, .. } in &retirements {
        terminal.line(format_args!("{types} is deprecated, and ends on {}", calendar::show(*on)));
    }
    let taking = takers.iter().map(|it| (format!("service {} takes {}", it.reader, it.event_type), "completed", it));
    let reading = reads.iter().map(|it| (format!("{} reads {}", it.reader, it.event_type), "read", it));
    let rows: Vec<_> = taking.chain(reading).collect();
    let width = rows.iter().map(|(who, ..)| who.chars().count()).max().unwrap_or_default();
    for (who, did, Consumer { lag, more, time, .. }) in &rows {
        let last = time.map_or_else(|| format!("none {did}"), |time| format!("last {did} {}", calendar::show(time)));
        terminal.line(format_args!("{who:<width$}  lag {lag}{}, {last}", if *more { " or more" } else { "" }));
    }
    if rows.is_empty() {
        terminal.line(format_args!("nobody takes or reads {}", arguments.types));
    }
    for token in unused_tokens {
        terminal.line(format_args!("token {token} may read them; no read is known"));
    }
    if !emitters.is_empty() {
        terminal.line(format_args!("emitted by {}", emitters.join(", ")));
    }
    if capped {
        terminal.line("only the newest events were searched for types and emitters; `dacapo events` has all");
    }
    if types.is_empty() {
        terminal.note("no recent event has such a type; check the spelling");
    }
    Ok(Exit::Passed)
}

/// Retires the types, or cancels their retirement.
pub(crate) fn retire(terminal: &Terminal, arguments: &RetireArguments) -> anyhow::Result<Exit> {
    let RetireArguments { on, migration, force, cancel, timers, stream } = arguments;
    if *cancel {
        terminal.object("retirement_cancelled", &stream.call(Method::Delete, "retirements", &Value::Null)?);
        terminal.line(format_args!("{} is not retired any more", stream.types));
        return Ok(Exit::Passed);
    }
    let on = on.ok_or_else(|| Usage::error("--on is missing"))?;
    let request = json!({ "on": rfc3339_micros(on), "migration": migration, "force": force });
    let (runtime, bus) = (production::runtime()?, stream.client.bus(&stream.bus)?);
    let affected =
        runtime.block_on(AffectedTimers::find(terminal, &bus, Types::Matching(&stream.types), None, timers))?;
    terminal.object("retired", &stream.call(Method::Put, "retirements", &request)?);
    readers(terminal, stream)?;
    let exit = runtime.block_on(affected.apply(terminal))?;
    terminal.note("events of these types are still accepted; stop their emitters when nobody needs them");
    Ok(exit)
}

impl ReadersArguments {
    fn call(&self, method: Method, route: &str, body: &Value) -> anyhow::Result<Value> {
        let bus = self.client.bus(&self.bus)?;
        production::runtime()?
            .block_on(bus.call(method, &["v1", route, &self.types.to_string()], body))
            .map_err(cli_error)
    }
}

fn parse_date(text: &str) -> Result<WallTime, &'static str> {
    match text.parse() {
        Ok(Moment::Time(time)) => Ok(time),
        _ => Err("write a day such as 2027-03-01, or a time with its zone such as 2027-03-01T12:00Z"),
    }
}
