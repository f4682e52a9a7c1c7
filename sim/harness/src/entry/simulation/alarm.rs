//! Reports and saves a violation before it is examined, since a time limit may end the test during the examination.

use std::{
    cell::RefCell,
    fs,
    path::{Path, PathBuf},
};

use dacapo_core::readable::readable;

use super::{
    part, save,
    summary::{print_uncaptured, test},
};
use crate::{campaigns::partition::Journal, plans::plan::Plan};

/// The places to which a violation is reported at once.
#[derive(Default)]
pub(super) struct Alarm {
    /// The journal of a partition, with the seeds of all partitions.
    journal: RefCell<Option<(Journal, Vec<u64>)>>,
    /// The file of the plan, once there is one.
    file: RefCell<Option<PathBuf>>,
}

impl Alarm {
    pub(super) fn of_partition(journal: Journal, seeds: Vec<u64>) -> Self {
        Self { journal: RefCell::new(Some((journal, seeds))), ..Self::default() }
    }

    /// Saves the plan in the folder of plans, ends the journal, and prints a notice that the test harness does not capture.
    pub(super) fn raise(&self, plans: Option<&Path>, plan: &Plan, property: &str, message: &str) {
        let file = save::unfinished(plans, plan, property);
        save::replace(&file, plan);
        let test = test().map_or_default(|test| format!(" of {test}"));
        let saved = if file.exists() {
            format!("; while it is examined, its plan is in {}", file.display())
        } else {
            String::new()
        };
        let message = readable(message.lines().next().unwrap_or_default());
        let text = format!("seed {}{test} violates {property}: {message}{saved}", plan.seed);
        if let Some((journal, seeds)) = self.journal.take() {
            let index = seeds.iter().position(|seed| *seed == plan.seed).unwrap_or(0) as u64;
            // If this fails, the regular end of the journal will report why.
            let _ = journal.end(&part::End { failure: Some((index, text.clone())), ..part::End::default() });
        }
        print_uncaptured(&text);
        self.file.replace(Some(file));
    }

    /// Removes the file that `raise` wrote, once the failure has been saved under its final name.
    pub(super) fn clear(&self) {
        // It may never have been written.
        let _ = self.file.take().map(fs::remove_file);
    }
}
