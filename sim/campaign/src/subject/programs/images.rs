//! Reads the compose files of programs once, with their images: either the current ones, or those that a plan pins.

use std::path::{Path, PathBuf};

use dacapo_programs::{Compose, ComposeError, ComposeOptions};
use dacapo_terminal::exit::Usage;

use super::{Pins, Programs};
use crate::output::repeat;

impl Programs {
    /// Returns the parsed compose files, if there are any. The first call builds, pulls and unpacks their images.
    pub(super) fn compose(&self) -> anyhow::Result<Option<&Compose>> {
        let files = &self.arguments.compose;
        if files.is_empty() {
            return Ok(None);
        }
        let read = self.cache.compose.get_or_init(|| Compose::read_as(files, &[], &self.compose_options()));
        read.as_ref().map(Some).map_err(|error| Usage::error(error.to_string()))
    }

    /// Reads the compose files without fetching any image.
    pub(super) fn outline(&self) -> Result<Compose, ComposeError> {
        let mut options = self.compose_options();
        options.is_outline = true;
        Compose::read_as(&self.arguments.compose, &[], &options)
    }

    /// Returns the first lines of output: what each service runs, and notes on what differs from real containers.
    pub(crate) fn first_lines(&self) -> anyhow::Result<Vec<String>> {
        let Some(compose) = self.compose()? else { return Ok(Vec::new()) };
        let runs = Some(compose.runs().join("; ")).filter(|runs| !runs.is_empty());
        Ok(runs.into_iter().chain(compose.notes().iter().map(|note| format!("note: {note}"))).collect())
    }

    /// Returns sentences that say what runs in place of images that could not be fetched.
    pub(crate) fn substitutes(&self) -> &[String] {
        self.compose().ok().flatten().map_or_default(Compose::substitutes)
    }

    /// The images that its services run.
    pub(crate) fn images(&self) -> Pins {
        self.compose().ok().flatten().map_or_default(Compose::images)
    }

    /// Writes the services' images into `folder`.
    pub(crate) fn export_images(&self, folder: &Path) -> anyhow::Result<()> {
        Ok(self.compose()?.map_or(Ok(()), |compose| compose.export_images(folder))?)
    }

    fn compose_options(&self) -> ComposeOptions {
        let arguments = &self.arguments;
        let mut options = ComposeOptions::default();
        options.archives =
            self.choice.archives.iter().cloned().chain(arguments.images_from.iter().map(PathBuf::from)).collect();
        options.images = arguments.images;
        options.pins.clone_from(&self.choice.pins);
        options.test.clone_from(&arguments.test);
        options.renews = self.choice.renews_pins;
        options.is_outline = self.choice.is_outline;
        options.env_files = arguments.env_file.iter().map(PathBuf::from).collect();
        // In the folder of a report, the project keeps its name, and the report's own files are not copied to hosts.
        if let Some(report) = repeat::report_here() {
            options.default_name = Some(report.project);
            options.uncopied = report.own_files;
        }
        options
    }
}
