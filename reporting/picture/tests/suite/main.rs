//! Pictures of recorded runs.

mod programs;
