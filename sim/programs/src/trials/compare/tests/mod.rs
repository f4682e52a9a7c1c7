//! How runs compare, without making any.

mod calls;
mod properties;
mod responses;
mod rows;

use std::collections::BTreeSet;

use dacapo_core::ServiceName;
use dacapo_harness::plans::plan::{Piece, Trial, TrialRequest};
use serde_json::Value;

use super::Rules;
use crate::script::{Answer, Call, Column, Part, Reading, Role, RunResponse, ScriptRun, Table};

const NONE: [&str; 0] = [];

/// A trial with one request of each route, numbered from 1.
pub(crate) fn trial(routes: &[&str]) -> Trial {
    let mut trial = Trial::default();
    for (id, route) in (1..).zip(routes) {
        let (method, path) = route.split_once(' ').unwrap();
        let mut request = TrialRequest::new(id, ServiceName::of("app"), 80, method.to_owned());
        (request.path, request.route) = (vec![Piece::Text(path.to_owned())], (*route).to_owned());
        request.is_read = method == "GET";
        trial.requests.push(request);
    }
    trial
}

fn rules(ignored: &[&str]) -> Rules {
    let ignored: Vec<String> = ignored.iter().map(|name| (*name).to_owned()).collect();
    Rules::of(&trial(&["GET /", "GET /orders/1"]), &ignored)
}

/// The rules after two baselines, as a saved trial has them.
fn learned(baseline: [&ScriptRun; 2]) -> Rules {
    let (mut rules, mut trial) = (rules(&[]), trial(&["GET /", "GET /orders/1"]));
    rules.learn(baseline);
    rules.store_in(&mut trial);
    Rules::of(&serde_json::from_str(&serde_json::to_string(&trial).unwrap()).unwrap(), &[])
}

pub(crate) fn response(part: Part, id: u32, body: &str) -> RunResponse {
    RunResponse {
        part,
        id,
        operation: id.into(),
        line: "GET /".to_owned(),
        sent: String::new(),
        is_read: !matches!(part, Part::Tried(_) | Part::Retry),
        is_guessed: false,
        fixed_ids: BTreeSet::new(),
        answer: Answer { status: 200, headers: Vec::new(), body: body.to_owned() },
    }
}

fn look(bodies: &[&str]) -> ScriptRun {
    ScriptRun {
        responses: (1..).zip(bodies).map(|(id, body)| response(Part::Look, id, body)).collect(),
        ..ScriptRun::default()
    }
}

/// A column is written `name`, `name:issued`, `name:key`, `name:time`, or `name:TABLE` for a reference to its `n`.
pub(crate) fn table(name: &str, columns: &str, added: Value) -> Table {
    let column = |text: &str| {
        let (name, kind) = text.split_once(':').unwrap_or((text, ""));
        let role = match kind {
            "" | "key" => Role::Plain,
            "issued" => Role::Issued,
            "time" => Role::Time,
            table => Role::Reference { table: table.to_owned(), column: "n".to_owned() },
        };
        Column { name: name.to_owned(), role, is_key: matches!(kind, "key" | "issued") }
    };
    let (columns, added) = (columns.split(' ').map(column).collect(), serde_json::from_value(added).unwrap());
    Table { store: "db".to_owned(), name: name.to_owned(), columns, added, removed: Vec::new() }
}

fn stored(tables: Vec<Table>) -> ScriptRun {
    ScriptRun { readings: vec![Reading { part: Part::Look, tables, unread: Vec::new() }], ..ScriptRun::default() }
}

pub(crate) fn call(line: &str, body: &str) -> Call {
    let (method, path) = line.split_once(' ').unwrap_or((line, ""));
    Call {
        request: (Part::Tried(0), 1),
        provider: ServiceName::of("bank"),
        method: method.to_owned(),
        path: path.to_owned(),
        content_type: "application/x-www-form-urlencoded".to_owned(),
        body: body.to_owned(),
        idempotency_key: None,
        has_arrived: true,
        status: 200,
        response: String::new(),
        is_in_doubt: false,
    }
}

fn sentences(rules: &Rules, run: &ScriptRun, baseline: &ScriptRun) -> Vec<String> {
    let all = rules.between(run, baseline).into_iter().map(|difference| difference.sentence(&BTreeSet::new()));
    all.map(|sentence| sentence.trim_start_matches("GET /").trim_start_matches([':', ' ']).to_owned()).collect()
}
