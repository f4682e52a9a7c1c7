//! How the answers of a trial differ from those of a calm run.

use std::collections::BTreeMap;

use dacapo_picture::words::count;
use serde_json::Value;

use super::{
    normal::{Mask, Normal, WHOLE, is_alike},
    renumbering::Renumbering,
    script::{Heard, Part, Played},
};
use crate::protocols::secrets::{MASK, is_secret};

/// One difference: `count is` `8`, and calmly `10`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Difference {
    pub(super) part: Part,
    pub(super) operation: u64,
    pub(super) request: String,
    pub(super) is_read: bool,
    pub(super) what: String,
    pub(super) here: String,
    pub(super) calm: String,
}

/// Up to so many lines or items on each side are matched one by one, and told.
const LINES_MAX: usize = 200;

type Found = Vec<[String; 3]>;

/// All differences from the look on, in the order of the run.
pub(super) fn between(run: &Played, calm: &Played, mask: &Mask<'_>) -> Vec<Difference> {
    let calm: BTreeMap<_, _> = calm.heard.iter().map(|heard| ((heard.part, heard.id), heard)).collect();
    let later = run.heard.iter().filter(|heard| heard.part >= Part::Look);
    // Where the runs have given out other ids, an id that the test has written out means another object in each.
    let is_misled = |heard: &Heard| heard.part != Part::Retry && heard.fixed_ids.iter().any(|id| mask.ids.has(*id));
    let later = later.take_while(|heard| heard.is_read || !is_misled(heard)).filter(|heard| !is_misled(heard));
    later.filter_map(|heard| Some(of_answers(heard, calm.get(&(heard.part, heard.id))?, mask))).flatten().collect()
}

pub(super) fn of_answers(heard: &Heard, calm: &Heard, mask: &Mask<'_>) -> Vec<Difference> {
    let is_noise = mask.noise.contains(&format!("{WHOLE}{}", heard.id)) && !heard.answer.has_failed();
    // A limit of the rate counts our own repetitions.
    let is_limited = heard.is_read && [heard, calm].iter().any(|it| it.answer.status == 429);
    if heard.answer == calm.answer || is_noise || is_limited {
        return Vec::new();
    }
    let (here, calm, mut found) = (mask.normal(heard), mask.normal(calm), Found::new());
    if (here.status, here.is_good) == (calm.status, calm.is_good) {
        of_json(&here.json, &calm.json, "", &mask.ids, &mut found);
        of_lines(&here.lines, &calm.lines, &mask.ids, &mut found);
    } else {
        found.push(["answers".to_owned(), status(&here), status(&calm)]);
    }
    if found.is_empty() {
        for ((path, ids), others) in here.ids.iter().zip(calm.ids.values()).filter(|(own, it)| own.1.len() != it.len())
        {
            let ids = count(ids.len() as u64, "value", "different values");
            found.push([format!("{} has", path.trim_start_matches('.')), ids, others.len().to_string()]);
        }
    }
    let Heard { part, operation, is_read, .. } = *heard;
    let whole = |[what, here, calm]: [String; 3]| Difference {
        part,
        operation,
        request: heard.line.clone(),
        is_read,
        what,
        here,
        calm,
    };
    found.into_iter().map(whole).collect()
}

fn status(answer: &Normal) -> String {
    match answer.status {
        0 => "nothing".to_owned(),
        status @ ..400 if !answer.is_good => format!("{status} with an error"),
        status => status.to_string(),
    }
}

fn of_json(here: &Value, calm: &Value, path: &str, ids: &Renumbering, found: &mut Found) {
    let field = path.rsplit('.').next().unwrap_or_default();
    let what = |verb: &str| {
        format!(
            "{} {verb}",
            if path.is_empty() { "the response" } else { path.trim_start_matches("[].").trim_start_matches('.') }
        )
    };
    match (here, calm) {
        _ if here == calm => {}
        _ if is_secret(field) && [here, calm].iter().any(|it| it.is_string() || it[0].is_string()) => {
            found.push([what("is"), MASK.to_owned(), "another".to_owned()]);
        }
        (Value::Object(own), Value::Object(others)) => {
            for name in own.keys().chain(others.keys().filter(|name| !own.contains_key(*name))) {
                of_json(&here[name], &calm[name], &format!("{path}.{name}"), ids, found);
            }
        }
        (Value::Array(own), Value::Array(others)) => {
            let path = format!("{path}[]");
            let (more, fewer) = unmatched(own, others, |item, other| {
                let mut found = Found::new();
                of_json(item, other, &path, ids, &mut found);
                found.is_empty()
            });
            if own.len() == others.len() {
                for (item, other) in more.into_iter().zip(fewer) {
                    of_json(item, other, &path, ids, found);
                }
            } else {
                let (word, item) = if own.len() > others.len() { ("also", more[0]) } else { ("without", fewer[0]) };
                let items = count(own.len() as u64, "item", "items");
                found.push([what("has"), format!("{items} ({word} {})", telling(item)), others.len().to_string()]);
            }
        }
        _ if ids.explains(field, &here.to_string(), &calm.to_string()) => {}
        _ => found.push([what("is"), here.to_string(), calm.to_string()]),
    }
}

/// An item without its masked fields.
fn telling(item: &Value) -> Value {
    let Value::Object(mut fields) = item.clone() else { return item.clone() };
    fields.retain(|_, value| !value.is_null() && !matches!(value.as_str(), Some("#" | "~" | "")));
    if fields.is_empty() { item.clone() } else { fields.into() }
}

fn of_lines(here: &[String], calm: &[String], ids: &Renumbering, found: &mut Found) {
    let (more, fewer) = unmatched(here, calm, |line, other| is_alike(line, other) || ids.explains(line, line, other));
    let is_changed = more.len() == fewer.len();
    let [more, fewer] = [(more, calm), (fewer, here)].map(|(mut lines, others)| {
        // First comes what a reader of the page sees, and what the other page does not have at all.
        lines.dedup();
        lines.sort_by_cached_key(|line| (!is_visible(line), others.binary_search(line).is_ok()));
        lines.truncate(LINES_MAX);
        lines
    });
    if is_changed {
        let changed = |(line, other)| ["shows".to_owned(), format!("`{line}`"), format!("`{other}`")];
        return found.extend(more.into_iter().zip(fewer).map(changed));
    }
    let times = |lines: &[String], line| count(lines.iter().filter(|it| *it == line).count() as u64, "time", "times");
    let mut lines: Vec<&String> = more.into_iter().chain(fewer).collect();
    lines.sort_by_key(|line| !is_visible(line));
    found.extend(lines.into_iter().map(|line| [format!("shows `{line}`"), times(here, line), times(calm, line)]));
}

/// Whether a line has a word outside of its tags.
fn is_visible(line: &str) -> bool {
    let mut words = line.split('>').filter_map(|part| part.split('<').next()).flat_map(str::split_whitespace);
    !line.split('<').next().is_some_and(|begin| begin.contains("=\""))
        && words.any(|it| it.starts_with(char::is_alphanumeric))
}

/// What is left of two lists without the pairs that are equal, or alike.
fn unmatched<'a, T: ToString>(
    here: &'a [T],
    calm: &'a [T],
    are_alike: impl Fn(&T, &T) -> bool,
) -> (Vec<&'a T>, Vec<&'a T>) {
    let (mut more, mut fewer) = (surplus(here, calm), surplus(calm, here));
    if more.len().max(fewer.len()) <= LINES_MAX {
        more.retain(|item| fewer.iter().position(|other| are_alike(item, other)).map(|at| fewer.remove(at)).is_none());
    }
    (more, fewer)
}

/// The items of a list that have no partner in another.
fn surplus<'a, T: ToString>(items: &'a [T], others: &[T]) -> Vec<&'a T> {
    let mut left: BTreeMap<String, usize> = BTreeMap::new();
    for other in others {
        *left.entry(other.to_string()).or_default() += 1;
    }
    items.iter().filter(|item| left.get_mut(&item.to_string()).filter(|n| **n > 0).map(|n| *n -= 1).is_none()).collect()
}
