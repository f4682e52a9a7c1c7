//! Implements `bus:outside`, `bus:call` and `bus:effect`: calls to external services.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use dacapo_core::{EventType, ServiceName};
use mlua::{Lua, Table, Value as LuaValue};
use serde::Deserialize;
use serde_json::{Map, Value, json};

use super::{Host, fail, line, method, send_request};
use crate::{
    lua::{
        caller::Caller,
        long_numbers::LongNumbers,
        registered::{Handler, OutsideOptions},
        run::CallKind,
        value,
    },
    outside::{Call, Effect, HeaderNames, courier_name, form::flatten},
};

/// A call, as a script writes it.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "struct Written")]
struct CallTable {
    answer: EventType,
    method: Option<String>,
    path: String,
    #[serde(default)]
    segments: Vec<Value>,
    #[serde(default)]
    query: Map<String, Value>,
    #[serde(default)]
    headers: BTreeMap<String, Value>,
    json: Option<Value>,
    form: Option<Map<String, Value>>,
    body: Option<String>,
    idempotency_key: Option<Value>,
    deadline: Option<f64>,
    expiry: Option<f64>,
    timeout: Option<f64>,
    #[serde(default)]
    retry_on: Vec<u16>,
    #[serde(default)]
    about: Value,
}

/// Adds these methods to the `bus` table.
pub(super) fn install(lua: &Lua, bus: &Table, host: &Host) -> mlua::Result<()> {
    // The names of the service and its external services. This copy is needed, as the registrations are moved after loading.
    let declared = Arc::new(Mutex::new(None));
    let (at, declared_slot) = (host.clone(), Arc::clone(&declared));
    method(lua, bus, "bus:outside(name)", move |lua, arguments| {
        if at.shared.lock().kind != CallKind::Loading {
            return fail(lua, "bus:outside must be called at the top of the script, not in a handler");
        }
        let name = arguments.name(ServiceName::new)?;
        let mut registered = at.registered.lock().unwrap_or_else(PoisonError::into_inner);
        // Only a service has registered a name. A workload has none.
        let mock = match (arguments.value(), &registered.name) {
            (LuaValue::Function(function), None) => {
                Some(Handler { function, line: line(lua), caller: Caller::of(lua) })
            }
            // In a workload, this names a program as the mock.
            (LuaValue::Nil, None) => None,
            (LuaValue::Nil, Some(service)) => {
                // The name of the courier, which joins both names, must be valid too.
                courier_name(service, &name).map_or_else(|no| fail(lua, no), |_| Ok(None))?
            }
            (LuaValue::Table(options), Some(service)) => {
                courier_name(service, &name).or_else(|no| fail(lua, no))?;
                let options = read_options(value::of_lua(lua, &LuaValue::Table(options))?)
                    .or_else(|why| fail(lua, format!("the outside {name}: {why}")))?;
                registered.outside_options.insert(name.clone(), options);
                None
            }
            _ => {
                let how = "a service calls bus:outside(name) after bus:register; a workload calls bus:outside(name, function)";
                return fail(lua, how);
            }
        };
        registered.outsides.insert(name, mock);
        let outsides: Vec<ServiceName> = registered.outsides.keys().cloned().collect();
        *declared_slot.lock().unwrap_or_else(PoisonError::into_inner) = registered.name.clone().zip(Some(outsides));
        Ok(())
    })?;
    method(lua, bus, "bus:effect(outcome)", |lua, arguments| {
        let LuaValue::Table(outcome) = arguments.value() else {
            return fail(lua, "bus:effect takes the response to a call; pass the data that its listener gets");
        };
        Ok(Effect::of(outcome.get("status")?, outcome.get("in_doubt")?).as_str())
    })?;
    let at = host.clone();
    method(lua, bus, "bus:call(outside, key, request)", move |lua, arguments| {
        if !at.shared.lock().kind.may_send() {
            return fail(lua, "bus:call works in listeners, routes and timers only");
        }
        let (outside, key, given) = (arguments.text()?, arguments.writable_key()?, arguments.json()?);
        let Some((service, outsides)) = declared.lock().unwrap_or_else(PoisonError::into_inner).clone() else {
            return fail(lua, format!("this script has no outsides; write bus:outside({outside:?}) at its top"));
        };
        let parsed = parse(&outside, given, &at.shared.lock().long_numbers);
        let requested = parsed.and_then(|(call, answer)| call.into_event(&service, &outsides, answer));
        send_request(lua, &at, arguments.usage, key, requested)
    })
}

/// Reads the options of `bus:outside`.
fn read_options(mut options: Value) -> Result<OutsideOptions, String> {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields, expecting = "a table such as { key_lifetime = 86400 }")]
    struct Options {
        key_lifetime: Option<Value>,
        hold_unauthorized: Option<bool>,
        key_header: Option<String>,
        #[serde(default)]
        response_headers: Vec<String>,
    }
    // An empty Lua table is converted to an object, so drop it where a list is expected.
    if let Value::Object(fields) = &mut options {
        fields.retain(|name, value| name != "response_headers" || *value != json!({}));
    }
    let options: Options = serde_json::from_value(options).map_err(|error| error.to_string())?;
    let header_names = HeaderNames::new(options.key_header, options.response_headers);
    header_names.check()?;
    if options.hold_unauthorized == Some(true) {
        return Err(
            "a 401 is held by default; for a 403, start the service with --outside-hold-unauthorized".to_owned()
        );
    }
    let lifetime_of = |seconds: Value| match seconds.as_f64().map(Duration::try_from_secs_f64) {
        Some(Ok(lifetime)) => Ok(lifetime),
        _ => Err(format!("its key_lifetime is {seconds}; give the seconds, such as 86400 for a day")),
    };
    let key_lifetime = options.key_lifetime.map(lifetime_of).transpose()?;
    Ok(OutsideOptions { key_lifetime, holds_unauthorized: options.hold_unauthorized.is_none(), header_names })
}

fn parse(outside: &str, mut given: Value, numbers: &LongNumbers) -> Result<(Call, EventType), String> {
    // An empty Lua table is converted to an object, so drop it where a list is expected.
    if let Value::Object(fields) = &mut given {
        fields.retain(|name, value| !matches!(name.as_str(), "segments" | "retry_on") || *value != json!({}));
        for (name, value) in fields {
            if matches!(name.as_str(), "segments" | "query" | "headers" | "form" | "idempotency_key") {
                numbers.quote(value)?;
            }
        }
    }
    let table: CallTable = serde_json::from_value(given).map_err(|error| error.to_string())?;
    let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    let time = |seconds| Duration::try_from_secs_f64(seconds).map_err(|_| format!("{seconds} is no number of seconds"));
    let mut call =
        Call::new(outside, table.method.as_deref().unwrap_or("POST"), table.path).about(&numbers.write(&table.about)?);
    call = match (table.json, table.form, table.body) {
        (None, None, None) => call,
        (Some(json), None, None) => call.json(&numbers.write(&json)?),
        (None, Some(form), None) => call.nested_form(&form),
        (None, None, Some(body)) => call.body("text/plain; charset=utf-8", body),
        _ => return Err("a request has one body; give one of json, form and body".to_owned()),
    };
    call = table.segments.iter().fold(call, |call, segment| call.segment(&text(segment)));
    call = flatten(&table.query).iter().fold(call, |call, (name, value)| call.query(name, value));
    call = table.headers.iter().fold(call, |call, (name, value)| call.header(name, text(value)));
    call = table.retry_on.into_iter().fold(call, Call::retry_on);
    if let Some(key) = &table.idempotency_key {
        call = call.idempotency_key(text(key));
    }
    if let Some(seconds) = table.deadline {
        call = call.deadline(time(seconds)?);
    }
    if let Some(seconds) = table.expiry {
        call = call.expiry(time(seconds)?);
    }
    if let Some(seconds) = table.timeout {
        call = call.timeout(time(seconds)?);
    }
    Ok((call, table.answer))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_of_a_script_is_the_same_call_as_in_rust() {
        let given = json!({
            "answer": "Sent", "method": "patch", "path": "/to", "segments": ["a b", 7], "query": { "n": 1 },
            "form": { "urgent": true }, "idempotency_key": 7, "deadline": 1.5, "retry_on": {},
        });
        let call = Call::new("mail", "PATCH", "/to/a%20b/7?n=1").form([("urgent", "true")]).idempotency_key("7");
        assert_eq!(
            parse("mail", given, &LongNumbers::default()),
            Ok((call.deadline(Duration::from_millis(1_500)), EventType::of("Sent")))
        );
        let misspelt = parse("mail", json!({ "answer": "Sent", "path": "/", "jsno": 1 }), &LongNumbers::default());
        assert!(misspelt.is_err_and(|why| why.contains("unknown field `jsno`")));
    }
}
