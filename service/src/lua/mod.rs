//! Services in Lua. A script is run by the same state machine as every other service.
//!
//! docs/reference/lua.md is the manual for authors of scripts. The implementation:
//!
//! | file | content |
//! |---|---|
//! | `script`, `limits` | a script with its modules; the limits of a call |
//! | `vm`, `prelude.lua`, `api`, `date`, `decimal`, `http` | the sandbox, and the tables that a script can use |
//! | `registered`, `run`, `value`, `stack` | the functions that a script registers; one call; conversion between Lua and JSON |
//! | `state`, `gathered`, `tables`, `store` | the state of a key; state over several keys; their data in memory; saving state |
//! | `former`, `late` | values before recent writes; listeners that run after those writes |
//! | `calls`, `visible_state` | the arguments of calls; the state that a call sees |
//! | `reads`, `guards` | what a call gets for a name; the keys that guard those names |
//! | `service`, `machine` | the script as a [`Service`](crate::Service); timers |
//! | `awaited` | the event that a request of a workload waits for |
//! | `forms` | old forms of events |
//! | `numbers`, `long_numbers`, `state_numbers` | counting, so that each number is given once; digits that Lua cannot hold, in a call and in a state |
//! | `old` | scripts of the old platform, whose listeners and routes write the state |
//! | `checks`, `sent_from` | checks of a script's determinism; the line that sent an event |
//! | `declared` | workflows and invariants declared by a table; the absent fields that invariants read |
//! | `watch`, `workload`, `judging` | invariants of a script's state; the requests of customers in a simulation; calls of invariants |
//!
//! **The state of a key.** The redis key with the name of the handled event's key holds the state of that key: the rebuild
//! handlers compute it from the events of that key. Any instance can rebuild it from the log, so it does not matter
//! which one owns the lane. An explicit send expects its version, so that a decision on outdated state cannot be
//! committed.
//!
//! **Writing state.** Only the rebuild handlers change state, for live events too. A listener sees its own writes, which are
//! then replaced by the result of the rebuild handler; if the two differ, the script has an error, which is reported.
//! So a crash cannot leave the state ahead of the log or behind it, and a redelivery cannot apply an event twice.
//!
//! Deliberately absent: IO inside a call, a clock, random numbers without a seed, bytecode from outside, C modules.

#[cfg(test)]
mod ageing_tests;
mod api;
mod awaited;
mod bytecode;
mod caller;
mod calls;
mod checks;
mod date;
mod decimal;
mod declared;
mod former;
mod forms;
mod gathered;
mod guards;
mod http;
mod judging;
mod late;
mod limits;
mod long_numbers;
mod machine;
mod memo;
mod numbers;
mod old;
mod reads;
mod refolding;
mod registered;
mod run;
mod script;
mod sent_from;
mod service;
mod stack;
mod state;
mod state_numbers;
mod store;
mod tables;
#[cfg(test)]
mod tests;
mod value;
mod visible_state;
mod vm;
mod watch;
mod workload;

pub use declared::AuditedFunction;
pub use judging::Objection;
pub use limits::LuaLimits;
pub use machine::LuaMachine;
pub use old::Meaning;
pub use registered::DeclaredActions;
pub use script::{Script, ScriptError};
pub use sent_from::SentFrom;
pub use service::{LuaService, LuaSettings};
pub use state::LuaState;
pub use store::{Change, Live, Opened, Snapshot, StateAt, StateStore, StoreError};
pub use vm::calls_of_this_thread;
pub use watch::LuaWatch;
pub use workload::{Asked, LuaWorkload};
