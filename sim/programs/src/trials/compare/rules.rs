//! Stores the class of each field (noise, unstable, identifier) by scope and path, and masks what is noise or ignored.

use std::{
    borrow::Cow,
    collections::{BTreeMap, BTreeSet},
};

use dacapo_core::ServiceName;
use dacapo_harness::plans::plan::{FieldClass, FieldPath, FieldRule, FieldScope, PathStep, Trial};

use crate::script::{
    tree::{Node, dotted},
    words,
};

/// How each field of a test is compared.
#[derive(Debug, Clone, Default)]
pub(in crate::trials) struct Rules {
    pub(super) classes: BTreeMap<FieldScope, BTreeMap<FieldPath, BTreeSet<FieldClass>>>,
    /// The service and the route of each request.
    pub(super) requests: BTreeMap<u32, (ServiceName, String)>,
    /// The names of the fields in which the test sends numbers that it has chosen itself.
    pub(super) chosen: BTreeSet<String>,
    /// The patterns that the user has asked to ignore.
    pub(super) ignored: Vec<String>,
    pub(super) secrets: BTreeSet<String>,
}

impl Rules {
    pub(in crate::trials) fn of(trial: &Trial, ignored: &[String]) -> Self {
        let mut rules = Self {
            ignored: ignored.to_vec(),
            secrets: crate::script::request::secrets_in(&trial.requests),
            ..Self::default()
        };
        for rule in &trial.fields {
            rules.add(&rule.scope, &rule.path, rule.class.clone());
        }
        for request in &trial.requests {
            rules.requests.insert(request.id, (request.service.clone(), request.route.clone()));
        }
        for request in &trial.requests {
            rules.learn_identifiers(request);
        }
        rules
    }

    pub(in crate::trials) fn store_in(&self, trial: &mut Trial) {
        trial.fields = self.all();
    }

    pub(super) fn all(&self) -> Vec<FieldRule> {
        let mut all = Vec::new();
        for (scope, paths) in &self.classes {
            for (path, classes) in paths {
                all.extend(classes.iter().map(|class| FieldRule::new(scope.clone(), path.clone(), class.clone())));
            }
        }
        all
    }

    pub(super) fn add(&mut self, scope: &FieldScope, path: &[PathStep], class: FieldClass) {
        self.classes.entry(scope.clone()).or_default().entry(path.to_vec()).or_default().insert(class);
    }

    pub(super) fn at(&self, scope: &FieldScope, path: &[PathStep]) -> &BTreeSet<FieldClass> {
        static NONE: BTreeSet<FieldClass> = BTreeSet::new();
        self.classes.get(scope).and_then(|paths| paths.get(path)).unwrap_or(&NONE)
    }

    pub(super) fn is_unstable(&self, scope: &FieldScope, path: &[PathStep]) -> bool {
        self.at(scope, path).contains(&FieldClass::Unstable)
    }

    /// The scope of a request's responses. A saved request may lack its route.
    pub(super) fn scope_of(&self, request: u32) -> FieldScope {
        match self.requests.get(&request) {
            Some((_, route)) if !route.is_empty() => FieldScope::Route(route.clone()),
            _ => FieldScope::Request(request),
        }
    }

    /// Parses a text without the lines that the user ignores. A line also ends between two tags.
    pub(super) fn read_text(&self, text: &str) -> Node {
        let mut text = text.to_owned();
        if self.ignores_line(&text) {
            let broken = text.replace("><", ">\n<");
            text = broken.split_inclusive('\n').filter(|line| !self.ignores_line(line)).collect();
        }
        Node::of_text(&text)
    }

    pub(super) fn ignores_line(&self, line: &str) -> bool {
        self.ignored.iter().any(|ignored| line.contains(ignored))
    }

    /// Whether the user ignores the field at the end of a path, or the table if the path is empty.
    pub(super) fn ignores(&self, scope: &FieldScope, path: &[PathStep]) -> bool {
        self.ignored.iter().any(|ignored| {
            let ending = format!(".{}", ignored.replace("[]", ""));
            match scope {
                FieldScope::Table(table) => {
                    // The field `invoiceNumber` of a response is kept in the column `invoice_number`.
                    let plain = |name: &str| name.to_lowercase().replace('_', "");
                    plain(&format!(".{table}{}", dotted(path))).ends_with(&plain(&ending))
                }
                _ => dotted(path).ends_with(&ending),
            }
        })
    }

    /// Removes the parts of a tree that are ignored, or unstable in this scope.
    pub(super) fn prune(&self, scope: &FieldScope, tree: &mut Node) {
        if !self.ignored.is_empty() || self.classes.contains_key(scope) {
            self.prune_below(scope, &mut Vec::new(), tree);
        }
    }

    fn prune_below(&self, scope: &FieldScope, path: &mut FieldPath, node: &mut Node) {
        let mut keeps = |step: &PathStep, child: &mut Node| {
            path.push(step.clone());
            let is_ignored = matches!(step, PathStep::Field(_)) && self.ignores(scope, path);
            let is_kept = !is_ignored && !self.is_unstable(scope, path);
            self.prune_below(scope, path, child);
            path.pop();
            is_kept
        };
        match node {
            Node::Null | Node::Leaf(_) => {}
            Node::Record(fields) => fields.retain_mut(|(step, child)| keeps(step, child)),
            Node::List(items) => items.retain_mut(|item| keeps(&PathStep::Item, item)),
            Node::Lines(lines) => lines.retain_mut(|line| keeps(&PathStep::Item, line) && !line.is_empty()),
        }
    }

    pub(super) fn mask_noise(&self, scope: &FieldScope, tree: &mut Node) {
        for (path, leaves) in tree.leaves() {
            let classes = self.classes_of_leaf(scope, &path);
            let has_noisy_words = classes.iter().any(|class| matches!(class, FieldClass::NoisyWord { .. }));
            for leaf in leaves {
                leaf.is_noise |= classes.contains(&FieldClass::Noise);
                if has_noisy_words {
                    leaf.text = words::without_noise(&leaf.text, &classes);
                }
            }
        }
    }

    /// The classes at a path, with the noise that holds everywhere. That applies to each path whose names end with its own.
    fn classes_of_leaf(&self, scope: &FieldScope, path: &[PathStep]) -> Cow<'_, BTreeSet<FieldClass>> {
        let mut classes = Cow::Borrowed(self.at(scope, path));
        for (ending, shared) in self.classes.get(&FieldScope::Everywhere).into_iter().flatten() {
            let noise = shared.iter().filter(|class| matches!(class, FieldClass::Noise | FieldClass::NoisyWord { .. }));
            for class in noise.filter(|_| names_in(path).ends_with(&names_in(ending))) {
                classes.to_mut().insert(class.clone());
            }
        }
        classes
    }
}

/// The names of the fields, elements and attributes on a path.
fn names_in(path: &[PathStep]) -> Vec<&String> {
    let names = path.iter().filter_map(|step| match step {
        PathStep::Field(name) | PathStep::Attribute(name) | PathStep::Element { name, .. } => Some(name),
        _ => None,
    });
    names.collect()
}
