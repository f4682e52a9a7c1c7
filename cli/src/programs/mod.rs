//! Finished programs as the services of a simulation: `--program NAME=COMMAND`, and `--compose FILE`.

mod discovery;
mod files;
mod flags;
#[cfg(target_os = "linux")]
mod folds;
#[cfg(target_os = "linux")]
mod hosted;
mod ignore_file;
#[cfg(target_os = "linux")]
mod images;
#[cfg(target_os = "linux")]
mod mocks;
mod name;
#[cfg(target_os = "linux")]
mod setup;
#[cfg(not(target_os = "linux"))]
#[path = "missing.rs"]
mod setup;
mod surroundings;

use std::collections::BTreeMap;
use std::{path::PathBuf, sync::OnceLock};

use dacapo_harness::{plan::ImagePin, simulation::Acceptance};
pub(crate) use discovery::compose_files;
pub(crate) use flags::ProgramArguments;
pub(crate) use setup::{
    Attended, CARRIED_IMAGES, Suite, can_meet, container_tool, draw, learning_progress, left_out_of, properties,
    runner, scenario, suite, trial_properties, try_one, verify_branches, visible, warnings,
};

use crate::sim_command::ShapeArguments;

/// Images by the names of their services.
pub(crate) type Pins = BTreeMap<String, ImagePin>;

/// Which images programs run. By default those that their compose files name today.
#[derive(Debug, Clone, Default)]
#[cfg_attr(not(target_os = "linux"), allow(dead_code, reason = "no program runs"))]
pub(crate) struct ImageChoice {
    /// Those of a saved plan.
    pub(crate) pins: Option<Pins>,
    /// The services of `pins` run today's images instead.
    pub(crate) renews: bool,
    /// Further archives, which are no part of the scenario.
    pub(crate) archives: Vec<PathBuf>,
    /// None is fetched, since nothing will run.
    pub(crate) is_outline: bool,
}

impl ImageChoice {
    pub(crate) fn pinned(pins: Pins) -> Self {
        Self { pins: Some(pins), ..Self::default() }
    }
}

/// The programs of a scenario, as flags name them.
#[derive(Debug, Clone)]
pub(crate) struct Programs {
    /// As it was read: a plan fits only the scenario of its very name.
    pub(crate) name: String,
    pub(crate) arguments: ProgramArguments,
    pub(crate) workload: Option<PathBuf>,
    choice: ImageChoice,
    #[cfg_attr(not(target_os = "linux"), allow(dead_code, reason = "no program runs"))]
    cache: setup::Cache,
    has_composed_test: OnceLock<bool>,
}

/// What compose files say besides their programs.
#[derive(Debug, Default)]
pub(crate) struct ComposeSettings {
    /// The size of a run and its faults, where no flag says otherwise.
    pub(crate) shape: ShapeArguments,
    /// Why they cannot be read. All else is empty then.
    pub(crate) mistake: Option<String>,
    pub(crate) accepted: Vec<Acceptance>,
    /// The names of the variables that they read.
    pub(crate) variables: Vec<String>,
    /// They name a test to record.
    has_test: bool,
    /// They have an `x-dacapo`, at the top or in a service.
    pub(crate) has_own_keys: bool,
    date_us: Option<u64>,
    /// Notes on values that services get otherwise than they are written.
    pub(crate) values: Vec<String>,
    /// The name of their project.
    pub(crate) name: Option<String>,
    files: Vec<PathBuf>,
    links: Vec<PathBuf>,
    contexts: Vec<PathBuf>,
}

impl Programs {
    /// Whether a recorded test asks them. Flags that name others who ask count before the compose files.
    pub(crate) fn has_test(&self) -> bool {
        self.arguments.test.is_some()
            || self.workload.is_none()
                && self.arguments.client.is_empty()
                && *self.has_composed_test.get_or_init(|| self.compose_settings().has_test)
    }

    /// Whether others start the same programs, and have them asked in the same way. Variables and images may differ.
    pub(crate) fn is_like(&self, other: &Self) -> bool {
        let files =
            |it: &Self| it.arguments.compose.iter().map(|file| std::path::absolute(file).ok()).collect::<Vec<_>>();
        let (own, others) = (&self.arguments, &other.arguments);
        (files(self), &own.program, &own.client, &own.with_bus, &own.services, &self.workload)
            == (files(other), &others.program, &others.client, &others.with_bus, &others.services, &other.workload)
    }

    /// The line that tells at which date their runs begin.
    pub(crate) fn date_line(&self) -> String {
        let date =
            dacapo_harness::plan::show_date(self.arguments.date_us().or_else(|| self.compose_settings().date_us));
        format!("runs begin at {date}; --date sets another time")
    }

    /// What its compose files say besides their programs. What is wrong with them is told when its scenario is made.
    pub(crate) fn compose_settings(&self) -> ComposeSettings {
        setup::compose_settings(self)
    }

    /// These programs with other images.
    pub(crate) fn with_images(self, choice: ImageChoice) -> Self {
        Self { choice, cache: setup::Cache::default(), ..self }
    }
}
