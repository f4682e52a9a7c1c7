//! `bus:schedule` and `bus:cancel`: timers for keys.

use std::time::Duration;

use dacapo_core::{EventType, WallTime};
use mlua::{Lua, Table};
use serde::Deserialize;
use serde_json::Value;

use super::{Host, fail, method, send_request};
use crate::schedule::{Due, cancel_event, set_event};

/// The options of a timer, as a script writes them. Times are in seconds, as those of `os.time`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "options such as { after = 60 }")]
struct Options {
    name: Option<String>,
    after: Option<f64>,
    at: Option<f64>,
}

/// Adds both methods to the `bus` table.
pub(super) fn install(lua: &Lua, bus: &Table, host: &Host) -> mlua::Result<()> {
    let at = host.clone();
    method(lua, bus, "bus:schedule(type, key, data, options)", move |lua, arguments| {
        if !at.shared.lock().kind.may_send() {
            return fail(lua, "bus:schedule works in listeners, routes and timers only");
        }
        let (event_type, key) = (arguments.name(EventType::new)?, arguments.writable_key()?);
        let data = arguments.data(&at.shared)?;
        let request = parse_due(arguments.json()?).and_then(|due| {
            let run = at.shared.lock();
            let earlier = run.sends.iter().filter(|it| it.key == key).map(|it| (&it.event_type, &it.data));
            set_event(event_type, &key, data, due, earlier)
        });
        send_request(lua, &at, arguments.usage, key, request)
    })?;
    let at = host.clone();
    method(lua, bus, "bus:cancel(key, name)", move |lua, arguments| {
        if !at.shared.lock().kind.may_send() {
            return fail(lua, "bus:cancel works in listeners, routes and timers only");
        }
        let key = arguments.writable_key()?;
        let request = cancel_event(&key, &arguments.text()?);
        send_request(lua, &at, arguments.usage, key, request)
    })
}

fn parse_due(options: Value) -> Result<Due, String> {
    let Options { name, after, at } = serde_json::from_value(options).map_err(|error| error.to_string())?;
    // A late handler may compute a delay below zero.
    let time = |seconds: f64| {
        Duration::try_from_secs_f64(seconds.max(0.0)).map_err(|_| format!("{seconds} is no number of seconds"))
    };
    let due = match (after, at) {
        (Some(seconds), None) => Due::after(time(seconds)?),
        (None, Some(seconds)) => {
            // A float is not exact to the microsecond at today's dates, so it is rounded.
            let micros = (time(seconds)?.as_nanos() + 500) / 1_000;
            Due::at(WallTime(u64::try_from(micros).unwrap_or(u64::MAX)))
        }
        _ => return Err("a timer needs either `after`, in seconds, or `at`, in seconds since 1970".to_owned()),
    };
    Ok(match name {
        Some(name) => due.named(name),
        None => due,
    })
}
