//! The `redis` table of scripts, which reads and writes the service's state, whatever kind of state store is used.

use std::{borrow::Cow, collections::BTreeSet, sync::Arc};

use dacapo_core::{Key, glob, invocation};
use mlua::{Function, Lua, Table, Value as LuaValue};
use serde_json::Value;

use super::{Host, fail, fail_for_key, line, method};
use crate::lua::{
    caller::Caller,
    checks::preview,
    gathered::is_hidden,
    old::HINT,
    run::{CallKind, ValueWrite},
    state_numbers, value,
    vm::is_old,
};

/// Creates the `redis` table.
pub(super) fn redis(lua: &Lua, host: &Host) -> mlua::Result<Table> {
    let redis = lua.create_table()?;
    for (usage, is_guarded) in [("redis:get(key)", true), ("redis:get_unguarded(key)", false)] {
        let at = host.clone();
        method(lua, &redis, usage, move |lua, arguments| {
            let key = arguments.text()?;
            let value = get(lua, &at, &key)?;
            let mut run = at.shared.lock();
            if is_guarded && run.kind.may_send() && run.reads.contains(&key) {
                run.guarded_reads.insert(key);
            }
            let Some(value) = value else { return Ok(LuaValue::Nil) };
            let seen = state_numbers::rounded(&value);
            run.long_numbers.note_state(&value, matches!(seen, Cow::Owned(_)));
            drop(run);
            value::to_lua(lua, &seen)
        })?;
    }
    let at = host.clone();
    method(lua, &redis, "redis:set(key, table)", move |lua, arguments| {
        let key = arguments.text()?;
        let mut value = arguments.json()?;
        let exact = state_numbers::add_digits(&mut value, &at.shared.lock().long_numbers);
        match exact {
            Ok(true) => {}
            Ok(false) => tracing::warn!(
                target: "lua",
                "{}: redis:set rounds a number, since the handler has got another one with the same float; have their \
                 sender write them as strings",
                line(lua)
            ),
            Err(why) => return fail(lua, why),
        }
        set(lua, &at, key, if value.is_null() { None } else { Some(Arc::new(value)) })
    })?;
    let at = host.clone();
    method(lua, &redis, "redis:del(key)", move |lua, arguments| {
        let key = arguments.text()?;
        set(lua, &at, key, None)
    })?;
    let at = host.clone();
    method(lua, &redis, "redis:incr(key)", move |lua, arguments| {
        let key = arguments.text()?;
        let previous = get(lua, &at, &key)?;
        let number = match previous.as_deref() {
            None => Some(1),
            Some(value) => value.as_i64().and_then(|number| number.checked_add(1)),
        };
        let Some(number) = number else {
            return fail(
                lua,
                format!("redis:incr needs a whole number, but {key} holds {}", preview(previous.as_ref())),
            );
        };
        write(lua, &at, key.clone(), Some(Arc::new(Value::from(number))))?;
        at.shared.lock().counted.entry(key).or_insert(number - 1);
        Ok(number)
    })?;
    let at = host.clone();
    method(lua, &redis, "redis:keys(pattern)", move |lua, arguments| {
        let pattern = arguments.text()?;
        let listed = match read(lua, &at, &format!("{KEYS_OF}{pattern}"))?.as_deref() {
            Some(Value::Array(listed)) => listed.clone(),
            _ => Vec::new(),
        };
        let mut keys: BTreeSet<String> = listed.into_iter().filter_map(|key| key.as_str().map(str::to_owned)).collect();
        for (key, written) in &at.shared.lock().writes {
            if written.value.is_none() {
                keys.remove(key);
            } else if glob::matches_redis(&pattern, key) {
                keys.insert(key.clone());
            }
        }
        let keys = lua.create_sequence_from(keys)?;
        value::mark_as_list(lua, &keys).map(|()| keys)
    })?;
    Ok(redis)
}

/// The prefix of a read that asks for the keys matching a pattern. No key begins with it, since keys have no control character.
pub(in crate::lua) const KEYS_OF: &str = "\u{1}keys ";

/// The prefix of a read that asks for the events of a key. Its result is a pair: the events, and the texts of those
/// payloads that have long numbers.
pub(in crate::lua) const EVENTS_OF: &str = "\u{1}events ";

fn get(lua: &Lua, host: &Host, key: &str) -> mlua::Result<Option<Arc<Value>>> {
    if let Some(written) = host.shared.lock().writes.get(key) {
        return Ok(written.value.clone());
    }
    if is_hidden(key) {
        return Ok(None);
    }
    host.shared.lock().reads.insert(key.to_owned());
    let value = read(lua, host, key)?;
    invocation::note(|open| {
        if host.shared.lock().kind.may_send() {
            let state = value.as_ref().map_or_else(|| "nil".to_owned(), |it| state_numbers::to_json(it));
            open.add_read(key, None, Some(&state), Caller::of(lua).stack(&host.script));
        }
    });
    Ok(value)
}

/// Reads a value through the running call's reader. Fails if the state must be fetched first.
pub(super) fn read(lua: &Lua, host: &Host, key: &str) -> mlua::Result<Option<Arc<Value>>> {
    if matches!(host.shared.lock().kind, CallKind::Idle | CallKind::Loading) && !is_old(lua) {
        return fail(
            lua,
            "state cannot be read before the service runs; read it in a listener, rebuild handler or route",
        );
    }
    if !host.reader.raw_get::<Function>(1)?.call::<bool>(key)? {
        return Err(mlua::Error::runtime("a state must be fetched first"));
    }
    Ok(host.shared.lock().last_read.take())
}

fn set(lua: &Lua, host: &Host, key: String, value: Option<Arc<Value>>) -> mlua::Result<()> {
    if host.shared.lock().kind == CallKind::Answering && !is_old(lua) {
        return fail(
            lua,
            format!(
                "a route or timer cannot write {key}; it changes state by sending an event, whose rebuild handler writes it; {HINT}"
            ),
        );
    }
    write(lua, host, key, value)
}

fn write(lua: &Lua, host: &Host, key: String, value: Option<Arc<Value>>) -> mlua::Result<()> {
    let kind = host.shared.lock().kind;
    match kind {
        CallKind::Listening | CallKind::Rebuilding | CallKind::Answering => {}
        CallKind::Loading if is_old(lua) => {}
        CallKind::Idle | CallKind::Loading => {
            return fail(
                lua,
                "state cannot be written before the service runs; write it in a listener or rebuild handler",
            );
        }
        CallKind::Judging => return fail(lua, "a form or an invariant cannot change state"),
    }
    if let Err(error) = Key::new(key.clone()) {
        return fail_for_key(lua, "redis", &key, error);
    }
    let line = line(lua);
    host.shared.lock().writes.insert(key, ValueWrite { value, line });
    Ok(())
}
