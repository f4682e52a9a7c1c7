//! `ends_as_in_baseline`: workflows under faults are compared with *baselines*, which are runs without faults.
//!
//! **This comparison is frozen: add no rule, keyword or exemption.** It guesses from names, misses most bugs, and reports
//! correct code. It stays for its existing users, and removing a guess would fail their tests.
//!
//! 1. A campaign runs the requests of its first seeds without faults. A workflow that matches one of these runs is correct.
//! 2. If a run has any other workflow, the run gets baselines of its own requests. The rules compare each such workflow with
//!    its counterpart there. So an outcome that the first baselines happen to lack is not reported as a bug.
//! 3. Some seeds always get their own baselines, for what no single workflow shows: shared keys, and the final reads.
//!
//! No seed learns from another, so the result does not depend on the workers. The plan of a finding has a
//! [`Sought`](super::Sought), which makes its run an ordinary violation. Replays, shrinking and saved bugs work unchanged.
//!
//! | module | its job |
//! |---|---|
//! | `run`, `traced_call`, `requests` | what is kept of a run and of a call; which request wrote an event |
//! | `values` | what is compared of data |
//! | `usual` | what baselines have shown |
//! | `baselines` | the plans of baselines |
//! | `comparison` | which baselines and rules a run gets |
//! | `pair`, `rules` | a workflow and its counterpart in a baseline; which differences are findings |
//! | `sought` | the run of a finding's plan |
//! | `campaign`, `warnings` | the comparison of a seed's run, and the warnings at the end |

mod baselines;
mod campaign;
mod comparison;
mod pair;
mod requests;
mod rules;
mod run;
mod sought;
mod traced_call;
mod usual;
mod values;
mod warnings;

pub(crate) use self::campaign::WorkflowJudge;
pub use self::{campaign::CommonBaselines, sought::run_seeking};

/// The name of the property.
pub const PROPERTY: &str = crate::judging::properties::ENDS_AS_IN_BASELINE.0;
