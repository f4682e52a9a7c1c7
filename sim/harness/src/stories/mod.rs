//! Stories: what has led to a violation.
//!
//! | module | content |
//! |---|---|
//! | `explain` | the story in sentences |
//! | `recording` | a recorded run: its plan, faults and violation |

pub mod explain;
pub mod recording;
