//! The compose files of programs, read once with their images: those of today, or those that a plan pins.

use std::path::{Path, PathBuf};

use dacapo_programs::{Compose, ComposeError, ComposeOptions};

use super::{Pins, Programs};
use crate::{exit::Usage, sim_command::repeat};

impl Programs {
    /// Its compose files. The first call builds, pulls and unpacks their images.
    pub(super) fn compose(&self) -> anyhow::Result<Option<&Compose>> {
        let files = &self.arguments.compose;
        let read = || self.cache.compose.get_or_init(|| Compose::read_as(files, &[], &self.options())).as_ref();
        (!files.is_empty()).then(read).transpose().map_err(|error| Usage::error(error.to_string()))
    }

    /// Reads its compose files without any image.
    pub(super) fn outline(&self) -> Result<Compose, ComposeError> {
        let mut options = self.options();
        options.is_outline = true;
        Compose::read_as(&self.arguments.compose, &[], &options)
    }

    /// What each service runs, and what differs from containers.
    pub(crate) fn first_lines(&self) -> anyhow::Result<Vec<String>> {
        let Some(compose) = self.compose()? else { return Ok(Vec::new()) };
        let runs = Some(compose.runs().join("; ")).filter(|runs| !runs.is_empty());
        Ok(runs.into_iter().chain(compose.notes().iter().map(|note| format!("note: {note}"))).collect())
    }

    /// What runs in the place of images that failed to come, in sentences.
    pub(crate) fn substitutes(&self) -> &[String] {
        self.compose().ok().flatten().map(Compose::substitutes).unwrap_or_default()
    }

    /// The images that its services run.
    pub(crate) fn images(&self) -> Pins {
        self.compose().ok().flatten().map(Compose::images).unwrap_or_default()
    }

    /// Writes them into a folder.
    pub(crate) fn export_images(&self, folder: &Path) -> anyhow::Result<()> {
        Ok(self.compose()?.map_or(Ok(()), |compose| compose.export_images(folder))?)
    }

    fn options(&self) -> ComposeOptions {
        let (arguments, mut options) = (&self.arguments, ComposeOptions::default());
        options.archives =
            self.choice.archives.iter().cloned().chain(arguments.images_from.iter().map(PathBuf::from)).collect();
        (options.images, options.pins, options.test) =
            (arguments.images, self.choice.pins.clone(), arguments.test.clone());
        (options.renews, options.is_outline) = (self.choice.renews, self.choice.is_outline);
        options.env_files = arguments.env_file.iter().map(PathBuf::from).collect();
        if let Some(report) = repeat::report_here() {
            (options.default_name, options.uncopied) = (Some(report.project), report.own_files);
        }
        options
    }
}
