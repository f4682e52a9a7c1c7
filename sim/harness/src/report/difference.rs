//! Two runs of one plan that differ, in words.

use crate::{narrate::line, verify::Difference};

/// The text in the result of a seed, which programs read too.
pub(crate) fn of_seed(difference: &Difference) -> String {
    let Difference { fingerprints: (one, other), equal_until, led, .. } = difference;
    let mut lines =
        vec![format!("fingerprints {one} and {other}; the runs are equal up to step {equal_until} or later")];
    let Some(records) = records(difference, ["one run:", "the other:"], "(had ended)") else {
        return lines.remove(0) + "\nfurther runs of the plan were equal: it is not deterministic only now and then";
    };
    lines.extend(records);
    for context in led {
        lines.push(format!("earlier records of {}:", context.about));
        lines.extend(context.records.iter().map(|record| line(record).to_string()));
    }
    lines.join("\n")
}

/// The message of a check, which also names the usual causes.
pub(crate) fn of_check(difference: &Difference) -> String {
    let rest = match records(difference, ["the first run continues with:", "the second with:"], "(nothing)") {
        Some(records) => format!("Both runs are equal up to here:\n{}", records.join("\n")),
        None => "Further runs were equal, so the first record that differs is not known.".to_owned(),
    };
    format!(
        "two runs of seed {} differ: a service depends on something besides its state and its input (the order of a \
         `HashMap`, a clock, a random number, a global variable, a file, a thread of its own). {rest}",
        difference.seed
    )
}

/// The last equal records, the next one of each run below its heading, and the field that differs; none if they are
/// not known.
fn records(difference: &Difference, headings: [&str; 2], ended: &str) -> Option<Vec<String>> {
    difference.one.as_ref().or(difference.other.as_ref())?;
    let mut lines: Vec<String> = difference.before.iter().map(|record| line(record).to_string()).collect();
    for (heading, record) in headings.into_iter().zip([&difference.one, &difference.other]) {
        lines.push(heading.to_owned());
        lines.push(record.as_ref().map_or_else(|| format!("  {ended}"), |record| line(record).to_string()));
    }
    lines.extend(difference.field().map(|field| field.to_string()));
    Some(lines)
}
