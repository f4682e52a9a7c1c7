//! One way in which a trial differs from a baseline.

use dacapo_core::ServiceName;
use dacapo_harness::plans::plan::{FieldPath, PathStep, Trial};
use dacapo_picture::detail::meaning::{Differing, Store};
use serde_json::Value;

use crate::script::{Part, ScriptRun};

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Difference {
    /// The part of the run in which it shows. For a call, that is always [`Part::After`].
    pub(in crate::trials) part: Part,
    pub(in crate::trials) origin: Origin,
    pub(in crate::trials) path: FieldPath,
    pub(in crate::trials) change: Change,
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Origin {
    /// `line` is the method and path of its request.
    Response {
        operation: u64,
        is_read: bool,
        line: String,
    },
    /// `keys` names the row in the trial, and its counterpart in the baseline.
    Table {
        name: String,
        store: String,
        keys: [Option<Vec<Value>>; 2],
    },
    Call {
        provider: ServiceName,
        excess: CallExcess,
        route: String,
    },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CallExcess {
    Extra,
    /// One more of a call that was in doubt, and has no idempotency key.
    RepeatInDoubt,
    Missing,
    /// The call that was in doubt has never arrived.
    MissingInDoubt,
    Changed,
}

/// What differs. `here` and the first of two counts are the trial's. `is_empty` says that the trial has no value, or an empty one.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Change {
    Status {
        here: Status,
        baseline: Status,
    },
    Value {
        here: String,
        baseline: String,
        is_empty: bool,
    },
    Secret {
        is_empty: bool,
    },
    /// A list has another length. The example is an item that only the longer one has.
    Items {
        counts: [usize; 2],
        example: String,
    },
    /// The number of distinct identifiers in a field differs.
    Identifiers {
        counts: [usize; 2],
    },
    Line {
        here: String,
        baseline: String,
    },
    Lines {
        line: String,
        counts: [usize; 2],
    },
    /// The number of rows that share a value of the column at the path differs.
    Duplicates {
        counts: [usize; 2],
    },
    /// The number of rows or calls that equal `like` differs.
    Copies {
        like: String,
        counts: [usize; 2],
    },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Status {
    /// 0 if no response came.
    pub(super) code: u16,
    /// The code is good, but the body refuses a change.
    pub(super) shows_error: bool,
}

impl Difference {
    /// The value that the story of this run traces back.
    pub(in crate::trials) fn differing(&self, run: &ScriptRun) -> Differing {
        let mut differing = Differing::default();
        let mut fields =
            self.path.iter().filter_map(|it| if let PathStep::Field(name) = it { Some(name) } else { None });
        // In a row, the first field of the path is the column. Elsewhere the innermost field is named.
        let field = if matches!(self.origin, Origin::Table { .. }) { fields.next() } else { fields.next_back() };
        differing.field = field.cloned().unwrap_or_default();
        match &self.origin {
            // `request` names only a later request, and never a tried one.
            Origin::Response { .. } if matches!(self.part, Part::Tried(_)) => {}
            Origin::Response { operation, .. } => {
                differing.request = run.steps.get(operation).and_then(|steps| steps.first().copied());
            }
            Origin::Table { name, .. } => differing.object = Some((Store::Table, name.clone())),
            Origin::Call { provider, .. } => differing.object = Some((Store::Provider, provider.to_string())),
        }
        match &self.change {
            Change::Value { here, .. } => here.trim_matches('"').clone_into(&mut differing.value),
            Change::Duplicates { counts } | Change::Copies { counts, .. } => {
                differing.is_surplus = counts[0] > counts[1];
            }
            _ => {}
        }
        differing
    }

    /// The event type, if the difference is in the log of the bus.
    pub(in crate::trials) fn event_type(&self) -> Option<&str> {
        if let Origin::Table { name, .. } = &self.origin { Trial::event_type_in(name) } else { None }
    }

    /// The table, if the difference is a duplicate row in the trial.
    pub(in crate::trials) fn table_with_duplicate(&self) -> Option<&str> {
        match (&self.origin, &self.change) {
            (Origin::Table { name, .. }, Change::Duplicates { .. }) => Some(name),
            _ => None,
        }
    }

    /// Whether only a number or a flag differs.
    pub(in crate::trials) fn is_numeric(&self) -> bool {
        let (Change::Value { here, baseline, .. } | Change::Line { here, baseline }) = &self.change else {
            return false;
        };
        let [here, baseline] = [here, baseline]
            .map(|text| text.replace(|sign: char| sign.is_numeric() || sign == '.', "").replace("true", "false"));
        here == baseline
    }

    /// Whether the trial lacks a value, an item, a row or a call that the baseline has.
    pub(in crate::trials) const fn is_loss(&self) -> bool {
        match &self.change {
            Change::Value { is_empty, .. } | Change::Secret { is_empty } => *is_empty,
            Change::Items { counts, .. } | Change::Lines { counts, .. } | Change::Copies { counts, .. } => {
                counts[0] < counts[1]
            }
            Change::Status { here, .. } => here.code == 404,
            Change::Identifiers { .. } | Change::Line { .. } | Change::Duplicates { .. } => false,
        }
    }
}
