//! Runs: what engines share, and what judges one run.
//!
//! | module | content |
//! |---|---|
//! | `run` | the trait for executing plans; one run and its outcome |
//! | `engine` | which engines there are, and what they have in common |
//! | `engines` | which engine a campaign uses for a seed |
//! | `outside` | simulated external services |
//! | `liveness` | when a run without further faults must be complete |
//! | `recorder` | numbering records, fingerprint, properties |
//! | `judging` | the built-in properties, and which of them fail a campaign |
//! | `invariants` | how declared workflows and invariants are judged |
//! | `mistake` | mistakes in a workload that only a run shows |
//! | `marks` | coverage marks |
//! | `shapes` | whether a campaign still sees something new |
//! | `snapshot_use` | which runs of programs began from a snapshot |
//! | `logs` | what handlers log in a run |
//! | `host_logs` | what programs print in a run |

pub mod engine;
pub mod engines;
pub mod host_logs;
pub mod invariants;
pub mod judging;
pub mod liveness;
pub mod logs;
pub mod marks;
pub(crate) mod mistake;
pub mod outside;
pub mod recorder;
pub mod run;
pub mod shapes;
pub mod snapshot_use;
