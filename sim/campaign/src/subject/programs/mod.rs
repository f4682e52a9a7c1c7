//! Runs unmodified programs as the services of a simulation: `--program NAME=COMMAND`, and `--compose FILE`.

mod discovery;
mod files;
mod flags;
#[cfg(target_os = "linux")]
mod folds;
#[cfg(target_os = "linux")]
mod hosted;
pub(crate) mod ignore_file;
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

use std::{collections::BTreeMap, path::PathBuf, sync::OnceLock};

use dacapo_harness::{findings::acceptance::Acceptance, plans::plan::ImagePin};
pub(crate) use discovery::compose_files;
pub use flags::ProgramArguments;
pub(crate) use setup::{
    Attended, Suite, can_meet, draw, learning_progress, left_out_of, properties, runner, scenario, suite,
    trial_properties, verify_branches, visible, warnings,
};
pub use setup::{CARRIED_IMAGES, container_tool, try_one};

use crate::subject::profile::ShapeArguments;

/// The pinned image of each service, by the service's name.
pub type Pins = BTreeMap<String, ImagePin>;

/// Selects the images that programs run. The default is the images that their compose files currently name.
#[derive(Debug, Clone, Default)]
#[cfg_attr(not(target_os = "linux"), allow(dead_code, reason = "no program runs"))]
pub struct ImageChoice {
    /// The images that a saved plan has pinned.
    pub pins: Option<Pins>,
    /// Whether the services in `pins` run their current images instead of the pinned ones.
    pub renews_pins: bool,
    /// Additional image archives, which are not part of the scenario.
    pub archives: Vec<PathBuf>,
    /// Whether the scenario is only described and will not run, so that no image is fetched.
    pub is_outline: bool,
}

impl ImageChoice {
    pub fn pinned(pins: Pins) -> Self {
        Self { pins: Some(pins), ..Self::default() }
    }
}

/// The programs of a scenario, as flags name them.
#[derive(Debug, Clone)]
pub struct Programs {
    /// The scenario's name, exactly as it was read, because a plan fits only a scenario with the identical name.
    pub(crate) name: String,
    pub(crate) arguments: ProgramArguments,
    pub(crate) workload: Option<PathBuf>,
    choice: ImageChoice,
    #[cfg_attr(not(target_os = "linux"), allow(dead_code, reason = "no program runs"))]
    cache: setup::Cache,
    compose_has_test: OnceLock<bool>,
}

/// The settings in compose files, apart from the programs that they define.
#[derive(Debug, Default)]
pub struct ComposeSettings {
    /// The size of a run and its faults, where no flag says otherwise.
    pub shape: ShapeArguments,
    /// Why the files cannot be read. All other fields are empty then.
    pub(crate) error: Option<String>,
    pub(crate) accepted: Vec<Acceptance>,
    /// The names of the variables that the files read.
    pub(crate) variables: Vec<String>,
    /// Whether the files name a test to record.
    has_test: bool,
    /// Whether the files have an `x-dacapo` key, at the top or in a service.
    pub(crate) has_dacapo_keys: bool,
    date_us: Option<u64>,
    /// The name of the compose project.
    pub(crate) name: Option<String>,
    /// The compose files, and the local paths that they name.
    files: Vec<PathBuf>,
    /// The symbolic links that lead to those paths.
    links: Vec<PathBuf>,
    contexts: Vec<PathBuf>,
}

impl Programs {
    /// Whether a recorded test sends the requests. A workload or a `--client` overrides a test in the compose files.
    pub(crate) fn has_test(&self) -> bool {
        let has_other_requests = self.workload.is_some() || !self.arguments.client.is_empty();
        let compose_has_test = || *self.compose_has_test.get_or_init(|| self.compose_settings().has_test);
        self.arguments.test.is_some() || (!has_other_requests && compose_has_test())
    }

    /// Whether `other` starts the same programs, with the same clients and workload. Variables and images may differ.
    pub(crate) fn has_same_setup(&self, other: &Self) -> bool {
        let files =
            |it: &Self| it.arguments.compose.iter().map(|file| std::path::absolute(file).ok()).collect::<Vec<_>>();
        let (own, others) = (&self.arguments, &other.arguments);
        (files(self), &own.program, &own.client, &own.with_bus, &own.services, &self.workload)
            == (files(other), &others.program, &others.client, &others.with_bus, &others.services, &other.workload)
    }

    /// Returns the line of output that says at which date the runs begin.
    pub(crate) fn date_line(&self) -> String {
        let date = dacapo_harness::plans::plan::show_date(
            self.arguments.date_us().or_else(|| self.compose_settings().date_us),
        );
        format!("runs begin at {date}; --date sets another time")
    }

    /// Returns the settings of the compose files. Errors in the files are reported later, when the scenario is built.
    pub(crate) fn compose_settings(&self) -> ComposeSettings {
        setup::compose_settings(self)
    }

    /// These programs with other images.
    pub(crate) fn with_images(self, choice: ImageChoice) -> Self {
        Self { choice, cache: setup::Cache::default(), ..self }
    }
}
