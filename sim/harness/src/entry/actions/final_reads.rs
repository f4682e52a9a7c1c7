//! The GETs that are sent once more at the end of a run, since a rule judges them.
//!
//! * An action that is such a GET is sent for each id that a request of the plan has. If it names several ids, one request
//!   must have them all.
//! * Each such GET of the plan is sent again as it was, with or without actions.
//! * They follow from the plan's requests alone, so a shrunk plan has only those of its own ids.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::uri::decoded;
use dacapo_properties::Operation;
use dacapo_service::invariants::{Declarations, RoutePattern, Rule};

use super::{
    Actions, Definition, Pool,
    placeholders::{self, Values},
};
use crate::runs::engine::fill::{event_field, plain};

/// The ids of one request, by their pools.
type Ids<'a> = BTreeMap<&'a str, BTreeSet<String>>;

/// Returns the final reads, not yet numbered. `actions` is called only if a GET has a rule.
pub(crate) fn final_reads(
    declarations: &Declarations,
    operations: &[Operation],
    actions: impl FnOnce() -> Option<Actions>,
) -> Vec<Operation> {
    let routes: Vec<&RoutePattern> =
        declarations.rules().filter_map(Rule::route).filter(|it| it.method() == "GET").collect();
    if routes.is_empty() {
        return Vec::new();
    }
    let has_rule = |method: &str, path: &str| routes.iter().any(|route| route.ids_in(method, path).is_some());
    let mut reads = actions().map_or_default(|actions| actions.reads_of_ids(operations, &has_rule));
    let drawn = operations.iter().filter(|it| has_rule(&it.method_name(), &it.path));
    reads.extend(drawn.map(|read| read.clone().without_waits()));

    // These references cannot be filled in for a final read.
    reads.retain(|read| !read.path.contains("${event") && !read.path.contains("${before"));
    let mut seen = BTreeSet::new();
    reads.retain(|read| seen.insert((read.service.clone(), read.path.clone())));
    for read in &mut reads {
        read.after = named_operations(&read.path);
    }
    reads
}

/// The operations whose responses or events a text names, as in `${7.id}`.
fn named_operations(text: &str) -> Vec<u64> {
    let number = |rest: &str| rest.split(['.', '}']).next()?.parse().ok();
    Vec::from_iter(text.split("${").skip(1).filter_map(number).collect::<BTreeSet<u64>>())
}

impl Actions {
    /// Returns a read for each action that is a GET with a rule, and for each request that has the ids which it needs.
    fn reads_of_ids(&self, operations: &[Operation], has_rule: &dyn Fn(&str, &str) -> bool) -> Vec<Operation> {
        let gets: Vec<&Definition> = self.list.iter().filter(|it| has_rule(&it.method, &it.path)).collect();
        let pools: BTreeSet<&str> =
            self.pools.keys().chain(self.list.iter().filter_map(|it| it.makes.as_ref())).map(String::as_str).collect();
        let mut reads = Vec::new();
        for operation in operations {
            let ids = self.ids_of(operation, &pools);
            for action in &gets {
                let Some(service) = self.service_of(action) else { continue };
                let paths = paths_with(&action.path, &ids, &pools);
                reads.extend(paths.into_iter().map(|path| Operation::get(service, path).by(operation.customer)));
            }
        }
        reads
    }

    /// Finds the ids that a request uses. A plan does not record a request's action, so every action with its path counts.
    fn ids_of<'a>(&'a self, operation: &Operation, pools: &BTreeSet<&'a str>) -> Ids<'a> {
        let (mut ids, method) = (Ids::new(), operation.method_name());
        let is_same = |it: &&Definition| it.method == method && self.service_of(it) == Some(operation.service.as_str());
        for action in self.list.iter().filter(is_same) {
            let Some(in_path) = ids_in_path(&action.path, &operation.path) else { continue };
            for (name, id) in in_path {
                if let Some(pool) = pool_of(&name, pools) {
                    ids.entry(pool).or_default().insert(id);
                }
            }
            // An id that the service chooses is not known yet. A reference such as `${7.id}` stands for it.
            if let Some((made, field)) = action.makes.as_deref().zip(action.id_field.as_deref()) {
                let reference = format!("${{{}.{}}}", operation.id, event_field(field).unwrap_or(field));
                ids.insert(made, [reference].into());
            }
        }
        // Elsewhere in the request, any word counts that looks like an id: one of a shared pool, or one such as `order7`.
        let text = format!("{} {}", operation.path, operation.body);
        let words: BTreeSet<&str> = text.split(['/', '?', '&', '=', '"', ' ', ':', ',', '[', ']', '}']).collect();
        for pool in pools {
            let shared = if let Some(Pool::Shared(all)) = self.pools.get(*pool) { all.as_slice() } else { &[] };
            let is_numbered = |word: &str| word.strip_prefix(pool).is_some_and(|number| number.parse::<u64>().is_ok());
            let numbered_ids = words.iter().filter(|word| is_numbered(word)).map(|word| (*word).to_owned());
            let shared_ids = shared.iter().map(plain).filter(|id| words.contains(id.as_str()));
            for id in numbered_ids.chain(shared_ids) {
                ids.entry(pool).or_default().insert(id);
            }
        }
        ids
    }
}

/// Returns the pool of an id's name: `order` for both `order` and `order2`.
fn pool_of<'a>(name: &str, pools: &BTreeSet<&'a str>) -> Option<&'a str> {
    pools.get(name).or_else(|| pools.get(name.strip_suffix(|it: char| it.is_ascii_digit())?)).copied()
}

/// The name and the id of each placeholder that is a whole part of the path. None if the path does not fit.
fn ids_in_path(template: &str, target: &str) -> Option<Vec<(String, String)>> {
    let [parts, segments]: [Vec<&str>; 2] =
        [template, target].map(|it| it.split('?').next().unwrap_or(it).split('/').collect());
    let mut ids = Vec::new();
    for (part, segment) in parts.iter().zip(&segments) {
        match placeholders::in_text(part).pop() {
            Some(name) if part.len() == name.len() + "{}".len() => ids.push((name, decoded(segment)?)),
            None if part != segment => return None,
            // The texts are equal, or a placeholder is only a piece of this part.
            _ => {}
        }
    }
    (parts.len() == segments.len()).then_some(ids)
}

/// Fills in an action's path with every combination of these ids.
fn paths_with(template: &str, ids: &Ids<'_>, pools: &BTreeSet<&str>) -> Vec<String> {
    let mut choices = vec![BTreeMap::new()];
    for name in BTreeSet::from_iter(placeholders::in_text(template)) {
        let Some(candidates) = pool_of(&name, pools).and_then(|pool| ids.get(pool)) else { return Vec::new() };
        let mut longer = Vec::new();
        for (choice, id) in choices.iter().flat_map(|choice| candidates.iter().map(move |id| (choice, id))) {
            let mut choice = choice.clone();
            choice.insert(name.clone(), id.as_str().into());
            longer.push(choice);
        }
        choices = longer;
    }
    choices.into_iter().map(|choice| Values(choice).fill_path(template)).collect()
}

#[cfg(test)]
mod tests {
    use dacapo_service::invariants::prelude::*;

    use super::{super::Action, *};

    fn reads(routes: &[&str], operations: &[Operation]) -> Vec<String> {
        let actions = [
            Action::post("/shelves/{shelf}/add"),
            Action::post("/orders").body(&json!({ "user": "{user}" })).makes("order").id("id"),
            Action::post("/orders/{order}/lines/{shelf}"),
            Action::get("/shelves/{shelf}?full=1"),
            Action::get("/users/{user}"),
            Action::get("/orders/{order}"),
            Action::get("/orders/{order}/lines/{shelf}"),
        ];
        let actions = Actions::of("shop", actions).ids("user", 2).ids_among("shelf", ["a b", "tea"]);
        let rules = routes.iter().fold(Invariant::new("rules", ()), |all, route| all.route(route, |_, _, ()| Ok(())));
        let reads = final_reads(&rules.into(), operations, || Some(actions));
        reads.iter().map(|read| format!("{} {:?}", read.path, read.after)).collect()
    }

    #[test]
    fn a_get_with_a_rule_is_sent_once_for_each_id_of_the_plan() {
        let operations = [
            Operation::post("shop", "/shelves/a%20b/add").numbered(1),
            Operation::post("shop", "/orders").body(&json!({ "user": "user7" })).numbered(2),
            Operation::post("shop", "/orders/${2.id}/lines/tea").after(2).numbered(3),
            Operation::get("shop", "/shelves/tea?full=1").numbered(4),
            Operation::get("shop", "/shelves/other").after(3).numbered(5),
        ];
        let shelves =
            ["/shelves/a%20b?full=1 []", "/shelves/tea?full=1 []", "/shelves/other?full=1 []", "/shelves/other []"];
        assert_eq!(reads(&["GET /shelves/{id}"], &operations), shelves);
        assert_eq!(
            reads(&["GET /users/{id}", "GET /orders/{id}"], &operations),
            ["/users/user7 []", "/orders/${2.id} [2]"]
        );
        assert_eq!(reads(&["GET /orders/{id}/lines/{id}"], &operations), ["/orders/${2.id}/lines/tea [2]"]);
        assert_eq!(reads(&["POST /orders"], &operations), [""; 0]);
    }
}
