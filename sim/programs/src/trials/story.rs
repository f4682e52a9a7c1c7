//! A finding in words: the request, what was done to it, and what then differs from calm runs.

use dacapo_core::trace::InProgram;
use dacapo_harness::{Plan, plan::Trial};
use dacapo_properties::Violation;

use super::{
    compare::{Difference, Origin},
    judge::{FORGETS_AT_RESTART, Finding, LOST_AT_POWER_CUT, Words},
    script::{Heard, Part, Played, Way},
    strikes,
};

/// So many differences are told of each calm run.
const DIFFERENCES_MAX: usize = 2;

pub(crate) struct Story {
    words: Words,
    /// The route or host, if it is only a warning.
    warns_of: Option<String>,
    text: String,
    done: Vec<String>,
    difference: Vec<String>,
    steps: Vec<u64>,
}

pub(super) fn of(plan: &Plan, trial: &Trial, run: &Played, finding: &Finding) -> Story {
    let tried: Vec<&Heard> = [0, 1].into_iter().flat_map(|n| run.of(Part::Tried(n))).collect();
    let whole = |heard: &Heard| format!("{} {}", heard.line, heard.sent).trim_end().to_owned();
    let status = |heard: &&Heard| {
        if heard.answer.status == 0 { "no response".to_owned() } else { heard.answer.status.to_string() }
    };
    let (got, is_copy) =
        (tried.iter().map(status).collect::<Vec<_>>().join(" and "), trial.tried.first() == trial.tried.get(1));
    let (short, long) = match (&tried[..], plan.faults.first().map(strikes::describe)) {
        ([_, _], _) if is_copy => {
            ("was sent twice at once".to_owned(), format!("was sent twice at once, and got {got}."))
        }
        ([_, other], _) => (
            format!("was sent together with {}", other.line),
            format!("was sent together with {}, and they got {got}.", whole(other)),
        ),
        (_, strike) => {
            let strike = strike.unwrap_or_default();
            let refused = run.of(Part::Retry).last().filter(|retry| !retry.answer.is_good());
            let retry = refused.map(|retry| format!(" Its retry failed with {}.", status(&retry))).unwrap_or_default();
            (format!("was sent, and {strike}"), format!("was sent, and {strike}. It got {got}.{retry}"))
        }
    };
    let mut told: Vec<(Way, Vec<&Difference>)> = Vec::new();
    for (way, differences) in &finding.references {
        let first: Vec<_> =
            differences.iter().filter(|it| it.part == differences[0].part).take(DIFFERENCES_MAX).collect();
        match told
            .iter_mut()
            .find(|(other, same)| *same == first || condition(*other, is_copy) == condition(*way, is_copy))
        {
            Some(_) => {}
            None => told.push((*way, first)),
        }
    }
    let is_same_in_all = told.len() == 1 && finding.references.len() > 1 && !is_copy;
    let sentence = |way: Way, it: &Difference| {
        let when = match it.part {
            Part::Retry => "the retry of ",
            Part::LookAgain => "after a retry, ",
            Part::After => "later in the test, ",
            _ => "",
        };
        let condition = if is_same_in_all { "in any calm run" } else { condition(way, is_copy) };
        format!("{when}{} {condition}", it.sentence(&trial.secrets))
    };
    let lines = told.iter().flat_map(|(way, all)| all.iter().map(|it| format!("  {}", sentence(*way, it))));
    let firsts: Vec<String> = told.iter().take(2).map(|(way, all)| sentence(*way, all[0])).collect();
    let operations =
        tried.iter().map(|it| it.operation).chain(told.iter().filter_map(|(_, all)| match all[0].origin {
            Origin::Response { operation, .. } => Some(operation),
            _ => None,
        }));
    let mut steps: Vec<u64> =
        operations.filter_map(|it| run.steps.get(&it)).flatten().copied().chain(run.struck).collect();
    steps.sort_unstable();
    steps.dedup();
    let host = plan.faults.first().and_then(|fault| Some(fault.what.hosts().first()?.to_string()));
    let about = host
        .filter(|_| [LOST_AT_POWER_CUT, FORGETS_AT_RESTART].contains(&finding.words))
        .unwrap_or_else(|| trial.route.clone());
    Story {
        words: finding.words,
        warns_of: (!finding.is_violation()).then_some(about),
        text: format!("{} {short}; {}", trial.route, firsts.join("; ")),
        done: tried.first().map(|heard| whole(heard)).into_iter().chain([long]).collect(),
        difference: ["What followed fits no calm run:".to_owned()].into_iter().chain(lines).collect(),
        steps,
    }
}

impl Story {
    /// With how the run has ended, in the place of a difference.
    pub(super) fn ending(mut self, how: &str) -> Self {
        self.text.push_str(how.lines().next().unwrap_or_default());
        self
    }

    /// Its record, which gets this step, and its violation unless it is a warning.
    pub(crate) fn at(self, step: u64) -> (InProgram, Option<Violation>) {
        let Self { words: (property, sentence), warns_of, text, done, difference, steps } = self;
        let violation =
            warns_of.is_none().then(|| Violation { property, sentence, step, message: text.clone(), steps });
        let warning = warns_of.map(|about| (format!("{property}: {sentence}"), about));
        (InProgram::Compared { warning, text, done, difference }, violation)
    }
}

fn condition(way: Way, is_copy: bool) -> &'static str {
    match way {
        Way::InTurn([]) => "if neither is sent",
        Way::InTurn([_]) if is_copy => "if it is sent once",
        Way::InTurn(_) if is_copy => "if they are sent in turn",
        Way::InTurn([0]) => "if only the first is sent",
        Way::InTurn([_]) => "if only the second is sent",
        Way::InTurn([0, _]) => "if they are sent in this order",
        Way::InTurn(_) => "if they are sent in the other order",
        Way::BeforeWork => "if the second comes before the background work",
        Way::AsTried | Way::Unanswered => "if the request is carried out",
        Way::Lost | Way::Omitted => "if the request never arrives",
    }
}
