//! Reports everything that comparisons leave out, and everything that they treat as an identifier only because of its name or form.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_harness::plans::plan::{FieldClass, FieldRule, FieldScope, PathStep};

use super::{Rules, calls, rows, sentence::format_path};
use crate::{
    observe::protocols::secrets::masked,
    script::{Role, ScriptRun, Table, request::is_id_name, tree::name_of},
};

/// A line names at most this many fields, and this many routes or tables of each. It counts the others.
const FIELDS_MAX: usize = 24;
const SCOPES_MAX: usize = 3;

/// Descriptions of fields, each with the routes and tables that have the field.
#[derive(Default)]
struct Fields(BTreeMap<String, BTreeSet<String>>);

impl Rules {
    /// Returns labelled lines to print. `baseline` is a baseline of the whole test.
    pub(in crate::trials) fn summary(&self, baseline: &ScriptRun) -> Vec<(&'static str, String)> {
        let (mut times, mut hints) = (Fields::default(), self.hints_in_responses(baseline));
        for table in tables(baseline) {
            let scope = FieldScope::Table(table.name.clone());
            for column in table.columns.iter().filter(|_| !self.ignores(&scope, &[])) {
                if column.role == Role::Time {
                    times.add(column.name.clone(), self.describe_scope(&scope));
                } else if rows::is_hinted_key(table, column) {
                    hints.add(column.name.clone(), self.describe_scope(&scope));
                }
            }
        }
        let mut lines = Vec::new();
        lines.extend(self.noise().line().map(|line| ("noise", line)));
        lines.extend(times.line().map(|line| ("times", line)));
        lines.extend(hints.line().map(|line| ("ids", format!("only by their names or forms: {line}"))));
        lines.extend((!self.ignored.is_empty()).then(|| ("ignored", self.ignored.join(" · "))));
        for name in self.ignored.iter().filter(|name| !occurs(name, baseline)) {
            let note = format!("{name:?} is to be ignored, but no response of the test has it, and no row or call");
            lines.push(("note", note));
        }
        lines
    }

    /// Describes the noise that these rules know and `earlier` does not.
    pub(in crate::trials) fn noise_since(&self, earlier: &Self) -> Vec<String> {
        let (known, mut new) = (earlier.noise().0, Vec::new());
        for (field, scopes) in self.noise().0 {
            let is_new = |scope: &&String| known.get(&field).is_none_or(|scopes| !scopes.contains(*scope));
            new.extend(scopes.iter().filter(is_new).map(|scope| format!("{field} of {scope}")));
        }
        new
    }

    fn noise(&self) -> Fields {
        let mut noise = Fields::default();
        for FieldRule { scope, path, class, .. } in self.all() {
            let field = describe_field(&path);
            let what = match class {
                FieldClass::Unstable if path.is_empty() => "all".to_owned(),
                FieldClass::Noise | FieldClass::Unstable => field,
                FieldClass::NoisyWord { after, .. } => match after.trim_matches(|sign: char| !sign.is_alphabetic()) {
                    "" => format!("text in {field}"),
                    word => format!("text after {} in {field}", masked(word, &self.secrets)),
                },
                _ => continue,
            };
            noise.add(what, self.describe_scope(&scope));
        }
        noise
    }

    fn hints_in_responses(&self, baseline: &ScriptRun) -> Fields {
        let (mut hints, mut seen) = (Fields::default(), BTreeSet::new());
        for response in
            baseline.responses.iter().filter(|response| seen.insert((response.id, response.answer.body.len())))
        {
            let scope = self.scope_of(response.id);
            for (path, leaves) in self.classified_response(response).leaves() {
                let ending = format!(".{}", name_of(&path));
                let is_flow = |it: &FieldClass| matches!(it, FieldClass::Issues { place } if place.ends_with(&ending));
                for (after, _) in leaves.iter().filter(|leaf| !leaf.is_noise).flat_map(|leaf| &leaf.issued) {
                    // `after` is the word before the identifier, and empty if that is the whole value. One that a flow proves is no hint.
                    let field = match after.as_str() {
                        "" if self.at(&scope, &[]).iter().any(is_flow) => continue,
                        "" => describe_field(&path),
                        name if is_id_name(name) => format!("{name} in {}", describe_field(&path)),
                        segment => format!("{segment}/# in links"),
                    };
                    hints.add(field, self.describe_scope(&scope));
                }
            }
        }
        hints
    }

    fn describe_scope(&self, scope: &FieldScope) -> String {
        match scope {
            FieldScope::Route(route) => route.clone(),
            FieldScope::Request(id) => self.requests.get(id).map_or_else(|| format!("request {id}"), |it| it.1.clone()),
            FieldScope::Table(name) => format!("`{name}`"),
            FieldScope::Call { provider, route } => format!("{route} to {provider}"),
            FieldScope::Everywhere => "all routes".to_owned(),
        }
    }
}

impl Fields {
    fn add(&mut self, field: String, scope: String) {
        self.0.entry(field).or_default().insert(scope);
    }

    fn line(self) -> Option<String> {
        let mut items = Vec::new();
        for (field, scopes) in self.0 {
            items.push(format!("{field} of {}", listed(&Vec::from_iter(scopes), ", ", SCOPES_MAX)));
        }
        (!items.is_empty()).then(|| listed(&items, " · ", FIELDS_MAX))
    }
}

fn listed(items: &[String], separator: &str, limit: usize) -> String {
    match items.len().saturating_sub(limit) {
        0 => items.join(separator),
        more => format!("{} and {more} more", items[..limit].join(separator)),
    }
}

fn describe_field(path: &[PathStep]) -> String {
    Some(format_path(path)).filter(|words| !matches!(&**words, "" | "[]")).unwrap_or_else(|| "the body".to_owned())
}

fn tables(run: &ScriptRun) -> impl Iterator<Item = &Table> {
    run.readings.iter().flat_map(|reading| &reading.tables)
}

/// Whether an ignored name may match anything in this run.
fn occurs(ignored: &str, run: &ScriptRun) -> bool {
    let is_in_table = |word: &str, table: &Table| {
        table.name.eq_ignore_ascii_case(word)
            || table.columns.iter().any(|column| column.name.eq_ignore_ascii_case(word))
            || table.added.iter().flatten().any(|value| value.is_object() && value.to_string().contains(word))
    };
    let is_known = |word: &str| {
        run.responses.iter().any(|response| response.answer.body.contains(word))
            || run.calls.iter().any(|call| call.body.contains(word))
            || tables(run).any(|table| is_in_table(word, table))
    };
    run.calls.iter().any(|call| calls::is_named(ignored, call)) || ignored.split(['.', '[', ']']).all(is_known)
}
