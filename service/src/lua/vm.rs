//! The Lua interpreter with a script: sandboxed, limited and deterministic.
//!
//! Deliberately absent: `io`, `os` but for its time, `debug`, `package`, bytecode, and everything that shows an
//! address.

use std::sync::{
    Arc, Mutex, MutexGuard, PoisonError,
    atomic::{AtomicBool, Ordering},
};

use mlua::{
    Error, Function, HookTriggers, Lua, LuaOptions, MultiValue, StdLib, Table, VmState,
    state::{GcIncParams, GcMode},
};
use serde_json::Value;

use super::{
    api,
    bytecode::BytecodeCache,
    limits::{INSTRUCTIONS_STEP, LuaLimits},
    registered::Registrations,
    run::{Doing, Run, Stop},
    script::{Script, ScriptError},
    value,
};
use crate::service::Interrupt;

/// Where a call finds the states that it reads.
pub(super) type Look<'a> = dyn FnMut(&str) -> Result<Option<Arc<Value>>, Interrupt> + 'a;

/// The call that is being made, shared with the functions that the script calls.
#[derive(Clone)]
pub(super) struct Shared(Arc<Mutex<Run>>);

impl Shared {
    pub(super) fn lock(&self) -> MutexGuard<'_, Run> {
        // A panic inside of a call is passed on; the run that it leaves behind is replaced by the next one.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Why a call did not return.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum CallError {
    /// The machine has something to do first.
    Interrupt(Interrupt),
    /// The script failed; the sentence begins with file and line.
    Failed(String),
}

/// What a call left behind.
pub(super) struct CallOutcome<R> {
    pub(super) result: Result<R, CallError>,
    pub(super) run: Run,
}

/// A state of Lua that has loaded its script.
pub(super) struct Vm {
    lua: Lua,
    shared: Shared,
    /// Holds, while a call is made, the function that looks at states. It returns whether the state is at hand, since an
    /// error would cost one more traceback.
    look: Table,
    /// Takes its place in calls without states. Making a function for each call costs as much as a short call.
    finds_nothing: Function,
    /// That function is in place.
    is_without_states: AtomicBool,
    pub(super) registered: Registrations,
    pub(super) limits: LuaLimits,
    /// What an old script wrote and sent while it was loaded.
    pub(super) initial: Run,
}

/// Marks the interpreter of an old script.
struct Old;

/// Whether the script has the meaning of the old platform.
pub(super) fn is_old(lua: &Lua) -> bool {
    lua.app_data_ref::<Old>().is_some()
}

/// Marks an interpreter that only judges a run.
struct Judge;

/// Whether the interpreter only judges, and so draws no requests.
pub(super) fn is_judge(lua: &Lua) -> bool {
    lua.app_data_ref::<Judge>().is_some()
}

/// A judge lives for one run, so its garbage may grow to so many percent of what it uses.
const JUDGE_PAUSE_PERCENT: i32 = 500;

/// An interpreter without a script.
fn new_lua() -> Result<Lua, ScriptError> {
    let libraries = StdLib::COROUTINE | StdLib::TABLE | StdLib::STRING | StdLib::UTF8 | StdLib::MATH;
    let first_handle =
        Lua::new_with(libraries, LuaOptions::default()).map_err(|error| ScriptError::Broken(sentence(&error)))?;
    // The first handle collects all garbage twice before it closes the interpreter. A copy only closes it.
    Ok(Lua::clone(&first_handle))
}

impl Vm {
    /// Loads the script, which registers what it does.
    pub(super) fn load(script: &Script, limits: &LuaLimits) -> Result<Self, ScriptError> {
        Self::load_as(script, limits, false)
    }

    /// Loads the script with one of the two meanings.
    pub(super) fn load_as(script: &Script, limits: &LuaLimits, is_old: bool) -> Result<Self, ScriptError> {
        let lua = new_lua()?;
        if is_old {
            lua.set_app_data(Old);
        }
        Self::load_into(lua, script, limits)
    }

    /// Loads a workload for its invariants or its mocks. Its actions are not read.
    pub(super) fn load_as_judge(script: &Script, limits: &LuaLimits) -> Result<Self, ScriptError> {
        let lua = new_lua()?;
        lua.set_app_data(Judge);
        lua.gc_set_mode(GcMode::Incremental(GcIncParams::default().pause(JUDGE_PAUSE_PERCENT)));
        Self::load_into(lua, script, limits)
    }

    fn load_into(lua: Lua, script: &Script, limits: &LuaLimits) -> Result<Self, ScriptError> {
        let broken = |error: Error| ScriptError::Broken(sentence(&error));
        let shared = Shared(Arc::new(Mutex::new(Run::idle())));
        let look = lua.create_table().map_err(broken)?;
        let finds_nothing = lua.create_function(|_, ()| Ok(true)).map_err(broken)?;
        let registered = Arc::new(Mutex::new(Registrations::default()));
        api::install(
            &lua,
            &api::Host {
                script: script.clone(),
                shared: shared.clone(),
                look: look.clone(),
                registered: Arc::clone(&registered),
                limits: limits.clone(),
            },
        )
        .map_err(broken)?;
        lua.set_memory_limit(limits.memory_bytes).map_err(broken)?;
        watch(&lua, &shared, limits).map_err(broken)?;
        let vm = Self {
            lua,
            shared,
            look,
            finds_nothing,
            is_without_states: AtomicBool::new(false),
            registered: Registrations::default(),
            limits: limits.clone(),
            initial: Run::idle(),
        };
        let main = script.load_main(&vm.lua).map_err(broken)?;
        let loading = Run::new(Doing::Loading, 0, dacapo_core::WallTime(0));
        let outcome = vm.call::<()>(loading, &mut |_| Ok(None), |_| main.call(()));
        if let Err(ended) = outcome.result {
            return Err(ScriptError::Broken(match ended {
                CallError::Failed(sentence) => sentence,
                CallError::Interrupt(interrupt) => format!("{}: it was stopped: {interrupt:?}", script.file()),
            }));
        }
        let registered = std::mem::take(&mut *registered.lock().unwrap_or_else(PoisonError::into_inner));
        registered.check_declared().map_err(ScriptError::Broken)?;
        Ok(Self { registered, initial: outcome.run, ..vm })
    }

    /// Makes one call: `body` makes the arguments and calls a function.
    pub(super) fn call<R>(
        &self,
        run: Run,
        look: &mut Look<'_>,
        body: impl FnOnce(&Lua) -> mlua::Result<R>,
    ) -> CallOutcome<R> {
        self.call_with(run, Some(look), body)
    }

    fn call_with<R>(
        &self,
        mut run: Run,
        look: Option<&mut Look<'_>>,
        body: impl FnOnce(&Lua) -> mlua::Result<R>,
    ) -> CallOutcome<R> {
        if let Some((clock, most)) = &self.limits.time {
            run.until_us = Some((clock.now().monotonic + *most).0);
        }
        *self.shared.lock() = run;
        let was_without_states = self.is_without_states.swap(look.is_none(), Ordering::Relaxed);
        let result = match look {
            None if was_without_states => body(&self.lua),
            None => self.look.raw_set(1, &self.finds_nothing).and_then(|()| body(&self.lua)),
            Some(look) => self.lua.scope(|scope| {
                let shared = self.shared.clone();
                let looking = scope.create_function_mut(move |_, key: mlua::LuaString| match look(&key.to_str()?) {
                    Ok(value) => {
                        shared.lock().looked = value;
                        Ok(true)
                    }
                    Err(interrupt) => {
                        shared.lock().stop = Some(Stop::Interrupt(interrupt));
                        Ok(false)
                    }
                })?;
                self.look.raw_set(1, looking)?;
                body(&self.lua)
            }),
        };
        let mut run = std::mem::replace(&mut *self.shared.lock(), Run::idle());
        let result = match (run.stop.take(), result) {
            (Some(Stop::Interrupt(interrupt)), _) => Err(CallError::Interrupt(interrupt)),
            (Some(Stop::Spent(sentence) | Stop::Later(sentence)), _) => Err(CallError::Failed(sentence)),
            (None, Ok(returned)) => Ok(returned),
            (None, Err(error)) => Err(CallError::Failed(sentence_with_line(&error))),
        };
        CallOutcome { result, run }
    }

    /// Calls a function of the script.
    pub(super) fn invoke(
        &self,
        run: Run,
        look: &mut Look<'_>,
        function: &Function,
        arguments: impl FnOnce(&Lua) -> mlua::Result<MultiValue>,
    ) -> CallOutcome<MultiValue> {
        self.invoke_noting(run, Some(look), function, arguments, |_| {})
    }

    /// Calls a function of the script; `note` sees an error while it still has its stack.
    pub(super) fn invoke_noting(
        &self,
        run: Run,
        look: Option<&mut Look<'_>>,
        function: &Function,
        arguments: impl FnOnce(&Lua) -> mlua::Result<MultiValue>,
        note: impl FnOnce(&Error),
    ) -> CallOutcome<MultiValue> {
        self.call_with(run, look, |lua| {
            function.call(arguments(lua)?).inspect_err(note).map_err(|error| {
                let sentence = sentence_with_line(&error);
                if split_place(&sentence, ": ").is_some() {
                    return Error::RuntimeError(sentence);
                }
                // Without memory there is no stack to find the line on, so the called function is named.
                let info = function.info();
                let file = info.short_src.as_deref().unwrap_or("the script");
                Error::RuntimeError(format!("{file}:{}: {sentence}", info.line_defined.unwrap_or_default()))
            })
        })
    }

    pub(super) fn lua(&self) -> &Lua {
        &self.lua
    }
}

/// Counts instructions, in every coroutine too, and ends what takes too long.
fn watch(lua: &Lua, shared: &Shared, limits: &LuaLimits) -> mlua::Result<()> {
    let (shared, limits) = (shared.clone(), limits.clone());
    let triggers = HookTriggers::new().every_nth_instruction(INSTRUCTIONS_STEP);
    lua.set_global_hook(triggers, move |_, debug| {
        let mut run = shared.lock();
        run.instructions += u64::from(INSTRUCTIONS_STEP);
        let spent = if run.instructions > limits.instructions {
            Some(format!("more than {} instructions", limits.instructions))
        } else {
            match (&limits.time, run.until_us) {
                (Some((clock, most)), Some(until)) if clock.now().monotonic.0 > until => {
                    Some(format!("more than {} ms", most.as_millis()))
                }
                _ => None,
            }
        };
        let Some(spent) = spent else { return Ok(VmState::Continue) };
        let (source, line) = (debug.source(), debug.current_line().unwrap_or_default());
        let file = source.short_src.as_deref().unwrap_or("the script");
        let sentence =
            format!("{file}:{line}: one call takes {spent}; is there an endless loop? If not, do less in one handler");
        run.stop.get_or_insert(Stop::Spent(sentence.clone()));
        Err(Error::RuntimeError(sentence))
    })
}

/// An error of Lua as a sentence that begins with file and line, without the interpreter's own stack.
pub(super) fn sentence(error: &Error) -> String {
    let text = match error {
        Error::CallbackError { cause, .. } | Error::WithContext { cause, .. } => return sentence(cause),
        Error::RuntimeError(text) => text.clone(),
        Error::SyntaxError { message, .. } => message.clone(),
        Error::MemoryError(_) => {
            "the script needs more memory than allowed; keep less in variables and more in redis".to_owned()
        }
        other => other.to_string(),
    };
    let text = text.strip_prefix("runtime error: ").unwrap_or(&text);
    let text = text.split("\nstack traceback:").next().unwrap_or(text).trim_end();
    if is_address(text) {
        return "the error is a table or function, which the log cannot show; give error() a text".to_owned();
    }
    text.to_owned()
}

/// Whether this is how Lua writes a value without a text: by its address, which differs from run to run.
fn is_address(text: &str) -> bool {
    text.split_once(": ").is_some_and(|(kind, address)| {
        matches!(kind, "table" | "list" | "function" | "thread" | "userdata")
            && address.len() >= 8
            && address.trim_start_matches("0x").bytes().all(|byte| byte.is_ascii_hexdigit())
    })
}

/// The sentence for an error that ended a call. What the host or the prelude raised has no line of the script, or the
/// prelude's own; it gets the line that called them.
fn sentence_with_line(error: &Error) -> String {
    let sentence = sentence(error);
    let said = match split_place(&sentence, ": ") {
        Some((place, said)) if is_prelude(place) => said,
        Some(_) => return sentence,
        None => sentence.as_str(),
    };
    script_line(error).map_or_else(|| said.to_owned(), |line| format!("{line}: {said}"))
}

/// The script's line that was reached last, from the stack that comes with the error.
fn script_line(error: &Error) -> Option<&str> {
    let text = match error {
        Error::CallbackError { traceback, cause } => match script_line(cause) {
            Some(line) => return Some(line),
            None => traceback,
        },
        Error::WithContext { cause, .. } => return script_line(cause),
        Error::RuntimeError(text) => text,
        _ => return None,
    };
    let stack = text.lines().skip_while(|line| *line != "stack traceback:");
    let mut places = stack.filter_map(|frame| split_place(frame.trim_start(), ": in ")).map(|(place, _)| place);
    places.find(|place| !is_prelude(place))
}

/// Whether the script has raised this error on purpose, by `error` or `assert`.
pub(super) fn is_raised(error: &Error) -> bool {
    let Error::RuntimeError(text) = error else { return false };
    let stack = text.rsplit_once("stack traceback:\n").map_or("", |(_, stack)| stack);
    // The handler that has made the stack is on it, without a name.
    let mut frames = stack.lines().map(str::trim_start).skip_while(|frame| *frame == "[C]: in ?");
    frames.next().is_some_and(|it| it.starts_with("[C]") && (it.ends_with("'error'") || it.ends_with("'assert'")))
        && !frames.next().is_some_and(is_prelude)
}

/// `shop.lua:12`, and what comes after it.
pub(super) fn split_place<'a>(text: &'a str, end: &str) -> Option<(&'a str, &'a str)> {
    let (place, rest) = text.split_once(end)?;
    let (_, line) = place.rsplit_once(':')?;
    (!line.is_empty() && line.bytes().all(|byte| byte.is_ascii_digit())).then_some((place, rest))
}

/// A text without the place in the prelude that it begins with; none if it has another beginning.
pub(super) fn after_prelude(text: &str) -> Option<&str> {
    split_place(text, ": ").filter(|(place, _)| is_prelude(place)).map(|(_, said)| said)
}

fn is_prelude(place: &str) -> bool {
    place.starts_with("prelude:")
}

/// Loads a chunk of the host's own.
pub(super) fn prelude(lua: &Lua, host: Table) -> mlua::Result<()> {
    static PRELUDE: BytecodeCache = BytecodeCache::new();
    value::install(lua)?;
    PRELUDE.load(lua, "=prelude", &[include_str!("prelude.lua")])?.call::<()>(host)
}
