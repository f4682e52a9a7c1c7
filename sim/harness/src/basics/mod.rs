//! Basics, which know nothing of plans.
//!
//! | module | content |
//! |---|---|
//! | `cast` | the names of hosts |
//! | `draw` | random numbers |
//! | `seed` | parsing seeds |
//! | `deadline` | how long a search may take |
//! | `hangs` | detecting and reporting a run that makes no progress |
//! | `intern` | names that live as long as the process |
//! | `mentions` | whether a text is about a key |
//! | `text` | lists that fit a line |

pub mod cast;
pub mod deadline;
pub mod draw;
pub mod hangs;
pub mod intern;
pub(crate) mod mentions;
pub mod seed;
pub mod text;
