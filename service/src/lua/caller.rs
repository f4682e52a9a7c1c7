//! Captures the Lua call stack of a function that sends, reads or registers. A story picks its source line from it.

use dacapo_core::{
    finding::Source,
    invocation::{self, FRAMES_MAX, Stack},
};
use mlua::Lua;

use super::script::Script;

/// A call stack, innermost call first. It is empty unless invocations are being recorded.
#[derive(Debug, Clone, Default)]
pub(super) struct Caller(Vec<Call>);

#[derive(Debug, Clone)]
enum Call {
    /// A source location such as `shop.lua:12`.
    At(String),
    /// Lua loses the line of a tail call.
    TailCall,
}

/// Runs must not differ by what is recorded for a story, so all callers are equal.
impl PartialEq for Caller {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Caller {
    /// Captures the stack. It ends at the top level of a file, since a line with `require` decides nothing.
    pub(super) fn of(lua: &Lua) -> Self {
        let mut calls = Vec::new();
        for level in 1..=FRAMES_MAX {
            let has_caller = lua.inspect_stack(level, |frame| {
                let source = frame.source();
                let file = source.short_src.filter(|file| file != "prelude");
                if let Some((file, line)) = file.zip(frame.current_line()) {
                    calls.push(Call::At(format!("{file}:{line}")));
                    calls.extend(frame.is_tail_call().then_some(Call::TailCall));
                }
                source.what != "main"
            });
            if has_caller != Some(true) {
                break;
            }
        }
        Self(calls)
    }

    /// Captures the stack only while an invocation is being recorded.
    pub(super) fn if_recording(lua: &Lua) -> Self {
        let mut caller = Self::default();
        invocation::note(|_| caller = Self::of(lua));
        caller
    }

    pub(super) fn stack(&self, script: &Script) -> Stack {
        let source = |call: &Call| match call {
            Call::At(location) => script.source_in(location).pop(),
            Call::TailCall => Some(Source::default()),
        };
        self.0.iter().filter_map(source).collect()
    }
}
