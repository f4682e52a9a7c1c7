//! Turns a stored trial into the current form. It is then run and judged like a new one.

use super::Trial;
use crate::plans::plan::{FieldClass, FieldPath, FieldRule, FieldScope, PathStep, WordForm};

/// The first revision in which a `Flush` ends a request in a pipeline of PostgreSQL.
const FLUSH_REVISION: u32 = 2;

impl Trial {
    /// Gives fields to what the trial's revision implies. The revision stays as a label, and a second call changes nothing.
    pub fn upgrade(&mut self) {
        self.pipelines_end_at_sync |= self.revision < FLUSH_REVISION;
        let noise = std::mem::take(&mut self.noise);
        self.fields.extend(noise.iter().flat_map(|name| rules_of_noise(name)));
    }
}

/// Converts a name of version 0.2, such as `answer 7`, `text after value= token` or `updated.value`. It held for all routes.
/// Noise that these rules miss is learned again from the baselines of the trial.
fn rules_of_noise(name: &str) -> Vec<FieldRule> {
    if let Some(request) = name.strip_prefix("answer ").and_then(|id| id.parse().ok()) {
        return vec![FieldRule::new(FieldScope::Request(request), Vec::new(), FieldClass::Unstable)];
    }
    if let Some((before, form)) = name.strip_prefix("text after ").and_then(|rest| rest.rsplit_once(' ')) {
        return rules_of_word(before, word_form(form));
    }
    let names = name.strip_prefix("body.").unwrap_or(name).split('.');
    let path = names.map(|name| PathStep::Field(name.to_owned())).collect();
    vec![FieldRule::new(FieldScope::Everywhere, path, FieldClass::Noise)]
}

/// The rules for a noisy word. The plain word `before` it may be text, or else the tag or the attribute that holds it.
fn rules_of_word(before: &str, form: WordForm) -> Vec<FieldRule> {
    let rule = |path: FieldPath, after: String| {
        FieldRule::new(FieldScope::Everywhere, path, FieldClass::NoisyWord { after, form })
    };
    if before == "the start" {
        return vec![rule(Vec::new(), String::new())];
    }
    let holder = PathStep::Field(before.trim_end_matches('=').to_owned());
    vec![rule(Vec::new(), format!("{before} ")), rule(vec![holder], String::new())]
}

/// A stored form is `word`, `token`, or the punctuation of a number, a date or a time, such as `#:#`.
fn word_form(form: &str) -> WordForm {
    match form {
        "word" => WordForm::Rest,
        "token" => WordForm::Token,
        _ if form.contains(':') => WordForm::Time,
        _ => WordForm::Number,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn upgraded(stored: Value) -> Trial {
        let mut trial: Trial = serde_json::from_value(stored).unwrap();
        trial.upgrade();
        trial
    }

    #[test]
    fn names_of_noise_become_rules_once() {
        let trial = upgraded(json!({ "noise": ["answer 7", "text after value= token", "updated.value"] }));
        let token_after = |after: &str| json!({ "noisy_word": { "after": after, "form": "token" } });
        let saved = serde_json::to_value(&trial).unwrap();
        let expected = json!([
            { "scope": { "request": 7 }, "path": [], "class": "unstable" },
            { "scope": "everywhere", "path": [], "class": token_after("value= ") },
            { "scope": "everywhere", "path": [{ "field": "value" }], "class": token_after("") },
            { "scope": "everywhere", "path": [{ "field": "updated" }, { "field": "value" }], "class": "noise" },
        ]);
        assert_eq!(saved["fields"], expected);
        assert_eq!(upgraded(saved), trial);
    }

    #[test]
    fn a_trial_keeps_its_revision_and_the_numbers_of_its_steps() {
        for (revision, ends_at_sync) in [(0, true), (1, true), (2, false), (Trial::REVISION, false)] {
            let trial = upgraded(json!({ "revision": revision }));
            assert_eq!((trial.revision, trial.pipelines_end_at_sync), (revision, ends_at_sync));
        }
    }
}
