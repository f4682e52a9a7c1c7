//! Counts the requests that waited for an event: those that were sent after it, and those whose event never came.

use std::collections::BTreeMap;

use dacapo_core::{EventType, readable::readable, trace::What};
use dacapo_picture::words::{count, grouped};
use serde::{Deserialize, Serialize};

use crate::{
    findings::report::{Layout, Printer},
    plans::plan::Plan,
};

/// The sums over one run or many, by the awaited type.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Waits(BTreeMap<EventType, Outcomes>);

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Outcomes {
    sent: u64,
    not_sent: u64,
}

impl Waits {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn add(&mut self, other: &Self) {
        for (event_type, more) in &other.0 {
            let sum = self.0.entry(event_type.clone()).or_default();
            sum.sent += more.sent;
            sum.not_sent += more.not_sent;
        }
    }

    /// Counts one record of a run. `awaited` holds the type of event that each operation waits for.
    pub(super) fn observe(&mut self, awaited: &BTreeMap<u64, EventType>, what: &What) {
        let (operation, is_sent) = match what {
            What::OperationSent { operation, attempt: 1, .. } => (operation, true),
            // An operation that is skipped because of itself has waited for an event that never came.
            What::OperationSkipped { operation, because } if operation == because => (operation, false),
            _ => return,
        };
        if let Some(event_type) = awaited.get(operation) {
            let sum = self.0.entry(event_type.clone()).or_default();
            sum.sent += u64::from(is_sent);
            sum.not_sent += u64::from(!is_sent);
        }
    }

    pub(super) fn print(&self, out: &dyn Printer) {
        for (index, (event_type, Outcomes { sent, not_sent })) in self.0.iter().enumerate() {
            let (sent, not_sent) = (count(*sent, "request", "requests"), grouped(*not_sent));
            let line = format!("{event_type}: {sent} sent after it, {not_sent} not sent since it never came");
            out.print(Layout::Status(if index == 0 { "waits" } else { "" }), &readable(&line));
        }
    }

    /// Returns a sentence for each type of event that never came for any request that waited for it.
    pub(super) fn never_sent_warnings(&self) -> impl Iterator<Item = String> {
        self.0.iter().filter(|(_, outcomes)| outcomes.sent == 0).map(|(event_type, _)| {
            format!(
                "no request that waits for {event_type} was ever sent; check type, key and data of its `after_event`"
            )
        })
    }
}

/// The type that each operation of a plan awaits.
pub(super) fn awaited_types(plan: &Plan) -> BTreeMap<u64, EventType> {
    plan.operations.iter().filter_map(|it| Some((it.id, it.details.after_event.as_ref()?.event_type.clone()))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_type_is_named_until_some_run_sends_a_request_after_it() {
        let (mut waits, paid) = (Waits::default(), EventType::of("Paid"));
        let awaited = [(2, paid.clone())].into();
        waits.observe(&awaited, &What::OperationSkipped { operation: 2, because: 1 });
        assert!(waits.is_empty(), "it has never waited");
        waits.observe(&awaited, &What::OperationSkipped { operation: 2, because: 2 });
        assert!(waits.never_sent_warnings().any(|sentence| sentence.contains("waits for Paid")));
        waits.add(&Waits([(paid, Outcomes { sent: 1, not_sent: 0 })].into()));
        assert_eq!(waits.never_sent_warnings().count(), 0);
    }
}
