//! The secrets that a plan holds. It needs them for its replay, so they are never masked in it.

use std::collections::BTreeSet;

use super::{find, is_distinctive, is_path, is_reference, is_secret, is_secret_column, of_variable};
use crate::plans::plan::{Piece, Plan, Trial, TrialRequest};

/// At most this many secrets from rows are masked wherever they appear. The others are masked by the names of their columns.
const ROW_SECRETS_MAX: usize = 200;

/// The secrets in a plan, which must not leave the machine with it.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct PlanSecrets {
    /// The secrets that can be recognised in any text.
    pub values: BTreeSet<String>,
    /// Where the plan has secrets, in words. It is empty if none were found.
    pub places: Vec<&'static str>,
}

impl PlanSecrets {
    /// Searches the flags of the plan's programs, and the requests and rows of its trial.
    pub fn of(plan: &Plan) -> Self {
        let mut secrets = Self { values: of_flags(&plan.scenario), places: Vec::new() };
        if !secrets.values.is_empty() {
            secrets.places.push("passwords or tokens in the flags of its programs");
        }
        if let Some(trial) = plan.trial() {
            secrets.add_rows(trial);
            if !trial.secrets.is_empty() || trial.requests.iter().any(sends_secret) {
                secrets.places.push("passwords, tokens or cookies of the test");
            }
            secrets.values.extend(trial.secrets.iter().cloned());
        }
        secrets.values.retain(|value| is_distinctive(value));
        secrets
    }

    /// Any row counts, since a column of any name may hold a key or personal data.
    fn add_rows(&mut self, trial: &Trial) {
        let mut values = BTreeSet::new();
        for table in trial.tables.values() {
            for (n, _) in table.columns.iter().enumerate().filter(|(_, name)| is_secret_column(name)) {
                values.extend(table.rows.iter().filter_map(|row| row.get(n)?.as_str()).map(str::to_owned));
            }
        }
        let has_rows = trial.tables.values().any(|table| !table.rows.is_empty());
        self.values.extend(values.into_iter().take(ROW_SECRETS_MAX));
        self.places.extend(has_rows.then_some("rows of the test's databases"));
    }
}

/// The secrets in a command line. A shell variable only refers to a secret, and does not count.
pub fn of_flags(line: &str) -> BTreeSet<String> {
    let mut all: BTreeSet<String> = find(line).into_iter().map(|range| line[range].to_owned()).collect();
    let words: Vec<&str> = line.split_whitespace().map(|word| word.trim_matches(['\'', '"'])).collect();
    let mut literal = Vec::new();
    for pair in words.windows(2) {
        // A word is either `name=value`, or the value of the flag before it, as in `--password value`.
        if let Some((name, value)) = pair[1].split_once('=') {
            all.extend(of_variable(name, value));
            // No shell expands the value of `--variable`.
            literal.extend((pair[0] == "--variable").then_some(value));
        } else if pair[0].starts_with("--") && !pair[0].contains('=') && !pair[1].starts_with('-') {
            all.extend(of_variable(pair[0], pair[1]));
        }
    }
    all.retain(|value| (literal.contains(&value.as_str()) || !is_reference(value)) && !is_path(value));
    all
}

/// Whether a request contains a secret, including one that is too short for [`Trial::secrets`].
fn sends_secret(request: &TrialRequest) -> bool {
    let has_field = |piece: &Piece| matches!(piece, Piece::Text(text) if !find(text).is_empty());
    request.path.iter().chain(&request.body).any(has_field) || request.headers.iter().any(|(name, _)| is_secret(name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_count_as_secrets_and_those_of_secret_columns_are_masked() {
        let trial =
            r#"{"tables": {"1": {"columns": ["name", "api_key"], "rows": [["ann", "k-4711x"], ["bob", null]]}}}"#;
        let mut secrets = PlanSecrets::default();
        secrets.add_rows(&serde_json::from_str(trial).unwrap());
        assert_eq!(secrets.places, ["rows of the test's databases"]);
        assert_eq!(Vec::from_iter(secrets.values), ["k-4711x"]);
    }

    #[test]
    fn flags_hold_secrets_unless_they_name_a_variable_or_a_file() {
        let line = "--variable app:PAY_KEY=sk_4711x --program 'db=./db --password hunter22 --port 80' \
                    --test 'TOKEN=$TOKEN PASSWORD_FILE=/run/a ./test pg://ann:pw@db'";
        assert_eq!(Vec::from_iter(of_flags(line)), ["hunter22", "pw", "sk_4711x"]);
    }
}
