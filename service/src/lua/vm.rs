//! The Lua interpreter with a script: sandboxed, limited and deterministic.
//!
//! Deliberately absent: `io`, `os` but for its time, `debug`, `package`, bytecode, and everything that shows an
//! address.

use std::{
    cell::Cell,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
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
    run::{CallKind, Run, Stop},
    script::{Script, ScriptError},
};
use crate::service::Interrupt;

/// The callback through which a call reads values by name.
pub(super) type Reader<'a> = dyn FnMut(&str) -> Result<Option<Arc<Value>>, Interrupt> + 'a;

thread_local! {
    static CALLS: Cell<u64> = const { Cell::new(0) };
}

/// How often this thread has called into a script, for benchmarks.
#[doc(hidden)]
pub fn calls_of_this_thread() -> u64 {
    CALLS.get()
}

/// The running call, shared with the host functions that the script calls.
#[derive(Clone)]
pub(super) struct SharedRun(Arc<Mutex<Run>>);

impl SharedRun {
    pub(super) fn lock(&self) -> MutexGuard<'_, Run> {
        // A panic inside of a call is passed on; the run that it leaves behind is replaced by the next one.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Why a call did not return.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum CallError {
    /// The instance must do something first, such as load a state.
    Interrupt(Interrupt),
    /// The script failed. The message begins with file and line.
    Failed(String),
}

/// The result of a call, with its reads, writes and sends.
pub(super) struct CallOutcome<R> {
    pub(super) result: Result<R, CallError>,
    pub(super) run: Run,
}

/// A Lua interpreter that has loaded its script.
pub(super) struct Vm {
    script: Script,
    lua: Lua,
    shared: SharedRun,
    /// Holds the function that reads states, during a call. That function returns whether the state is available, since
    /// raising an error would cost one more traceback.
    reader: Table,
    /// Replaces that function in calls without states. Creating a function for each call costs as much as a short call.
    null_reader: Function,
    /// Whether `null_reader` is installed.
    is_without_states: AtomicBool,
    /// If the interpreter has more bytes than this when a call begins, its garbage is collected first.
    collect_above: AtomicUsize,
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

/// Whether the interpreter only judges, and so generates no requests.
pub(super) fn is_judge(lua: &Lua) -> bool {
    lua.app_data_ref::<Judge>().is_some()
}

/// A judge lives for only one run, so its heap may grow to this percentage of what it uses before garbage is collected.
const JUDGE_PAUSE_PERCENT: i32 = 500;

/// The garbage of earlier calls may take one in this many of the free bytes. A smaller share needs more collections.
const GARBAGE_SHARE: usize = 4;

pub(super) const OUT_OF_MEMORY: &str =
    "the script needs more memory than allowed; keep less in variables and more in redis";

/// An interpreter without a script.
fn new_lua() -> Result<Lua, ScriptError> {
    let libraries = StdLib::COROUTINE | StdLib::TABLE | StdLib::STRING | StdLib::UTF8 | StdLib::MATH;
    let first_handle =
        Lua::new_with(libraries, LuaOptions::default()).map_err(|error| ScriptError::Broken(message_of(&error)))?;
    // The first handle collects all garbage twice before it closes the interpreter. A copy only closes it.
    Ok(Lua::clone(&first_handle))
}

impl Vm {
    /// Loads the script, which registers what it does.
    pub(super) fn load(script: &Script, limits: &LuaLimits) -> Result<Self, ScriptError> {
        Self::load_as(script, limits, false)
    }

    /// Loads the script with the current meaning, or with that of the old platform.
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
        let broken = |error: Error| ScriptError::Broken(message_of(&error));
        let shared = SharedRun(Arc::new(Mutex::new(Run::idle())));
        let reader = lua.create_table().map_err(broken)?;
        let null_reader = lua.create_function(|_, ()| Ok(true)).map_err(broken)?;
        let registered = Arc::new(Mutex::new(Registrations::default()));
        api::install(
            &lua,
            &api::Host {
                script: script.clone(),
                shared: shared.clone(),
                reader: reader.clone(),
                registered: Arc::clone(&registered),
                limits: limits.clone(),
            },
        )
        .map_err(broken)?;
        lua.set_memory_limit(limits.memory_bytes).map_err(broken)?;
        enforce_limits(&lua, &shared, limits).map_err(broken)?;
        let vm = Self {
            lua,
            script: script.clone(),
            shared,
            reader,
            null_reader,
            is_without_states: AtomicBool::new(false),
            collect_above: AtomicUsize::new(limits.memory_bytes / GARBAGE_SHARE),
            registered: Registrations::default(),
            limits: limits.clone(),
            initial: Run::idle(),
        };
        let main = script.load_main(&vm.lua).map_err(broken)?;
        let loading = Run::new(CallKind::Loading, 0, dacapo_core::WallTime(0));
        let require: Function = vm.lua.globals().get("require").map_err(broken)?;
        let outcome = vm.call::<()>(loading, &mut |_| Ok(None), |_| {
            main.call::<()>(())?;
            script.implied_module().map_or(Ok(()), |name| require.call(name))
        });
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

    /// Makes one call: `body` builds the arguments and calls a function.
    pub(super) fn call<R>(
        &self,
        run: Run,
        read: &mut Reader<'_>,
        body: impl FnOnce(&Lua) -> mlua::Result<R>,
    ) -> CallOutcome<R> {
        self.call_with(run, Some(read), body)
    }

    fn call_with<R>(
        &self,
        mut run: Run,
        read: Option<&mut Reader<'_>>,
        body: impl FnOnce(&Lua) -> mlua::Result<R>,
    ) -> CallOutcome<R> {
        CALLS.set(CALLS.get() + 1);
        self.collect_garbage_if_due();
        if let Some((clock, limit)) = &self.limits.time {
            run.deadline_us = Some((clock.now().monotonic + *limit).0);
        }
        *self.shared.lock() = run;
        let was_without_states = self.is_without_states.swap(read.is_none(), Ordering::Relaxed);
        let result = match read {
            // A call without `read` gets `null_reader`, unless that is still installed from the previous call.
            None if was_without_states => body(&self.lua),
            None => self.reader.raw_set(1, &self.null_reader).and_then(|()| body(&self.lua)),
            Some(read) => self.lua.scope(|scope| {
                let shared = self.shared.clone();
                let reader = scope.create_function_mut(move |_, key: mlua::LuaString| match read(&key.to_str()?) {
                    Ok(value) => {
                        shared.lock().last_read = value;
                        Ok(true)
                    }
                    Err(interrupt) => {
                        shared.lock().stop = Some(Stop::Interrupt(interrupt));
                        Ok(false)
                    }
                })?;
                self.reader.raw_set(1, reader)?;
                body(&self.lua)
            }),
        };
        let mut run = std::mem::replace(&mut *self.shared.lock(), Run::idle());
        let result = match (run.stop.take(), result) {
            (Some(Stop::Interrupt(interrupt)), _) => Err(CallError::Interrupt(interrupt)),
            (Some(Stop::Limit(sentence) | Stop::Later(sentence)), _) => Err(CallError::Failed(sentence)),
            (None, Ok(returned)) => Ok(returned),
            (None, Err(error)) => Err(CallError::Failed(message_with_line(&error))),
        };
        if matches!(&result, Err(CallError::Failed(sentence)) if sentence.ends_with(OUT_OF_MEMORY)) {
            self.collect_above.store(0, Ordering::Relaxed);
        }
        CallOutcome { result, run }
    }

    /// Lua's own collector knows nothing of the limit. It runs when a table or a string finds no room, but not when the buffer
    /// does in which a string is built. So garbage near the limit would fail every call that builds one.
    fn collect_garbage_if_due(&self) {
        if self.lua.used_memory() > self.collect_above.load(Ordering::Relaxed) {
            // Only a finalizer can fail, and scripts have none.
            drop(self.lua.gc_collect());
            let used = self.lua.used_memory();
            let free = self.limits.memory_bytes.saturating_sub(used);
            self.collect_above.store(used + free / GARBAGE_SHARE, Ordering::Relaxed);
        }
    }

    /// Calls a function of the script.
    pub(super) fn invoke(
        &self,
        run: Run,
        read: &mut Reader<'_>,
        function: &Function,
        arguments: impl FnOnce(&Lua) -> mlua::Result<MultiValue>,
    ) -> CallOutcome<MultiValue> {
        self.invoke_with(run, Some(read), function, arguments, |_| {})
    }

    /// Calls a function of the script. `on_error` sees an error while it still has its stack.
    pub(super) fn invoke_with(
        &self,
        run: Run,
        read: Option<&mut Reader<'_>>,
        function: &Function,
        arguments: impl FnOnce(&Lua) -> mlua::Result<MultiValue>,
        on_error: impl FnOnce(&Error),
    ) -> CallOutcome<MultiValue> {
        self.call_with(run, read, |lua| {
            function.call(arguments(lua)?).inspect_err(on_error).map_err(|error| {
                let sentence = message_with_line(&error);
                if split_location(&sentence, ": ").is_some() {
                    return Error::RuntimeError(sentence);
                }
                // Without memory there is no stack to find the line on, so the called function is named.
                let info = function.info();
                let file = info.short_src.as_deref().unwrap_or("the script");
                Error::RuntimeError(format!("{file}:{}: {sentence}", info.line_defined.unwrap_or_default()))
            })
        })
    }

    /// The script's innermost line on the stack of an error that is in no *helper*: a function that is called by its own name.
    pub(super) fn line_outside_helpers(&self, error: &Error) -> Option<String> {
        // A frame ends like `upvalue 'same'`, or like `function <rules.lua:12>` if its caller had no name for it.
        let is_helper =
            |function: &str| function.split('\'').nth(1).is_some_and(|name| self.script.defines_function(name));
        script_frames(error).into_iter().find(|(_, function)| !is_helper(function)).map(|(line, _)| line.to_owned())
    }

    pub(super) fn lua(&self) -> &Lua {
        &self.lua
    }
}

/// Installs a hook that counts instructions, in every coroutine too, and ends a call that takes too long.
fn enforce_limits(lua: &Lua, shared: &SharedRun, limits: &LuaLimits) -> mlua::Result<()> {
    let (shared, limits) = (shared.clone(), limits.clone());
    let triggers = HookTriggers::new().every_nth_instruction(INSTRUCTIONS_STEP);
    lua.set_global_hook(triggers, move |_, debug| {
        let mut run = shared.lock();
        run.instructions += u64::from(INSTRUCTIONS_STEP);
        let excess = if run.instructions > limits.instructions {
            Some(format!("more than {} instructions", limits.instructions))
        } else {
            match (&limits.time, run.deadline_us) {
                (Some((clock, most)), Some(until)) if clock.now().monotonic.0 > until => {
                    Some(format!("more than {} ms", most.as_millis()))
                }
                _ => None,
            }
        };
        let Some(excess) = excess else { return Ok(VmState::Continue) };
        let (source, line) = (debug.source(), debug.current_line().unwrap_or_default());
        let file = source.short_src.as_deref().unwrap_or("the script");
        let sentence =
            format!("{file}:{line}: one call takes {excess}; is there an endless loop? If not, do less in one handler");
        run.stop.get_or_insert(Stop::Limit(sentence.clone()));
        Err(Error::RuntimeError(sentence))
    })
}

/// Formats a Lua error as a message that begins with file and line, without the interpreter's own stack.
pub(super) fn message_of(error: &Error) -> String {
    let text = match error {
        Error::CallbackError { cause, .. } | Error::WithContext { cause, .. } => return message_of(cause),
        Error::RuntimeError(text) => text.clone(),
        Error::SyntaxError { message, .. } => message.clone(),
        Error::MemoryError(_) => OUT_OF_MEMORY.to_owned(),
        other => other.to_string(),
    };
    let text = text.strip_prefix("runtime error: ").unwrap_or(&text);
    let text = text.split("\nstack traceback:").next().unwrap_or(text).trim_end();
    if is_address(text) {
        return "the error is a table or function, which the log cannot show; give error() a text".to_owned();
    }
    text.to_owned()
}

/// Whether the text is how Lua prints a value that has no text: as its address, which differs from run to run.
fn is_address(text: &str) -> bool {
    text.split_once(": ").is_some_and(|(kind, address)| {
        matches!(kind, "table" | "list" | "function" | "thread" | "userdata")
            && address.len() >= 8
            && address.trim_start_matches("0x").bytes().all(|byte| byte.is_ascii_hexdigit())
    })
}

/// Formats an error that ended a call. An error that the host or the prelude raised has no line, or a line of the prelude.
/// It gets the script's line that called them instead.
fn message_with_line(error: &Error) -> String {
    let sentence = message_of(error);
    let text = match split_location(&sentence, ": ") {
        Some((place, text)) if is_prelude(place) => text,
        Some(_) => return sentence,
        None => sentence.as_str(),
    };
    script_frames(error).first().map_or_else(|| text.to_owned(), |(line, _)| format!("{line}: {text}"))
}

/// Returns the script's frames on the stack that comes with the error, the innermost first: each line, and its function.
fn script_frames(error: &Error) -> Vec<(&str, &str)> {
    let text = match error {
        Error::CallbackError { traceback, cause } => match script_frames(cause) {
            frames if frames.is_empty() => traceback,
            frames => return frames,
        },
        Error::WithContext { cause, .. } => return script_frames(cause),
        Error::RuntimeError(text) => text,
        _ => return Vec::new(),
    };
    let stack = text.lines().skip_while(|line| *line != "stack traceback:");
    stack
        .filter_map(|frame| split_location(frame.trim_start(), ": in "))
        .filter(|(line, _)| !is_prelude(line))
        .collect()
}

/// Whether the script has raised this error on purpose, by `error` or `assert`.
pub(super) fn is_raised(error: &Error) -> bool {
    let Error::RuntimeError(text) = error else { return false };
    let stack = text.rsplit_once("stack traceback:\n").map_or("", |(_, stack)| stack);
    // The handler that has made the stack is on it, without a name.
    let mut frames = stack.lines().map(str::trim_start).skip_while(|frame| *frame == "[C]: in ?");
    let is_raising =
        |frame: &str| frame.starts_with("[C]") && (frame.ends_with("'error'") || frame.ends_with("'assert'"));
    // The next frame is the one that has called it. If that is the prelude, the error is the host's.
    frames.next().is_some_and(is_raising) && !frames.next().is_some_and(is_prelude)
}

/// Splits a text at `end` into a leading location such as `shop.lua:12`, and the rest.
pub(super) fn split_location<'a>(text: &'a str, end: &str) -> Option<(&'a str, &'a str)> {
    let (location, rest) = text.split_once(end)?;
    let (_, line) = location.rsplit_once(':')?;
    (!line.is_empty() && line.bytes().all(|byte| byte.is_ascii_digit())).then_some((location, rest))
}

/// Strips a leading location in the prelude from a text. `None` if the text begins with something else.
pub(super) fn after_prelude(text: &str) -> Option<&str> {
    split_location(text, ": ").filter(|(place, _)| is_prelude(place)).map(|(_, said)| said)
}

fn is_prelude(location: &str) -> bool {
    location.starts_with("prelude:")
}

/// Runs `prelude.lua`, the host's own Lua code.
pub(super) fn run_prelude(lua: &Lua, host: Table) -> mlua::Result<()> {
    static PRELUDE: BytecodeCache = BytecodeCache::new();
    PRELUDE.load(lua, "=prelude", &[include_str!("prelude.lua")])?.call::<()>(host)
}
