//! The story of a violation as data, from which the terminal and the pages tell it.

use serde::{Deserialize, Serialize};

/// What led to a violation. All its texts are without secrets.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Story {
    /// What was done, in whole sentences.
    pub done: Vec<String>,
    /// What is wrong afterwards, in whole sentences.
    pub wrong: Vec<String>,
    /// Who acts: `POST /orders/1/pay`, or `worker-0` for work without a request.
    pub sides: Vec<String>,
    /// Whether the first two sides race.
    pub is_race: bool,
    /// In the order of the run.
    pub steps: Vec<StoryStep>,
    /// The known mistake that the steps show.
    pub pattern: Option<Pattern>,
}

/// A statement, command, call or fault in a story.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct StoryStep {
    /// Its position among the sides; none for a fault, or a remark.
    pub side: Option<usize>,
    /// The id of its action.
    pub action: Option<u64>,
    /// Where it happens.
    pub host: String,
    /// With its reply, such as `GET likes → 7`.
    pub text: String,
    /// Whether the wrong value comes of it.
    pub is_deciding: bool,
}

/// A common mistake.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Pattern {
    /// Such as `lost update`.
    pub name: String,
    /// The usual remedy, in one sentence.
    pub remedy: String,
}
