//! Describes how two runs of the same plan differ.

use dacapo_core::narrate::line;

use crate::{
    findings::verify::Difference,
    plans::plan::Plan,
    runs::run::calls::{Call, FirstCall},
};

/// The prefix of the warning that two runs differ only in their system calls.
pub(super) const CALLS_DIFFER: &str = "the system calls of two runs";

/// The description for the result of a seed, which other programs also read.
pub(crate) fn of_seed(difference: &Difference) -> String {
    with_calls(traces_of_seed(difference), difference)
}

fn traces_of_seed(difference: &Difference) -> String {
    let Difference { fingerprints: (one, other), equal_until, .. } = difference;
    let mut lines =
        vec![format!("fingerprints {one} and {other}; the runs are equal up to step {equal_until} or later")];
    let Some(records) = records(difference, ["one run:", "the other:"], "(had ended)") else {
        return lines.remove(0) + "\nfurther runs of the plan were equal: it is not deterministic only now and then";
    };
    lines.extend(records);
    for context in &difference.led {
        lines.push(format!("earlier records of {}:", context.about));
        lines.extend(context.records.iter().map(|record| line(record).to_string()));
    }
    lines.join("\n")
}

/// The description for a `check` in Rust, which also names the usual causes.
pub(crate) fn of_check(difference: &Difference) -> String {
    let rest = match records(difference, ["the first run continues with:", "the second with:"], "(nothing)") {
        Some(records) => format!("Both runs are equal up to here:\n{}", records.join("\n")),
        None => "Further runs were equal, so the first record that differs is not known.".to_owned(),
    };
    let traces = format!(
        "two runs of seed {} differ: a service depends on something besides its state and its input (the order of a \
         `HashMap`, a clock, a random number, a global variable, a file, a thread of its own). {rest}",
        difference.seed
    );
    with_calls(traces, difference)
}

fn with_calls(traces: String, difference: &Difference) -> String {
    difference.calls.iter().fold(traces, |text, calls| text + "\n" + calls)
}

/// The warning that two runs with equal traces make different system calls; `calls` is what [`of_calls`] says.
pub(crate) fn of_calls_alone(plan: &Plan, calls: &str) -> String {
    let noun = if plan.has_trial() { "trial" } else { "seed" };
    format!("{CALLS_DIFFER} of {noun} {} differ, although their traces are equal\n{calls}", plan.seed)
}

/// Describes the first system call that differs, if it is known, and the usual causes. The first runs differed after step `after`.
pub(crate) fn of_calls(after: usize, first: Option<&FirstCall>) -> String {
    let line = |Call { at, host, text }: &Call| format!("  {at} {host} {text}");
    let mut lines = Vec::new();
    // Either run may have had no further call, so the time and the host come from the first run that had one.
    match first.and_then(|first| Some((first, first.variants.iter().flatten().next()?))) {
        Some((FirstCall { before, variants }, Call { at, host, .. })) => {
            lines.push(format!("the first system call that differs is one of {host}, at {at}"));
            lines.extend((!before.is_empty()).then(|| "the calls before it:".to_owned()));
            lines.extend(before.iter().map(line));
            for (heading, call) in ["one run:", "the other:"].into_iter().zip(variants) {
                lines.extend([heading.to_owned(), call.as_ref().map_or_else(|| "  (no more calls)".to_owned(), line)]);
            }
        }
        None => lines.push(format!("a system call after step {after} differs, but further runs did not show which")),
    }
    lines.push(
        "likely causes are the processor's instruction RDRAND, addresses (where the system refuses fixed ones), and real \
         files that change; remove the cause, or a failure may not replay"
            .to_owned(),
    );
    lines.join("\n")
}

/// The last equal records, the next one of each run below its heading, and the field that differs; none if they are
/// not known.
fn records(difference: &Difference, headings: [&str; 2], ended: &str) -> Option<Vec<String>> {
    // At least one run must have a next record.
    difference.one.as_ref().or(difference.other.as_ref())?;
    let mut lines: Vec<String> = difference.before.iter().map(|record| line(record).to_string()).collect();
    for (heading, record) in headings.into_iter().zip([&difference.one, &difference.other]) {
        lines.push(heading.to_owned());
        lines.push(record.as_ref().map_or_else(|| format!("  {ended}"), |record| line(record).to_string()));
    }
    lines.extend(difference.field().map(|field| field.to_string()));
    Some(lines)
}
