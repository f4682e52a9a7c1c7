//! Collects the invocations of handlers and folds that programs on a bus report, and finds their lines in the checkout.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::{
    NodeName, Timestamp,
    finding::Source,
    invocation::{INVOCATIONS_MAX, Invocation},
};
use dacapo_harness::plans::secrets::masked;
use dacapo_picture::detail::meaning::Frame;
use serde::Deserialize as _;
use serde_json::Value;

use super::{Checkout, checkout::Origin};

/// The reports of steps and folds in a run.
#[derive(Default)]
pub(crate) struct Invocations {
    pub(crate) invocations: Vec<Invocation>,
    /// The service of each cache of states, by host.
    services: BTreeMap<(NodeName, Option<u64>), String>,
}

impl Invocations {
    /// Processes a line that was reported after a step. A line that cannot be parsed is merely missing from the story.
    pub(crate) fn on_line(&mut self, step: u64, at: Timestamp, host: &NodeName, line: &str) {
        let Ok(Value::Object(wrapped)) = serde_json::from_str(line) else { return };
        let Some(report) = wrapped.values().next() else { return };
        let cache = (host.clone(), report["cache"].as_u64());
        // A `begun` report only says which service a cache belongs to.
        if report["kind"] == "begun" {
            self.services.insert(cache, report["service"].as_str().unwrap_or_default().to_owned());
        } else if self.invocations.len() < INVOCATIONS_MAX
            && let Ok(mut run) = Invocation::deserialize(report)
        {
            (run.step, run.at, run.host) = (step, at, host.to_string());
            if let Some(service) = self.services.get(&cache) {
                run.service.clone_from(service);
            }
            self.invocations.push(run);
        }
    }
}

/// Reduces each stack to the application's own lines, and masks secrets.
pub(crate) fn resolve(invocations: &mut [Invocation], checkout: &mut Checkout<'_>, secrets: &BTreeSet<String>) {
    let mut known: BTreeMap<(String, Vec<Frame>), Vec<Source>> = BTreeMap::new();
    for run in invocations {
        run.mask(&|text| masked(text, secrets));
        let host = run.host.clone();
        for stack in run.stacks_mut() {
            let frames = stack.drain(..).map(|it| Frame::new(&it.path, it.line, &it.function)).collect();
            let find = |(host, frames): &(String, Vec<Frame>)| own_lines(checkout, host, frames, secrets);
            stack.extend(known.entry((host.clone(), frames)).or_insert_with_key(find).clone());
        }
    }
}

fn own_lines(checkout: &mut Checkout<'_>, host: &str, frames: &[Frame], secrets: &BTreeSet<String>) -> Vec<Source> {
    let mut lines = Vec::new();
    for frame in frames {
        // A script's stack has a frame without a line for each tail call.
        if frame.line == 0 {
            lines.extend(frame.file.is_empty().then(Source::default));
            continue;
        }
        match checkout.line_of(host, frame) {
            Origin::Own(line) => lines.push(checkout.show(&line, secrets)),
            Origin::Library => {}
            Origin::Outdated => break,
        }
    }
    lines
}
