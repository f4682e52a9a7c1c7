//! What a command line or a saved plan says about how compose files are read.

use std::{
    collections::BTreeMap,
    fs, io,
    path::{Path, PathBuf},
};

use dacapo_core::text_file;
use dacapo_harness::{Plan, plan::ImagePin};

use super::{Compose, ComposeError};
use crate::images::{self, CARRIED_IMAGES, Sources};

/// How compose files are read.
#[doc(hidden)]
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct ComposeOptions {
    /// Each service that has an image runs it.
    pub images: bool,
    /// Archives of images, which count before those that the files name.
    pub archives: Vec<PathBuf>,
    /// These services run these images, and no other image is looked for.
    pub pins: Option<BTreeMap<String, ImagePin>>,
    /// The services of `pins` run today's images instead.
    pub renews: bool,
    /// The test in the place of that of the files. It may name a service.
    pub test: Option<String>,
    /// No image is fetched, so the programs that need one cannot run.
    pub is_outline: bool,
    /// Files of variables in the place of `.env`. Later ones count before earlier ones.
    pub env_files: Vec<PathBuf>,
    /// The name of a project that states none, in the place of that of its folder.
    pub default_name: Option<String>,
    /// Further names that binds leave out.
    pub uncopied: Vec<String>,
}

/// All that a [`Compose`] was read with.
#[derive(Debug, Clone, Default)]
pub(crate) struct Origin {
    files: Vec<PathBuf>,
    variables: Vec<(String, String)>,
    options: ComposeOptions,
}

impl Origin {
    pub(super) fn of(files: &[PathBuf], variables: &[(&str, &str)], options: &ComposeOptions) -> Self {
        let variables = variables.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        Self { files: files.to_vec(), variables, options: options.clone() }
    }

    /// Reads the files again, with another test.
    pub(crate) fn with_test(&self, test: &str) -> Result<Compose, ComposeError> {
        let variables: Vec<_> = self.variables.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect();
        Compose::read_as(
            &self.files,
            &variables,
            &ComposeOptions { test: Some(test.to_owned()), ..self.options.clone() },
        )
    }
}

impl Compose {
    /// Like [`read`](Self::read), with exactly the images that the plan in this file was found with. Nothing is built, and no
    /// tag is looked up.
    pub fn read_pinned(
        files: impl IntoIterator<Item = impl AsRef<Path>>,
        plan: impl AsRef<Path>,
    ) -> Result<Self, ComposeError> {
        let file = plan.as_ref();
        let pins = pins_in(file).map_err(|error| ComposeError(format!("cannot read {}: {error}", file.display())))?;
        let archives = vec![file.with_file_name(CARRIED_IMAGES)];
        Self::read_as(files, &[], &ComposeOptions { pins: Some(pins), archives, ..ComposeOptions::default() })
    }

    /// What each service runs, in a line.
    #[doc(hidden)]
    pub fn runs(&self) -> &[String] {
        &self.choice_report.lines
    }

    /// A sentence for each service that runs something else, because its image failed to come.
    #[doc(hidden)]
    pub fn substitutes(&self) -> &[String] {
        &self.choice_report.substitutes
    }

    /// The images of its services.
    #[doc(hidden)]
    pub fn images(&self) -> BTreeMap<String, ImagePin> {
        images::pins(&self.programs)
    }

    /// Writes them into a folder.
    #[doc(hidden)]
    pub fn export_images(&self, folder: &Path) -> io::Result<()> {
        Sources::new(self.choice_report.places.clone())?.export(self.images().values(), folder)
    }
}

/// The images of the plan in a file.
pub(crate) fn pins_in(file: &Path) -> io::Result<BTreeMap<String, ImagePin>> {
    Ok(Plan::from_json(&text_file::decode(&fs::read(file)?)?).map_err(io::Error::other)?.details().images)
}
