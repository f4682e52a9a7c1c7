//! Calls the functions by which a script judges a run, such as its invariants.

use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex, PoisonError},
};

use dacapo_core::{WallTime, digest::digest_of};
use mlua::{IntoLuaMulti as _, Lua, MultiValue, Value as LuaValue};

use super::{
    registered::Handler,
    run::{CallKind, Run},
    vm::{CallError, Vm, is_raised},
};

/// Why a judging function has not accepted something.
#[derive(Debug, thiserror::Error)]
#[error("{sentence}")]
#[non_exhaustive]
pub struct Objection {
    /// The message, with file and line.
    pub sentence: String,
    /// The function has failed, and so says nothing about the run. Otherwise it has returned `false`, or called `error`
    /// or `assert`.
    pub is_mistake: bool,
    /// Whether the function has reached the limit of instructions.
    pub(super) is_endless: bool,
    /// The line in the function itself, if it has ended with an error. The sentence may have that of a helper.
    pub(super) own_line: Option<String>,
}

impl From<Objection> for String {
    fn from(objection: Objection) -> Self {
        objection.sentence
    }
}

/// Calls a judging function, which has no access to state. Returns its results, or its objection.
pub(super) fn call(
    vm: &Vm,
    handler: &Handler,
    time: WallTime,
    arguments: impl FnOnce(&Lua) -> mlua::Result<MultiValue>,
) -> Result<MultiValue, Objection> {
    let run = Run::new(CallKind::Judging, digest_of(0, &handler.line), time);
    // Any failure is a mistake, unless the function has raised it by `error` or `assert`.
    let (mut is_mistake, mut own_line) = (true, None);
    let called = vm.invoke_with(run, None, &handler.function, arguments, |error| {
        (is_mistake, own_line) = (!is_raised(error), vm.line_outside_helpers(error));
    });
    let is_endless = called.run.instructions > vm.limits.instructions;
    called.result.map_err(|error| {
        let sentence = match error {
            CallError::Failed(sentence) => sentence,
            CallError::Interrupt(interrupt) => format!("{}: it was stopped: {interrupt:?}", handler.line),
        };
        Objection { sentence, is_mistake, is_endless, own_line }
    })
}

/// Calls an invariant. Returning `false` is a violation, and a second result is its message.
pub(super) fn check(
    vm: &Vm,
    handler: &Handler,
    time: WallTime,
    arguments: impl FnOnce(&Lua) -> mlua::Result<MultiValue>,
) -> Result<(), Objection> {
    let mut returned = call(vm, handler, time, arguments)?;
    let sentence = match (returned.pop_front(), returned.pop_front()) {
        (Some(LuaValue::Boolean(false)), Some(LuaValue::String(why))) => {
            format!("{} ({})", why.to_string_lossy(), handler.line)
        }
        (Some(LuaValue::Boolean(false)), _) => format!("the invariant at {} returned false", handler.line),
        _ => return Ok(()),
    };
    Err(Objection { sentence, is_mistake: false, is_endless: false, own_line: None })
}

/// Calls a function once for each of these types, with a table that has only a `type` field. Returns, for each type, the
/// other fields that the function has tried to read from that table, even in a later call.
pub(super) fn fields_read(vm: &Vm, handler: &Handler, types: &[&str]) -> Vec<BTreeSet<String>> {
    let all = Arc::new(Mutex::new(vec![BTreeSet::new(); types.len()]));
    for (index, name) in types.iter().enumerate() {
        let all = Arc::clone(&all);
        // It may well fail for lack of those fields.
        let _ = call(vm, handler, WallTime(0), |lua| {
            let record_read = lua.create_function(move |_, (_, field): (LuaValue, String)| {
                all.lock().unwrap_or_else(PoisonError::into_inner)[index].insert(field);
                Ok(())
            })?;
            let table = lua.create_table_from([("type", *name)])?;
            table.set_metatable(Some(lua.create_table_from([("__index", record_read)])?))?;
            table.into_lua_multi(lua)
        });
    }
    all.lock().unwrap_or_else(PoisonError::into_inner).clone()
}
