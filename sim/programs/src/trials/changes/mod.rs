//! Finds the routes that have changed since the last campaign. That decides the order of trials, never which trials exist.
//!
//! Each route has a [`Signature`] of four parts, the surest first:
//!
//! | part | with stacks | without, as in Rust and Node |
//! |---|---|---|
//! | statements | what its requests do in the replay of the test, without values | the same |
//! | functions | the application's own on its stacks | the blocks that register its path, or are named after it (`outline`) |
//! | named | the definitions that those name, such as a model or a helper without statements | the same, and so a named handler |
//! | files | the files of its functions | also those that mention its path, or a table that it writes |
//!
//! `memory` compares them with the remembered ones.

mod memory;
mod outline;
#[cfg(test)]
mod tests;

use std::{
    collections::{BTreeMap, BTreeSet},
    hash::Hash,
    path::Path,
};

use dacapo_core::digest::digest_of;
use serde::{Deserialize, Serialize};

pub(super) use self::memory::Memory;
use self::outline::{Block, Outline, last_fixed_segment, words};
use super::learn::{Step, TestModel};
use crate::{
    script::{AccessKind, Resource},
    sources::{Checkout, OwnFunction},
    system::HostSpec,
};

/// Names are followed to their definitions to this depth.
const DEPTH_MAX: usize = 3;

/// Digests of what a route does and runs.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Signature {
    statements: u32,
    /// By `path:name`.
    functions: BTreeMap<String, u32>,
    named: u32,
    files: u32,
}

/// What the replay of the test shows of a route.
#[derive(Default)]
struct RouteEvidence<'a> {
    /// A digest for each different request.
    statements: BTreeSet<u32>,
    functions: Vec<OwnFunction>,
    written_tables: BTreeSet<&'a str>,
}

/// The signature of each route of the application in this folder.
pub(super) fn signatures(model: &TestModel, hosts: &[HostSpec], project: &Path) -> BTreeMap<String, Signature> {
    let (mut checkout, mut routes) = (Checkout::around(project, hosts), BTreeMap::<&str, RouteEvidence<'_>>::new());
    for id in model.ids().filter(|id| !model.providers.contains(&model.request(*id).service)) {
        let step = model.step(id);
        let observed = routes.entry(&step.route).or_default();
        observed.statements.insert(statements(step, &model.housekeeping));
        observed.written_tables.extend(step.access_set.writes().into_iter().filter_map(table));
        for seen in model.frames.iter().filter(|seen| seen.request.1 == id) {
            let Some(host) = hosts.iter().find(|host| host.service == seen.service) else { continue };
            let frames: Vec<_> = seen.frames.iter().map(Into::into).collect();
            observed.functions.extend(checkout.own_functions(host.name.as_str(), &frames));
        }
    }
    with_sources(&routes, &checkout.texts())
}

/// `sources` has the texts of the application's files, by path.
fn with_sources(
    routes: &BTreeMap<&str, RouteEvidence<'_>>,
    sources: &BTreeMap<String, String>,
) -> BTreeMap<String, Signature> {
    let mut outline = Outline::default();
    for (path, text) in sources {
        outline.add(path, text);
    }
    let blocks: Vec<Vec<Block<'_>>> = routes.iter().map(|(route, observed)| observed.blocks(route, &outline)).collect();
    let handlers: BTreeSet<Block<'_>> = blocks.iter().flatten().copied().collect();
    let files: Vec<File<'_>> = sources.iter().map(|(path, text)| File::of(path, text)).collect();
    let mut signatures = BTreeMap::new();
    for ((route, observed), blocks) in routes.iter().zip(blocks) {
        let own_files = files.iter().filter(|file| observed.may_run(route, file));
        let signature = Signature {
            statements: digest(&observed.statements),
            functions: observed.digests(&blocks),
            named: digest(&named_by(blocks, &outline, &handlers)),
            files: digest(&own_files.map(|file| file.digest).collect::<Vec<_>>()),
        };
        signatures.insert((*route).to_owned(), signature);
    }
    signatures
}

struct File<'a> {
    path: &'a str,
    /// The words in its path and its text.
    words: BTreeSet<&'a str>,
    digest: u32,
}

impl<'a> File<'a> {
    fn of(path: &'a str, text: &'a str) -> Self {
        Self { path, words: words(path).chain(words(text)).collect(), digest: digest(&text) }
    }
}

impl RouteEvidence<'_> {
    /// The blocks of its functions. A route without stacks has none, and takes the handlers that the outline finds.
    fn blocks<'a>(&self, route: &str, outline: &Outline<'a>) -> Vec<Block<'a>> {
        if self.functions.is_empty() {
            return outline.handlers(route);
        }
        let names: BTreeSet<_> = self.functions.iter().map(|function| (&function.path, &function.name)).collect();
        names.into_iter().flat_map(|(path, name)| outline.function(path, name)).collect()
    }

    /// Several functions of one file may have the same name.
    fn digests(&self, blocks: &[Block<'_>]) -> BTreeMap<String, u32> {
        let mut by_name = BTreeMap::<String, BTreeSet<u64>>::new();
        for OwnFunction { path, name, digest } in &self.functions {
            by_name.entry(format!("{path}:{name}")).or_default().insert(*digest);
        }
        for Block { path, text, .. } in blocks.iter().filter(|_| self.functions.is_empty()) {
            // The first line is hashed, not kept as a name, since the query of a quoted path may contain a secret.
            by_name
                .entry(format!("{path}:{:08x}", digest(&text.lines().next())))
                .or_default()
                .insert(digest_of(0, text));
        }
        by_name.into_iter().map(|(name, all)| (name, digest(&all))).collect()
    }

    fn may_run(&self, route: &str, file: &File<'_>) -> bool {
        if !self.functions.is_empty() {
            return self.functions.iter().any(|function| function.path == file.path);
        }
        let is_mentioned = |name: &str| words(name).all(|word| file.words.contains(word));
        last_fixed_segment(route).is_some_and(is_mentioned) || self.written_tables.iter().copied().any(is_mentioned)
    }
}

/// The texts of the definitions that these blocks refer to. Handlers are not followed, since a dispatcher names them all.
fn named_by<'a>(
    mut blocks: Vec<Block<'a>>,
    outline: &Outline<'a>,
    handlers: &BTreeSet<Block<'a>>,
) -> BTreeSet<&'a str> {
    let mut texts = BTreeSet::new();
    for _ in 0..DEPTH_MAX {
        let named = blocks.iter().flat_map(|block| outline.named_in(block));
        blocks = named.filter(|block| !handlers.contains(block) && texts.insert(block.text)).collect();
    }
    texts
}

/// The digest of a request's status and accesses. It leaves out what varies with the run: the opening of connections, the names
/// of keys and files, and the order of background work.
fn statements(step: &Step, housekeeping: &BTreeSet<Resource>) -> u32 {
    let (mut own, mut late) = (Vec::new(), BTreeSet::new());
    for access in &step.access_set.accesses {
        let resources = || access.reads.iter().chain(&access.writes);
        if access.kind == AccessKind::Control || resources().any(|used| housekeeping.contains(used)) {
            continue;
        }
        let tables: Vec<&str> = resources().filter_map(table).collect();
        let shape = (access.kind as u8, &access.verb, access.statement, tables);
        if access.late_us.is_some() {
            late.insert(shape);
        } else {
            own.push(shape);
        }
    }
    own.dedup();
    digest(&(step.status, own, late))
}

fn table(resource: &Resource) -> Option<&str> {
    if let Resource::Table(name) = resource { Some(name) } else { None }
}

fn digest(value: &impl Hash) -> u32 {
    (digest_of(0, value) >> 32) as u32
}
