//! The host functions that `prelude.lua` uses: random numbers, ending a call, error messages, key order, the cost of patterns.

use mlua::{Error, Lua, LuaString, Table, Value as LuaValue};

use super::{Host, fail, order, patterns::Search};
use crate::lua::{run::Stop, vm};

/// Creates the table of host functions for the prelude.
pub(super) fn sandbox(lua: &Lua, host: &Host) -> mlua::Result<Table> {
    let table = lua.create_table()?;
    let shared = host.shared.clone();
    // Raises an error if the call must end, so that a script cannot carry on by catching it.
    table.set(
        "check",
        lua.create_function(move |_, ()| match &shared.lock().stop {
            None => Ok(()),
            Some(Stop::Limit(sentence) | Stop::Later(sentence)) => Err(Error::RuntimeError(sentence.clone())),
            Some(Stop::Interrupt(_)) => Err(Error::RuntimeError("a state must be fetched first".to_owned())),
        })?,
    )?;
    // Returns a caught error as the script sees it: a text without a line of the prelude. If memory has run out, the garbage
    // is collected, so that the script can go on.
    table.set(
        "said",
        lua.create_function(|lua, error: LuaValue| match error {
            LuaValue::Error(error) => {
                let message = vm::message_of(&error);
                if message == vm::OUT_OF_MEMORY {
                    lua.gc_collect()?;
                }
                lua.create_string(message).map(LuaValue::String)
            }
            LuaValue::String(text) if text == "not enough memory" => lua.gc_collect().map(|()| LuaValue::String(text)),
            LuaValue::String(text) => match text.to_str().ok().as_deref().and_then(vm::after_prelude) {
                Some(message) => lua.create_string(message).map(LuaValue::String),
                None => Ok(LuaValue::String(text)),
            },
            other => Ok(other),
        })?,
    )?;
    let shared = host.shared.clone();
    table.set(
        "random",
        lua.create_function(move |lua, (low, high): (Option<i64>, Option<i64>)| {
            let drawn = shared.lock().random();
            // As in Lua: a float in [0, 1) from 53 bits, any integer for `random(0)`, or else an integer in the range.
            let (low, high) = match (low, high) {
                (None, _) => return Ok(LuaValue::Number((drawn >> 11) as f64 / (1_u64 << 53) as f64)),
                (Some(0), None) => return Ok(LuaValue::Integer(drawn as i64)),
                (Some(high), None) => (1, high),
                (Some(low), Some(high)) => (low, high),
            };
            if low > high {
                return fail(lua, format!("math.random: there is no number from {low} to {high}"));
            }
            let width = i128::from(high) - i128::from(low) + 1;
            Ok(LuaValue::Integer((i128::from(low) + i128::from(drawn) % width) as i64))
        })?,
    )?;
    let shared = host.shared.clone();
    table.set(
        "randomseed",
        lua.create_function(move |_, seed: Option<f64>| {
            shared.lock().seed_random(seed.unwrap_or_default().to_bits());
            Ok(())
        })?,
    )?;
    table.set("is_judge", vm::is_judge(lua))?;
    table.set("load", lua.globals().get::<LuaValue>("load")?)?;
    let shared = host.shared.clone();
    table.set(
        "keys",
        lua.create_function(move |lua, table: Table| {
            order::keys(lua, table).inspect(|keys| shared.lock().instructions += keys.raw_len() as u64)
        })?,
    )?;
    let limit = host.limits.pattern_steps;
    // Fails if matching a pattern would take more steps than the limit allows. `anchors` says that a leading `^` is an anchor.
    let bound = move |lua: &Lua,
                      (subject, pattern, from, matches_max, anchors): (
        LuaValue,
        LuaValue,
        LuaValue,
        LuaValue,
        bool,
    )| {
        // The interpreter itself reports arguments of the wrong type.
        let (Ok(subject), Ok(pattern)) = (lua.unpack::<LuaString>(subject), lua.unpack::<LuaString>(pattern)) else {
            return Ok(());
        };
        let (subject, pattern) = (subject.as_bytes(), pattern.as_bytes());
        // Lua counts positions from 1, and negative ones from the end.
        let from = match lua.coerce_integer(from)?.unwrap_or(1) {
            back @ ..0 => subject.len().saturating_sub(back.unsigned_abs() as usize),
            from => (from as usize).saturating_sub(1),
        };
        let matches_max =
            lua.coerce_integer(matches_max)?.map_or(usize::MAX, |matches_max| matches_max.max(0) as usize);
        let is_anchored = anchors && pattern.starts_with(b"^");
        let pattern = &pattern[usize::from(is_anchored)..];
        if (Search { subject: &subject, pattern, from, is_anchored, matches: matches_max }).is_within(limit) {
            return Ok(());
        }
        fail(
            lua,
            format!(
                "matching {} bytes with this pattern may take too long, more than {limit} steps; match a shorter text, or with \
             fewer of * + - in the pattern, or begin it with ^",
                subject.len()
            ),
        )
    };
    table.set("bound", lua.create_function(bound)?)?;
    Ok(table)
}
