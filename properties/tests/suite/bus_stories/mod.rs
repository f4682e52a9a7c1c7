//! The bus's stories, each named as the fact that it shows: the rules one by one, and every limit reached.
//!
//! The bus runs over the reference model's log; what it asks is answered at once, unless a story holds the answers
//! back. The suite beside this one (`bus_against_model`) draws its stories by chance.

mod again;
mod call_history;
mod calls;
mod commit_wait;
mod early;
mod edges;
mod fairness;
mod lanes;
mod limits;
mod memory;
mod paired_calls;
mod pauses;
mod probes;
mod publishing;
mod readable;
mod rebuilds;
mod releases;
mod replays;
mod reservations;
mod suspects;
mod timers;
mod why;
mod world;
