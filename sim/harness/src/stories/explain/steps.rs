//! The steps that lead to a violation.

use std::collections::BTreeSet;

use dacapo_core::{
    NodeName,
    narrate::line,
    trace::{Record, What},
};
use dacapo_properties::Violation;

use super::FAULTS_MAX;

/// The steps that belong to a violation, oldest first, its own last. If the property lists none, they are those that name
/// what its message names, such as `order-17`. If it names nothing, they are all that customers and the log saw.
pub fn steps(violation: &Violation, records: &[Record]) -> Vec<u64> {
    let mut steps = violation.steps.clone();
    if steps.is_empty() {
        let before = |record: &&Record| violation.step == 0 || record.step < violation.step;
        let before: Vec<&Record> = records.iter().take_while(before).collect();
        steps = steps_naming(&names(&violation.message), &before);
        if steps.is_empty() {
            steps = before.iter().filter(|record| is_relevant(&record.what)).map(|record| record.step).collect();
        }
    }
    steps.extend(Some(violation.step).filter(|step| *step > 0));
    steps
}

/// The steps of the records that contain one of these names, and of the faults before the last of them.
fn steps_naming(names: &BTreeSet<&str>, records: &[&Record]) -> Vec<u64> {
    let is_fault = |record: &&&Record| matches!(record.what, What::FaultBegun { .. });
    let with_faults = records.iter().filter(is_fault).count() <= FAULTS_MAX;
    let is_request = |record: &&&Record| matches!(record.what, What::OperationSent { .. });
    let customers: BTreeSet<&NodeName> = records.iter().filter(is_request).map(|record| &record.node).collect();
    // A customer's message only repeats its request.
    let names_it = |record: &&Record| {
        !matches!(record.what, What::Message { .. } if customers.contains(&record.node))
            && words(&line(record).text).any(|word| names.contains(word))
    };
    let Some(last) = records.iter().rposition(names_it) else { return Vec::new() };
    let shown = records[..=last].iter().filter(|record| (with_faults && is_fault(record)) || names_it(record));
    shown.map(|record| record.step).collect()
}

/// The names in a message, which are its words with a digit. Plain numbers may be amounts, so they count only if there
/// is nothing else.
pub(super) fn names(message: &str) -> BTreeSet<&str> {
    let is_number = |word: &&str| word.bytes().all(|byte| byte.is_ascii_digit());
    let with_digits = words(message).filter(|word| word.len() > 2 && word.bytes().any(|byte| byte.is_ascii_digit()));
    let (numbers, names): (BTreeSet<&str>, BTreeSet<&str>) = with_digits.partition(is_number);
    if names.is_empty() { numbers } else { names }
}

pub(super) fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|letter: char| !letter.is_alphanumeric() && !matches!(letter, '-' | '_')).filter(|word| !word.is_empty())
}

fn is_relevant(what: &What) -> bool {
    match what {
        What::OperationSent { .. }
        | What::OperationAnswered { .. }
        | What::FaultBegun { .. }
        | What::FaultEnded { .. }
        | What::Healed { .. } => true,
        What::CommitDurable { commit } => !commit.events.is_empty(),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use dacapo_core::Timestamp;

    use super::*;

    fn shown(message: &str) -> Vec<u64> {
        let said = |text: &str| What::Said { text: text.to_owned() };
        let happened = [
            said("order 17-3 is taken"),
            said("order 17-30 is taken"),
            What::FaultBegun { fault: 1 },
            said("charge 900 for {\"order\":\"17-3\"}"),
            What::FaultBegun { fault: 2 },
            What::Healed { bound_us: 1 },
        ];
        let record = |(step, what)| Record { step, at: Timestamp(step), node: NodeName::of("shop-0"), what };
        let records: Vec<Record> = (1..).zip(happened).map(record).collect();
        let violation =
            Violation { property: "p", sentence: "s", step: 0, message: message.to_owned(), steps: Vec::new() };
        steps(&violation, &records)
    }

    #[test]
    fn a_story_is_about_what_the_message_names() {
        assert_eq!(shown("/charges/17-3 has 2 charges of 500"), [1, 3, 4]);
        assert_eq!(shown("900 were taken"), [3, 4], "numbers, if there are no names");
        assert_eq!(shown("2 are left"), [3, 5, 6], "what customers and the log saw, if there is nothing");
    }
}
