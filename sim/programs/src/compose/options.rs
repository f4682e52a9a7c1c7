//! The options with which compose files are read. They come from a command line or a saved plan.

use std::{
    collections::BTreeMap,
    fs, io,
    path::{Path, PathBuf},
};

use dacapo_core::text_file;
use dacapo_harness::{Plan, plans::plan::ImagePin};

use super::{Compose, ComposeError};
use crate::images::{self, CARRIED_IMAGES, Sources};

/// How compose files are read.
#[doc(hidden)]
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct ComposeOptions {
    /// Whether each service that has an image runs it.
    pub images: bool,
    /// Archives of images, which take precedence over those that the files name.
    pub archives: Vec<PathBuf>,
    /// The exact image of each of these services. If this is set, no other image is looked up.
    pub pins: Option<BTreeMap<String, ImagePin>>,
    /// Whether the services of `pins` run their current images instead of the pinned ones.
    pub renews: bool,
    /// A test that replaces the one in the files. It may name a service.
    pub test: Option<String>,
    /// Whether to read the files without fetching any image. The programs that need one then cannot run.
    pub is_outline: bool,
    /// Files of variables that replace `.env`. Later ones override earlier ones.
    pub env_files: Vec<PathBuf>,
    /// The name of a project that states none. It replaces the name of its folder.
    pub default_name: Option<String>,
    /// Further names of folders that bind mounts leave out.
    pub uncopied: Vec<String>,
}

/// The files, variables and options that a [`Compose`] was read with.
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

    /// A line for each service, which says what it runs.
    #[doc(hidden)]
    pub fn runs(&self) -> &[String] {
        &self.choice_report.lines
    }

    /// A sentence for each service that runs something else, because its image could not be obtained.
    #[doc(hidden)]
    pub fn substitutes(&self) -> &[String] {
        &self.choice_report.substitutes
    }

    /// The images of its services.
    #[doc(hidden)]
    pub fn images(&self) -> BTreeMap<String, ImagePin> {
        images::pins(&self.programs)
    }

    /// Writes the images of its services into a folder.
    #[doc(hidden)]
    pub fn export_images(&self, folder: &Path) -> io::Result<()> {
        Sources::new(self.choice_report.places.clone())?.export(self.images().values(), folder)
    }
}

/// Reads the pinned images from a saved plan.
pub(crate) fn pins_in(file: &Path) -> io::Result<BTreeMap<String, ImagePin>> {
    Ok(Plan::from_json(&text_file::decode(&fs::read(file)?)?).map_err(io::Error::other)?.details.images)
}
