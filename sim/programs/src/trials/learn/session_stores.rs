//! Finds where the application stores its sessions. Names do not decide that: a session is what a cookie's value addresses.
//!
//! * A value that also appears in a path or a query is the id of an object, such as the current team, and addresses no session.
//! * A key or a file is a session if its name contains the cookie's value.
//! * A table holds sessions if that value is its primary key, or if its row otherwise has only ids, times and one encoded text.
//!   A table with a quantity, or to which another refers, holds objects of the application, such as wallets or users.
//!   So does one with a column for a text that the test has entered, such as a name or an address.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::TestModel;
use crate::script::{
    Column, Resource, Role, ScriptRun, Table,
    places::decoded,
    request::{fields, is_id_name, plain, without_flows},
};

/// A shorter word in a cookie is a setting or a name, not a secret.
const TOKEN_BYTES_MIN: usize = 12;

/// A text of at least this many bytes without a space is encoded data.
const ENCODED_BYTES_MIN: usize = 40;

/// A larger number is a Unix timestamp.
const QUANTITY_MAX: f64 = 1e9;

/// The long words in the cookies of a test, by cookie name.
#[derive(Default)]
struct Tokens(BTreeMap<String, BTreeSet<String>>);

impl TestModel {
    /// `replay` is the run that gave the access sets, and `run` one that has read the tables.
    pub(super) fn find_session_stores(&mut self, replay: &ScriptRun, run: &ScriptRun) {
        let mut tokens = Tokens::default();
        let sent = self.whole.requests.iter().flat_map(|request| &request.headers);
        for (_, cookies) in sent.filter(|(name, _)| name == "cookie") {
            plain(cookies).split(';').for_each(|cookie| tokens.add(cookie));
        }
        let received = replay.responses.iter().chain(&run.responses).flat_map(|response| &response.answer.headers);
        for (_, cookie) in received.filter(|(name, _)| name == "set-cookie") {
            tokens.add(cookie.split(';').next().unwrap_or_default());
        }
        for request in &self.whole.requests {
            tokens.drop_cookies_in(&plain(&request.path));
        }
        let tables: Vec<&Table> = run.readings.iter().flat_map(|reading| &reading.tables).collect();
        let changes = self.whole.requests.iter().filter(|request| !request.is_read);
        let entered = changes.flat_map(|request| fields(&without_flows(request))).map(|(_, text)| text);
        let entered = entered.filter(|text| text.contains(char::is_alphabetic) && text != "null").collect();
        let names = tokens.session_tables(&tables, &entered);
        let is_session = |resource: &&Resource| match resource {
            Resource::Table(name) => names.contains(name),
            Resource::Key(name) | Resource::File(name) => tokens.are_in(name),
            _ => false,
        };
        for id in self.ids() {
            let effects = self.effects(id);
            let changes_only_session = !effects.is_empty() && effects.iter().all(is_session);
            self.request_mut(id).changes_only_session = changes_only_session;
        }
        for name in &names {
            self.remark("sessions", format!("a difference is only a warning in `{name}`"));
        }
        self.whole.session_tables = names;
    }
}

impl Tokens {
    /// Takes `name=value`. The value may have a prefix and a signature.
    fn add(&mut self, cookie: &str) {
        let (name, value) = cookie.split_once('=').unwrap_or_default();
        let value = decoded(value);
        let words = value.split(|sign: char| !sign.is_alphanumeric() && !matches!(sign, '-' | '_'));
        let tokens = words.filter(|word| word.len() >= TOKEN_BYTES_MIN).map(str::to_owned);
        self.0.entry(name.trim().to_owned()).or_default().extend(tokens);
    }

    /// Forgets each cookie that has a word in `path`, with its values from all runs.
    fn drop_cookies_in(&mut self, path: &str) {
        self.0.retain(|_, tokens| !tokens.iter().any(|token| path.contains(token)));
    }

    fn are_in(&self, text: &str) -> bool {
        self.0.values().flatten().any(|token| text.contains(token))
    }

    fn session_tables(&self, tables: &[&Table], entered: &BTreeSet<String>) -> BTreeSet<String> {
        let mut names = BTreeSet::new();
        for table in tables {
            if !names.contains(&table.name) && table.added.iter().any(|row| self.is_session(&table.columns, row)) {
                names.insert(table.name.clone());
            }
        }
        let is_entered = |value: &Value| value.as_str().is_some_and(|text| entered.contains(text));
        for table in tables.iter().filter(|table| table.added.iter().flatten().any(is_entered)) {
            names.remove(&table.name);
        }
        for column in tables.iter().flat_map(|table| &table.columns) {
            if let Role::Reference { table, .. } = &column.role {
                names.remove(table);
            }
        }
        names
    }

    fn is_session(&self, columns: &[Column], row: &[Value]) -> bool {
        let has_token = |value: &Value| value.as_str().is_some_and(|text| self.are_in(text));
        let Some(address) = row.iter().position(has_token) else { return false };
        let mut contents = Vec::new();
        for (position, (column, value)) in columns.iter().zip(row).enumerate() {
            if position == address || column.role != Role::Plain || is_id_name(&column.name) {
                continue;
            }
            match value.as_f64().or_else(|| value.as_str()?.parse().ok()) {
                Some(number) if number < QUANTITY_MAX => return false,
                Some(_) => {}
                None => contents.push(value),
            }
        }
        let is_sole_key = columns.iter().enumerate().all(|(position, it)| it.is_key == (position == address));
        is_sole_key || matches!(contents[..], [only] if is_encoded(only))
    }
}

fn is_encoded(value: &Value) -> bool {
    let is_data = |text: &str| text.starts_with('{') || (text.len() >= ENCODED_BYTES_MIN && !text.contains(' '));
    value.is_object() || value.as_str().is_some_and(is_data)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::trials::compare::tests::table;

    #[test]
    fn a_cookie_with_the_id_of_an_object_addresses_no_session() {
        let mut tokens = Tokens::default();
        for cookie in ["visit=k3j5h7g9f1d2s4a6", " team=0a1b2c3d4e5f6a7b", "team=7b6a5f4e3d2c1b0a"] {
            tokens.add(cookie);
        }
        tokens.drop_cookies_in("/teams/0a1b2c3d4e5f6a7b/credits");
        assert!(tokens.are_in("visits:k3j5h7g9f1d2s4a6") && !tokens.are_in("credits:7b6a5f4e3d2c1b0a"));
    }

    #[test]
    fn a_table_holds_sessions_by_its_rows_and_never_by_its_name() {
        let (token, mut tokens) = ("k3j5h7g9f1d2s4a6", Tokens::default());
        tokens.add(&format!("visit=s%3A{token}.signature"));
        for (columns, row, is_session) in [
            ("code:key data until", json!([token, "Saved", 1_800_000_000]), true),
            ("id:key code data", json!([1, format!("v:{token}"), "{}"]), true),
            ("code:key data", json!(["a talk at a conference", "{}"]), false),
            ("code:key email plan", json!([token, "ann@example.com", "free"]), false),
            ("code:key cents", json!([token, 40]), false),
            ("id:key code name", json!([1, token, "ann"]), false),
            ("code:key item:key", json!([token, "lamp"]), false),
        ] {
            let found = tokens
                .session_tables(&[&table("sessions", columns, json!([row]))], &["ann@example.com".to_owned()].into());
            assert_eq!(!found.is_empty(), is_session, "{columns}");
        }
    }
}
