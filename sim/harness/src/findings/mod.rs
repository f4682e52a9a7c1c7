//! Findings: what is found out about one failure, and its report.
//!
//! | module | content |
//! |---|---|
//! | `finding` | what makes two violations one finding |
//! | `acceptance` | findings that do not fail a campaign |
//! | `report` | a failure in words, for tests and the command line |
//! | `verify` | running a plan twice and comparing |
//! | `neighbours` | the same plan with other timings |

pub mod acceptance;
pub mod finding;
pub mod neighbours;
pub mod report;
pub mod verify;
