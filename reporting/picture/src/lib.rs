//! Recorded runs as pictures: what happened on which node, as a diagram and as a page.
//!
//! This crate is internal to Dacapo. Its items change in any release.
//!
//! `dacapo view` and the reports of tests use this crate. It needs only the records of a run and no store, so tests
//! can draw what they found without SQLite. `dacapo-reporting` adds the pages that need a log.
//!
//! | module | content |
//! |---|---|
//! | [`run`](mod@run) | recorded runs: manifest, trace; the state of each node, the messages |
//! | [`rails`], [`causes`], [`summary`], [`repeats`] | events as rows below their causes; `failure` has those of a run's violated id |
//! | [`drawing`] | the picture of a run: one of the next two |
//! | [`diagram`] | the bus's own records, as a space-time diagram |
//! | [`by_host`] | the story: hosts, and what they did and said |
//! | [`story`] | what led to a violation, with the steps of a race side by side |
//! | [`bars`] | the operations of clients that lead to a violation |
//! | [`detail`], [`requests`] | the messages and file calls of programs; the graph of each request |
//! | [`file`](mod@file) | the page of a run as a single file |
//! | [`sections`], [`frame`] | the sections of a run's page; the layout that all pages share |
//! | [`demands`] | records in words, with what each write demanded |
//! | [`declared`] | which events move money |
//! | [`segment`] | names in the viewer's paths |
//! | [`words`], [`calendar`] | how numbers and times are shown |

#![doc(hidden)]

pub mod bars;
pub mod by_host;
pub mod calendar;
pub mod causes;
pub mod declared;
pub mod demands;
pub mod detail;
pub mod diagram;
pub mod drawing;
mod failure;
pub mod file;
pub mod frame;
mod lanes;
pub mod rails;
pub mod repeats;
pub mod requests;
pub mod run;
mod said;
pub mod sections;
pub mod segment;
pub mod states;
pub mod story;
pub mod summary;
pub mod words;
