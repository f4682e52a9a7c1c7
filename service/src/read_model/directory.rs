//! Where read models keep their files.

use std::{
    fs,
    path::PathBuf,
    sync::{Arc, OnceLock},
};

use dacapo_core::uri::encoded;
use tempfile::TempDir;

/// Linux keeps this directory in memory, so the syncs of a simulation cost nothing there.
const IN_MEMORY: &str = "/dev/shm";

/// The root of the directories of read models. By default it is created at its first use, and deleted with its last clone.
#[doc(hidden)]
#[derive(Debug, Clone, Default)]
pub struct DataDirectory {
    persistent: Option<PathBuf>,
    temporary: Arc<OnceLock<std::io::Result<TempDir>>>,
}

impl DataDirectory {
    #[cfg(feature = "net")]
    pub(crate) fn at(path: PathBuf) -> Self {
        Self { persistent: Some(path), ..Self::default() }
    }

    /// Creates the directory for these names of a service, an instance and a read model.
    pub(crate) fn create(&self, names: [&str; 3]) -> Result<PathBuf, String> {
        let mut path = self.root()?;
        // A name may have slashes and dots.
        path.extend(names.map(|name| encoded(name).replace('.', "%2E")));
        fs::create_dir_all(&path).map_err(|error| {
            format!("cannot make {}: {error}; name another place by `ServiceRunner::data_directory`", path.display())
        })?;
        Ok(path)
    }

    fn root(&self) -> Result<PathBuf, String> {
        if let Some(path) = &self.persistent {
            return Ok(path.clone());
        }
        let create = || TempDir::with_prefix_in("dacapo-", IN_MEMORY).or_else(|_| TempDir::with_prefix("dacapo-"));
        match self.temporary.get_or_init(create) {
            Ok(directory) => Ok(directory.path().to_owned()),
            Err(error) => Err(format!("cannot make a temporary directory: {error}; set TMPDIR")),
        }
    }
}
