//! What a restore can use instead of a damaged file of a following backup: the file's *twin*, the follower's second copy.

use std::path::{Path, PathBuf};

use super::{damage, twins::TWIN_SUFFIX};
use crate::sqlite::{Options, RestoreOptions, open, values_beside, wal::spare::beside};

/// Another combination of files to restore from. The restore checks them.
pub(in crate::sqlite) struct Fallback {
    /// The backup or its twin.
    pub(in crate::sqlite) file: PathBuf,
    pub(in crate::sqlite) how: RestoreOptions,
    /// What is damaged, and what is taken in its place.
    pub(in crate::sqlite) warning: String,
}

impl Fallback {
    /// Returns the combinations to try, the most recent first. There are none unless a file is damaged or missing.
    pub(in crate::sqlite) fn candidates(backup: &Path, how: &RestoreOptions) -> Vec<Self> {
        let (twin, values) = (beside(backup, TWIN_SUFFIX), values_beside(backup));
        let values_twin = beside(&values, TWIN_SUFFIX);
        let try_values_twin = how.values.is_none() && !how.without_values && values_twin.exists();
        if !twin.exists() && !try_values_twin {
            return Vec::new();
        }
        let Some(damage) = find_damage(backup, try_values_twin.then_some(values.as_path())) else { return Vec::new() };
        let from_twin = format!("{damage}; its twin {} was restored, which may lack the last commits", twin.display());
        let mut fallbacks = vec![Self { file: twin.clone(), how: how.clone(), warning: from_twin.clone() }];
        if try_values_twin {
            let warning = format!("{damage}; the personal values are from {}", values_twin.display());
            let how = RestoreOptions { values: Some(values_twin), ..how.clone() };
            // The order becomes: the backup with the twin of the values, the backup's twin, and both twins.
            fallbacks.insert(0, Self { file: backup.to_owned(), how: how.clone(), warning });
            fallbacks.push(Self { file: twin, how, warning: from_twin });
        }
        fallbacks.retain(|fallback| fallback.file.exists());
        fallbacks
    }
}

/// Describes the first of the two files that is missing or damaged. `None` if both are sound, or cannot be checked.
fn find_damage(backup: &Path, values: Option<&Path>) -> Option<String> {
    if let Some(path) = [backup].into_iter().chain(values).find(|path| !path.exists()) {
        return Some(damage::describe_missing(path));
    }
    let read = |path: &Path| open::reader(path, &Options::default());
    if let Some(damage) = damage::describe(backup, read(backup).and_then(damage::check_backup)).ok()? {
        return Some(damage);
    }
    let values = values?;
    damage::describe(values, read(values).and_then(|file| damage::check_values(file, read(backup)?))).ok()?
}
