//! Where programs cannot be simulated.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
};

use dacapo_harness::{
    Family, Outcome, Plan, PlanError, Profile, RunOptions, Runner,
    campaigns::{extent::Extent, goal::Goal, tally::Tally},
    findings::finding::Place,
};
use dacapo_properties::Scenario;
use dacapo_terminal::exit::Usage;

fn refused<T>() -> anyhow::Result<T> {
    Err(Usage::error("programs are simulated on Linux only; run this command there"))
}

/// Simulates a shell.
pub fn try_one() -> anyhow::Result<bool> {
    refused()
}

/// The tool that would pull and build images.
pub fn container_tool() -> Result<&'static str, String> {
    Err("this is not Linux".to_owned())
}

/// Their scenario.
pub(crate) fn scenario(_: &super::Programs) -> anyhow::Result<Box<dyn Scenario>> {
    refused()
}

/// What its compose files say besides their programs.
pub(super) fn compose_settings(_: &super::Programs) -> super::ComposeSettings {
    super::ComposeSettings::default()
}

/// The executables of the programs, and their working directories.
pub(super) fn places(_: &super::Programs) -> (Vec<PathBuf>, Vec<PathBuf>) {
    (Vec::new(), Vec::new())
}

/// What a bind has of a real folder.
pub(super) fn bound_entries(folder: &std::path::Path) -> std::io::Result<Vec<PathBuf>> {
    folder.read_dir()?.map(|entry| Ok(entry?.path())).collect()
}

/// Carries out its plans.
pub(crate) fn runner(_: &super::Programs) -> anyhow::Result<Box<dyn Runner>> {
    refused()
}

pub(crate) use NoAttendance as Attended;

/// No run can hold.
pub(crate) struct NoAttendance<'a>(&'a dyn Runner);

#[expect(clippy::unused_self, clippy::unnecessary_wraps, reason = "as on Linux")]
impl<'a> NoAttendance<'a> {
    pub(crate) fn new(runner: &'a dyn Runner, _: Option<&str>, _: &[String]) -> Result<Self, String> {
        Ok(Self(runner))
    }

    pub(crate) fn left(&self) -> Option<u8> {
        None
    }

    pub(crate) fn was_entered(&self) -> bool {
        false
    }
}

impl Runner for NoAttendance<'_> {
    fn scenario(&self) -> &dyn Scenario {
        self.0.scenario()
    }

    fn run(&self, plan: &Plan, options: &RunOptions) -> Result<Outcome, PlanError> {
        self.0.run(plan, options)
    }
}

/// Draws the plan of a seed.
pub(crate) fn draw(_: &super::Programs, _: &dyn Scenario, _: u64, _: &Profile) -> anyhow::Result<Plan> {
    refused()
}

/// What is checked in every run of programs: names and sentences.
pub(crate) fn properties() -> &'static [(&'static str, &'static str)] {
    &[]
}

/// Whether programs can meet faults of this kind.
pub(crate) fn can_meet(_: Family) -> bool {
    false
}

/// The properties that are checked only on demand: names and sentences.
pub(crate) fn warnings() -> Vec<(&'static str, &'static str)> {
    Vec::new()
}

/// There are no programs to keep.
pub(super) type Cache = ();

/// The places at which the trial of a plan can find a violation.
pub(crate) fn visible(_: &super::Programs, _: &Plan) -> anyhow::Result<BTreeSet<Place>> {
    refused()
}

/// A kind of fault that a saved plan has, and that their campaign leaves out.
pub(crate) fn left_out_of(_: &super::Programs, _: &Plan, _: &Profile) -> anyhow::Result<Option<Family>> {
    refused()
}

/// What trials judge: names and sentences.
pub(crate) fn trial_properties() -> &'static [(&'static str, &'static str)] {
    &[]
}

/// There are no trials.
pub(crate) enum Suite {}

impl Suite {
    pub(crate) fn routes(&self) -> BTreeMap<&str, &str> {
        match *self {}
    }

    pub(crate) fn is_in_doubt(&self) -> bool {
        match *self {}
    }

    pub(crate) fn has(&self, _: u64) -> bool {
        match *self {}
    }

    pub(crate) fn seeds_from(&self, _: u64) -> std::iter::Empty<u64> {
        match *self {}
    }

    pub(crate) fn ordered_seeds(&self) -> std::iter::Empty<u64> {
        match *self {}
    }

    pub(crate) fn recall(&self, _: Option<&[u8]>) -> Vec<(&'static str, String)> {
        match *self {}
    }

    pub(crate) fn remember(&self, _: &BTreeSet<u64>, _: &BTreeSet<u64>) -> Option<String> {
        match *self {}
    }

    pub(crate) fn estimate(&self) -> Option<(u64, std::time::Duration)> {
        match *self {}
    }

    pub(crate) fn end_snapshots(&self) {
        match *self {}
    }

    pub(crate) fn use_of_snapshots(&self) -> Vec<(&'static str, String)> {
        match *self {}
    }

    pub(crate) fn count(&self) -> Option<u64> {
        match *self {}
    }

    pub(crate) fn extent(&self, _: &Goal, _: &Tally, _: bool) -> Extent {
        match *self {}
    }

    pub(crate) fn left_out(&self) -> Vec<String> {
        match *self {}
    }
}

/// Nothing is learned.
pub(crate) fn learning_progress(_: &super::Programs) -> Option<String> {
    None
}

/// There are no branches.
pub(crate) fn verify_branches(_: &super::Programs) -> anyhow::Result<()> {
    refused()
}

/// The trials of their test.
pub(crate) fn suite<'a>(_: &'a super::Programs, _: &Profile, _: &dyn Fn(&str, &str)) -> anyhow::Result<&'a Suite> {
    refused()
}

/// The folder beside a plan in which its images travel.
pub const CARRIED_IMAGES: &str = "how-to-repeat.images";

#[expect(clippy::unused_self, reason = "as on Linux")]
impl super::Programs {
    pub(crate) fn first_lines(&self) -> anyhow::Result<Vec<String>> {
        refused()
    }

    pub(crate) fn substitutes(&self) -> &[String] {
        &[]
    }

    pub(crate) fn images(&self) -> super::Pins {
        self.choice.pins.clone().unwrap_or_default()
    }

    pub(crate) fn export_images(&self, _: &std::path::Path) -> anyhow::Result<()> {
        refused()
    }
}
