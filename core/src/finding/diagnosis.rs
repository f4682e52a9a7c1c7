//! Presents a violation as a bug report: a title, expected and actual values, and the source lines to look at.
//!
//! * The **title** names the mistake if the steps show a pattern. Otherwise it names the harm and its occasion (`title`).
//! * A **suspect** is a step with a [`Role`] whose source is known. If that is in a helper, its place is the helper's caller.
//! * Two findings **have the same lines** if all their deciding steps, or all their suspects, are at the same places. If a step with
//!   a role has no source, they must also name the same mistake, since one `commit()` may serve every route.
//!
//! All of this is only shown. Ids, acceptances and verdicts do not depend on it.

use std::{collections::BTreeSet, fmt};

use serde::{Deserialize, Serialize};

use super::{Finding, Line, LineKind, Severity, Source, title};
use crate::{
    readable::readable,
    trace::{InProgram, Record, What},
};

/// At most this many suspects are listed, since a reader would not try more.
const SUSPECTS_MAX: usize = 3;

/// What a reader needs to fix a violation.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Diagnosis {
    /// What went wrong and where. None if only the message of the property says that.
    pub title: Option<String>,
    pub comparisons: Vec<Comparison>,
    /// The likeliest first, and at most three.
    pub suspects: Vec<Suspect>,
    /// The sources of all deciding steps, each once.
    pub sources: Vec<Source>,
    /// The sentences that name the pattern and its remedy.
    pub pattern: Option<String>,
    /// The name of the mistake, which begins the title.
    mistake: Option<String>,
    /// Whether evidence is missing: a step with a role has no source, or it is unknown which read a write acts on.
    is_partial: bool,
}

/// A value of a trial beside that of a calm run.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Comparison {
    /// Such as `total of GET /cart`.
    pub subject: String,
    pub expected: String,
    pub actual: String,
    /// Which calm run has the expected value, such as `if they are sent in turn`.
    pub condition: String,
}

/// A line that may have to change.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Suspect {
    pub role: Role,
    pub source: Source,
}

/// The part that a step plays in a mistake. The roles at which the usual remedy applies come first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Role {
    RepeatedCall,
    FailedCall,
    EarlyJob,
    FirstLock,
    SecondLock,
    Conflict,
    Claim,
    StaleRead,
    StaleWrite,
    Done,
    Undone,
    BeforeError,
    WrongWrite,
    Failure,
    SideEffect,
    Fold,
    Emit,
    DecidingRead,
    Handler,
    StepBefore,
    IdleHandler,
    Registration,
}

impl Diagnosis {
    /// The diagnosis of a finding, from the finding's own story.
    pub fn of(finding: &Finding) -> Self {
        Self::of_story(&finding.story, Some(finding))
    }

    /// The diagnosis of the violation of a run with these records.
    pub fn of_run(records: &[Record], story: &[Line]) -> Self {
        let finding = records.iter().rev().find_map(|record| match &record.what {
            What::Program(InProgram::Found(finding)) if finding.severity == Severity::Violation => Some(&**finding),
            _ => None,
        });
        Self::of_story(story, finding)
    }

    /// The diagnosis of a story. There is a `finding` only if the violation came from a comparison with calm runs.
    pub fn of_story(story: &[Line], finding: Option<&Finding>) -> Self {
        let mut diagnosis = Self::default();
        for line in story {
            diagnosis.add_line(line);
        }
        let mut likeliest_first: Vec<&Line> = story.iter().collect();
        likeliest_first.sort_by_key(|line| (line.rank, line.role));
        for line in likeliest_first {
            if let (Some(role), Some(source)) = (line.role, line.source.as_deref()) {
                diagnosis.suspect(Suspect { role, source: outermost(source).clone() });
            }
        }
        // A stale write that is the only suspect lacks the read that it acts on.
        diagnosis.is_partial |= matches!(diagnosis.suspects[..], [Suspect { role: Role::StaleWrite, .. }]);
        let title = match (&diagnosis.mistake, finding) {
            (Some(mistake), Some(finding)) => Some(format!("{mistake} in {}", finding.route)),
            (None, Some(finding)) => Some(title::for_finding(finding)),
            (mistake, None) => mistake.clone(),
        };
        diagnosis.title = title.map(|title| readable(&title).into_owned());
        diagnosis
    }

    /// The single source line that best represents the diagnosis.
    pub fn place(&self) -> Option<&Source> {
        self.suspects.first().map(|suspect| &suspect.source).or_else(|| self.sources.last().map(outermost))
    }

    /// Whether both point to the same source lines, and so are shown as one.
    pub fn has_lines_of(&self, other: &Self) -> bool {
        let has_same_mistake = self.mistake.is_some() && self.mistake == other.mistake;
        let is_certain = has_same_mistake || !(self.is_partial || other.is_partial);
        let has_same_suspects = !self.suspects.is_empty() && self.suspects == other.suspects;
        let has_same_sources = || !self.sources.is_empty() && self.source_lines() == other.source_lines();
        is_certain && (has_same_suspects || has_same_sources())
    }

    /// Adds a less likely suspect, if it is new and there is room.
    #[doc(hidden)]
    pub fn suspect(&mut self, suspect: Suspect) {
        if self.suspects.len() < SUSPECTS_MAX && !self.suspects.contains(&suspect) {
            self.suspects.push(suspect);
        }
    }

    fn source_lines(&self) -> BTreeSet<(&str, u32)> {
        self.sources.iter().map(outermost).map(|source| (source.path.as_str(), source.line)).collect()
    }

    fn add_line(&mut self, line: &Line) {
        self.comparisons.extend(line.comparison.as_deref().cloned());
        if line.kind == LineKind::Pattern {
            (self.pattern, self.mistake) = (Some(line.text.clone()), line.mistake.clone());
        } else if line.mistake.is_some() {
            self.mistake.clone_from(&line.mistake);
        }
        let Some(source) = line.source.as_deref() else {
            self.is_partial |= line.role.is_some();
            return;
        };
        if line.is_deciding && !self.sources.contains(source) {
            self.sources.push(source.clone());
        }
    }
}

impl Comparison {
    /// Passes its values through a function, such as one that hides secrets.
    pub fn rewrite(&mut self, rewritten: &dyn Fn(&str) -> String) {
        for text in [&mut self.subject, &mut self.expected, &mut self.actual] {
            *text = rewritten(text);
        }
    }
}

impl Role {
    /// What the step does, as the rest of a sentence whose subject is its source line.
    pub const fn words(self) -> &'static str {
        match self {
            Self::RepeatedCall => "makes the call that is repeated",
            Self::FailedCall => "makes the call that fails or gets no response",
            Self::EarlyJob => "queues the job before the commit",
            Self::FirstLock => "locks what the other transaction needs",
            Self::SecondLock => "waits for the other transaction",
            Self::Conflict => "writes the value that must be unique",
            Self::Claim => "marks the job as taken, and nothing resets that",
            Self::StaleRead => "reads what somebody else then changes",
            Self::StaleWrite => "acts on the stale read",
            Self::Done => "is done before the interruption",
            Self::Undone => "is left undone",
            Self::BeforeError => "runs before the request fails",
            Self::WrongWrite => "changes what ends up wrong",
            Self::Failure => "fails",
            Self::SideEffect => "has its effect in every attempt",
            Self::Fold => "folds the event into the state",
            Self::Emit => "emits the event",
            Self::DecidingRead => "reads the state that decides",
            Self::Handler => "begins the handler",
            Self::StepBefore => "emits the step before",
            Self::IdleHandler => "runs, and emits nothing",
            Self::Registration => "lets the service start after the event",
        }
    }
}

/// `shop/views.py:47 in wallet, which acts on the stale read`
impl fmt::Display for Suspect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}, which {}", self.source, self.role.words())
    }
}

/// The line itself, or the one that has called its helper.
pub fn outermost(source: &Source) -> &Source {
    source.caller.as_deref().map_or(source, outermost)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A stale read and a write at these lines, both through one helper. Line 0 is unknown.
    fn race(mistake: &str, lines: [u32; 2]) -> Diagnosis {
        let mut story = vec![Line { mistake: Some(mistake.to_owned()), ..LineKind::Pattern.line("") }];
        for (role, line) in [Role::StaleRead, Role::StaleWrite].into_iter().zip(lines) {
            let caller = Some(Box::new(Source::new("app.py", line, "like", "")));
            let source = (line > 0).then(|| Box::new(Source { caller, ..Source::new("db.py", 3, "sql", "") }));
            story.push(Line { role: Some(role), is_deciding: true, source, ..LineKind::Step.line("") });
        }
        Diagnosis::of_story(&story, None)
    }

    #[test]
    fn the_callers_of_a_helper_tell_findings_apart() {
        assert_eq!(race("a", [7, 9]).place().unwrap().to_string(), "app.py:7 in like");
        assert!(race("a", [7, 9]).has_lines_of(&race("b", [7, 9])));
        assert!(!race("a", [7, 9]).has_lines_of(&race("a", [7, 19])));
    }

    #[test]
    fn the_three_lines_of_the_lowest_ranks_are_suspected() {
        let line = |(rank, role): (u8, Role)| Line {
            role: Some(role),
            rank: Some(rank),
            source: Some(Box::new(Source::new("shop.lua", rank.into(), "", ""))),
            ..LineKind::Detail.line("")
        };
        let story = [(4, Role::Fold), (2, Role::Emit), (1, Role::IdleHandler), (3, Role::StepBefore)].map(line);
        let lines: Vec<u32> = Diagnosis::of_story(&story, None).suspects.iter().map(|it| it.source.line).collect();
        assert_eq!(lines, [1, 2, 3]);
    }

    #[test]
    fn unknown_lines_are_not_the_same_lines() {
        assert!(!race("a", [0, 0]).has_lines_of(&race("a", [0, 0])));
        assert!(!race("a", [0, 9]).has_lines_of(&race("b", [0, 9])));
        assert!(race("a", [0, 9]).has_lines_of(&race("a", [0, 9])));
    }
}
