//! The viewer: reads a store or a recorded run, and shows what caused what.
//!
//! For those who work on `dacapo view` and `dacapo events`. It is not a library for other programs: to read a log, ask
//! a running bus by `dacapo_service::Client`.
//!
//! It reads files and needs no running bus, so it also works after a crash. It does not depend on the simulator: a
//! recorded run is a directory with a store, a trace file and a manifest. It never writes to a store.
//!
//! | module | content |
//! |---|---|
//! | [`log`] | reading a store, in bounded pieces |
//! | [`outcomes`] | how services processed events |
//! | [`filter`] | the filter language: parsing, printing, matching |
//! | [`graph`], [`tree`] | the causation graph and its problems; the same as rows, and as text |
//! | [`forms`], [`code`] | the sets of fields of a type; what is asked of the code of services |
//! | [`workflows`], `progress`, `flow` | workflows by their variants; what they wait for; their types as a graph |
//! | [`layout`] | the positions of nodes in a drawing |
//! | [`survey`] | totals and durations over the newest events |
//! | [`money`], `forgery` | tracing money; payments without a request |
//! | [`symbols`] | how services are shown |
//! | [`draw`] | SVG drawings |
//! | [`run`](mod@run) | writing recorded runs, and opening their stores |
//! | [`page`] | HTML pages |
//! | [`export`] | runs and events as single files |
//! | [`ask`], [`site`], [`server`] | requests, routes, HTTP server |

#![doc(hidden)]

pub mod ask;
pub mod code;
mod correlations;
pub mod draw;
pub mod export;
pub mod filter;
mod flow;
mod forgery;
pub mod forms;
pub mod graph;
pub mod layout;
pub mod log;
pub mod money;
pub mod outcomes;
pub mod page;
mod progress;
pub mod run;
pub mod server;
pub mod site;
pub mod survey;
pub mod symbols;
pub mod tree;
pub mod workflows;
