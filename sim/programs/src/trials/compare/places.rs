//! A finding is identified by *places*, such as a field or a column. Finds those that differ in a trial, and those that are compared.

use std::collections::BTreeSet;

use dacapo_core::finding::Location;
use dacapo_harness::plans::plan::{FieldClass, FieldPath, FieldScope, PathStep, Trial};

use super::{Difference, Origin, Rules, calls, difference::Change, rows, sentence::format_path};
use crate::{
    observe::protocols::secrets::masked,
    script::{
        Part, ScriptRun,
        tree::{Node, dotted, name_of},
    },
};

/// Groups the differing places by wrong value. Fields show the same value if they have the same name, and are wrong in the same way.
pub(in crate::trials) fn wrong_values<'a>(
    trial: &Trial,
    differences: impl Iterator<Item = &'a Difference>,
) -> BTreeSet<BTreeSet<Location>> {
    let mut values: Vec<(&Difference, BTreeSet<Location>)> = Vec::new();
    for difference in differences {
        let place = place_of(trial, difference);
        match values.iter_mut().find(|(first, _)| is_same_value(first, difference)) {
            Some((_, places)) => _ = places.insert(place),
            None => values.push((difference, [place].into())),
        }
    }
    values.into_iter().map(|(_, places)| places).collect()
}

impl Rules {
    /// The places of a baseline at which a difference would be a violation.
    pub(in crate::trials) fn visible(&self, trial: &Trial, baseline: &ScriptRun) -> BTreeSet<Location> {
        let mut visible = BTreeSet::new();
        for response in
            baseline.responses.iter().filter(|response| !matches!(response.part, Part::Before | Part::Unheard))
        {
            let (route, mut paths) = (route_of(trial, response.id), BTreeSet::new());
            visible.insert(Location::of_status(route));
            if response.answer.status < 400 && !self.is_unstable(&FieldScope::Request(response.id), &[]) {
                add_paths(&self.classified_response(response), &mut Vec::new(), &mut paths);
            }
            visible.extend(paths.iter().map(|path| Location::in_response(&field_of(path), route)));
        }
        for table in baseline.readings.iter().flat_map(|reading| &reading.tables) {
            let scope = FieldScope::Table(table.name.clone());
            if trial.is_state(&table.name) && self.compares(&scope, &[]) {
                let columns = table.columns.iter().filter(|it| self.compares(&scope, &rows::path_of(&it.name)));
                visible.extend(columns.map(|column| Location::in_table(Some(&column.name), &table.name)));
                visible.insert(Location::in_table(None, &table.name));
            }
        }
        for calls in calls::by_route(self, [baseline, baseline], &|_| true) {
            visible.insert(Location::of_calls(&without_values(&calls.route), calls.provider.as_str()));
        }
        visible
    }

    fn compares(&self, scope: &FieldScope, path: &[PathStep]) -> bool {
        !(self.ignores(scope, path)
            || self.is_unstable(scope, path)
            || self.at(scope, path).contains(&FieldClass::Noise))
    }
}

fn is_same_value(one: &Difference, other: &Difference) -> bool {
    let is_named = |it: &Difference| !dotted(&it.path).is_empty() && !matches!(it.origin, Origin::Call { .. });
    // Two fields of one response or row are two values.
    let is_neighbour = one.origin == other.origin && one.path != other.path;
    one.change == other.change
        && name_of(&one.path) == name_of(&other.path)
        && is_named(one)
        && is_named(other)
        && !is_neighbour
}

pub(super) fn place_of(trial: &Trial, Difference { origin, path, change, .. }: &Difference) -> Location {
    match origin {
        Origin::Response { operation, .. } => {
            // The id of an operation, modulo `Trial::IDS`, is that of its request.
            let route = route_of(trial, (operation % Trial::IDS) as u32);
            if matches!(change, Change::Status { .. }) {
                Location::of_status(route)
            } else {
                Location::in_response(&field_of(path), route)
            }
        }
        Origin::Table { name, .. } => {
            let column = path.iter().find_map(|it| if let PathStep::Field(name) = it { Some(&**name) } else { None });
            Location::in_table(column.filter(|_| !matches!(change, Change::Duplicates { .. })), name)
        }
        Origin::Call { provider, route, .. } => Location::of_calls(&without_values(route), provider.as_str()),
    }
}

fn route_of(trial: &Trial, id: u32) -> &str {
    trial.request(id).map_or("", |request| &request.route)
}

fn field_of(path: &[PathStep]) -> String {
    without_values(format_path(path).trim_end_matches("[]"))
}

/// Masks the value of a secret field, as in `token=4711`, since it is not part of a name.
fn without_values(name: &str) -> String {
    masked(name, &BTreeSet::new())
}

/// Adds the paths of a tree at which it has no noise.
fn add_paths(node: &Node, path: &mut FieldPath, paths: &mut BTreeSet<FieldPath>) {
    if matches!(node, Node::Leaf(leaf) if leaf.is_noise) {
        return;
    }
    paths.insert(path.clone());
    for (step, child) in node.children() {
        path.push(step.clone());
        add_paths(child, path, paths);
        path.pop();
    }
}
