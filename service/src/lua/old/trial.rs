//! Calls the functions of a script with made-up arguments, to see whether they do what only old scripts may.
//!
//! The interpreter is thrown away afterwards, so the calls have no effect.

use dacapo_core::WallTime;
use mlua::{Function, Table};

use super::meaning::{HINT, refused};
use crate::lua::{
    run::{Doing, Run},
    vm::{CallError, Vm},
};

/// Calls of each function, each with other kinds of values.
const ROUNDS: u64 = 24;

/// Instructions of one call: made-up data may have no end.
const INSTRUCTIONS: u64 = 50_000;

/// Why the script is an old one, if a call shows it.
pub(super) fn sign(vm: &Vm) -> Option<String> {
    let callers: Table = vm.lua().load(include_str!("trial.lua")).set_name("=prelude").call(HINT).ok()?;
    let registered = &vm.registered;
    let routes = registered.routes.iter().map(|(_, handler)| ("route", Doing::Answering, handler));
    let listeners = registered.listeners.values().map(|handler| ("listener", Doing::Listening, handler));
    for (kind, doing, handler) in routes.chain(listeners) {
        let caller: Function = callers.get(kind).ok()?;
        for round in 0..ROUNDS {
            let mut run = Run::new(doing, round, WallTime(0));
            run.instructions = vm.limits.instructions.saturating_sub(INSTRUCTIONS);
            let called = vm.call(run, &mut |_| Ok(None), |_| caller.call::<()>((&handler.function, round)));
            let Err(CallError::Failed(error)) = called.result else { continue };
            let missing = ["(field 'date')", "(field 'clock')", "(field 'difftime')", "(field 'getenv')"];
            if error.ends_with(HINT)
                || error.ends_with("(global 'io')")
                || missing.iter().any(|name| error.ends_with(&format!("attempt to call a nil value {name}")))
            {
                return Some(refused(&error));
            }
        }
    }
    None
}
