//! Decides when two changing requests are alike, so that one can be tried in place of both.
//!
//! A route is only a name, which is guessed from the spelling of paths. So requests of one route are told apart by what they do:
//!
//! | they differ in | each gets |
//! |---|---|
//! | status, what they write, or their statements on the tables that they write | all trials |
//! | a word of the path, where no statement is seen, as with SQLite | all trials; among very many words, a copy and rivals |
//! | any other statement or transaction, or a word of the path; names of fields, where no statement is seen | a race with its copy, and rivals |
//! | the names of fields; or values, where no statement is seen | the same, up to a limit |
//!
//! Even if another request stands for it here, a request with other fields also races as a [sibling](super::siblings).

use std::collections::BTreeSet;

use dacapo_harness::plans::plan::TrialRequest;

use super::targets::message;
use crate::{
    observe::protocols::secrets::is_secret,
    script::{Access, AccessKind, AccessSet, Resource, places::is_token, request},
    trials::{
        learn::{TestModel, routes},
        record::Resizes,
    },
};

/// What the requests of a target have in common. A *target* is a group of alike requests, of which one gets all trials.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Likeness<'a> {
    route: &'a str,
    status: u16,
    accesses: BTreeSet<(&'a str, Resource)>,
    statements: BTreeSet<u64>,
    /// Tells SQLite writes apart, whose accesses all have the same verb.
    resized: &'a Resizes,
    fields: BTreeSet<String>,
}

/// The signs that two requests of a target have run different code.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Handler {
    words: Vec<String>,
    statements: BTreeSet<u64>,
    /// It reads in a separate transaction before its first write. Only set where no statement is seen.
    reads_apart: bool,
    /// The names of its fields. Only set where no statement is seen.
    fields: BTreeSet<String>,
}

impl TestModel {
    pub(super) fn likeness(&self, id: u32) -> Likeness<'_> {
        let (step, usage) = (self.step(id), self.usage(id));
        let on_written = self.statements(id).filter(|it| it.resources().any(|used| usage.writes.contains(used)));
        Likeness {
            route: &step.route,
            status: step.status,
            accesses: outline(&step.access_set, &self.housekeeping),
            statements: on_written.filter_map(|access| access.statement).collect(),
            resized: &step.resized,
            fields: if usage.is_precise() { BTreeSet::new() } else { field_names(self.request(id)) },
        }
    }

    pub(super) fn handler(&self, id: u32) -> Handler {
        let before_write = self.step(id).access_set.accesses.iter().take_while(|access| access.writes.is_empty());
        // The transaction of SQLite that writes begins with a read too.
        let reads = before_write.filter(|it| it.kind == AccessKind::Read && it.resources().any(is_table));
        Handler {
            words: self.words(id),
            statements: self.statements(id).filter_map(|access| access.statement).collect(),
            reads_apart: !self.shows_statements(id) && reads.count() > 1,
            fields: if self.shows_statements(id) { BTreeSet::new() } else { field_names(self.request(id)) },
        }
    }

    /// The parts of a request that may select other code without that being visible in its accesses.
    pub(super) fn content(&self, id: u32) -> BTreeSet<String> {
        // A usage is precise if it shows what the request writes, which state in memory or in plain files does not.
        let (request, is_precise) = (self.request(id), self.usage(id).is_precise());
        let mut content = field_names(request);
        if is_precise && self.shows_statements(id) {
            return content;
        }
        // A *flow* is a value that comes from an earlier response. `literal` has `null` in its place, and `message` has the value.
        let literal = request::without_flows(request);
        let compared = if is_precise { literal.clone() } else { message(request) };
        let mut values = request::fields_with_uploads(&compared);
        if values.is_empty() {
            values.push((String::new(), String::from_utf8_lossy(&literal.body).into_owned()));
        }
        // Amounts are left out where the tables are known.
        values.retain(|(_, value)| !is_precise || value.parse::<f64>().is_err());
        content.insert(request::path(&literal).to_owned());
        let is_drawn = |value: &str| is_token(value) && value.contains(char::is_numeric);
        values.extend(literal.headers.into_iter().filter(|(name, value)| !is_secret(name) && !is_drawn(value)));
        content.extend(values.into_iter().map(|(name, value)| format!("{name}={value}")));
        content
    }

    /// The words of its path that its route hides, and that it has not taken from a response.
    pub(super) fn words(&self, id: u32) -> Vec<String> {
        routes::hidden_words(&request::without_flows(self.request(id)), &self.step(id).route)
    }

    pub(super) fn shows_statements(&self, id: u32) -> bool {
        self.statements(id).any(|access| !access.writes.is_empty())
    }

    /// The statements of a request before its response. What comes later may be the work of another request.
    fn statements(&self, id: u32) -> impl Iterator<Item = &Access> {
        let own = self.step(id).access_set.accesses.iter().filter(|it| it.statement.is_some() && it.late_us.is_none());
        own.filter(|it| it.kind != AccessKind::Control && !it.resources().any(|used| self.housekeeping.contains(used)))
    }
}

const fn is_table(resource: &Resource) -> bool {
    matches!(resource, Resource::Table(_))
}

/// The names of a request's fields. A field that selects the handler is included with its value.
pub(super) fn field_names(request: &TrialRequest) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for (name, value) in request::fields_with_uploads(&message(request)) {
        let is_action = request::ACTIONS.contains(&name.trim_start_matches('.'));
        names.insert(if is_action { format!("{name}={value}") } else { request::without_indices(&name) });
    }
    names
}

/// Each verb with what it writes, apart from `housekeeping`: what requests write whatever they ask for, such as an access log.
/// Reads are left out since they vary with caches, and the names of keys and files since they vary with the object.
fn outline<'a>(access_set: &'a AccessSet, housekeeping: &BTreeSet<Resource>) -> BTreeSet<(&'a str, Resource)> {
    let mut outline = BTreeSet::new();
    for access in &access_set.accesses {
        let verb = access.verb.as_str();
        for resource in access.writes.difference(housekeeping) {
            outline.insert(match resource {
                Resource::Key(_) => (verb, Resource::Key(String::new())),
                Resource::File(_) => (verb, Resource::File(String::new())),
                other => (verb, other.clone()),
            });
        }
    }
    outline
}
