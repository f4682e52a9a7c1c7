//! Calls the functions of a script with made-up arguments, to see whether they do what only old scripts may.
//!
//! The interpreter is thrown away afterwards, so the calls have no effect.

use dacapo_core::WallTime;
use mlua::{Function, Table};

use super::meaning::{HINT, failure_reason};
use crate::lua::{
    run::{CallKind, Run},
    vm::{CallError, Vm},
};

/// How often each function is called, each time with other kinds of values.
const ROUNDS: u64 = 24;

/// The most instructions of one call, since a loop over made-up data may never end.
const INSTRUCTIONS: u64 = 50_000;

/// Returns the reason why the script is an old one, if a call shows that.
pub(super) fn find_evidence(vm: &Vm) -> Option<String> {
    let callers: Table = vm.lua().load(include_str!("trial.lua")).set_name("=prelude").call(HINT).ok()?;
    let registered = &vm.registered;
    let routes = registered.routes.iter().map(|(_, handler)| ("route", CallKind::Answering, handler));
    let listeners = registered.listeners.values().map(|handler| ("listener", CallKind::Listening, handler));
    for (kind, call_kind, handler) in routes.chain(listeners) {
        let caller: Function = callers.get(kind).ok()?;
        for round in 0..ROUNDS {
            let mut run = Run::new(call_kind, round, WallTime(0));
            run.instructions = vm.limits.instructions.saturating_sub(INSTRUCTIONS);
            let called = vm.call(run, &mut |_| Ok(None), |_| caller.call::<()>((&handler.function, round)));
            let Err(CallError::Failed(error)) = called.result else { continue };
            // These errors are evidence: what only old scripts may do, and the parts of `io` and `os` that the sandbox lacks.
            let missing = ["(field 'date')", "(field 'clock')", "(field 'difftime')", "(field 'getenv')"];
            if error.ends_with(HINT)
                || error.ends_with("(global 'io')")
                || missing.iter().any(|name| error.ends_with(&format!("attempt to call a nil value {name}")))
            {
                return Some(failure_reason(&error));
            }
        }
    }
    None
}
