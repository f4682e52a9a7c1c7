//! What a restore can take in the place of a damaged file of a following backup.

use std::path::{Path, PathBuf};

use super::{damage, twins::NEXT};
use crate::sqlite::{Options, RestoreOptions, open, values_beside, wal::spare::beside};

/// Other files to restore from. The restore checks them.
pub(in crate::sqlite) struct Fallback {
    /// The backup or its twin.
    pub(in crate::sqlite) file: PathBuf,
    pub(in crate::sqlite) how: RestoreOptions,
    /// What is damaged, and what is taken in its place.
    pub(in crate::sqlite) warning: String,
}

impl Fallback {
    /// Returns what to try, the most current first; nothing unless a file is damaged or missing.
    pub(in crate::sqlite) fn all(backup: &Path, how: &RestoreOptions) -> Vec<Self> {
        let (twin, values) = (beside(backup, NEXT), values_beside(backup));
        let values_twin = beside(&values, NEXT);
        let takes_values = how.values.is_none() && !how.without_values && values_twin.exists();
        if !twin.exists() && !takes_values {
            return Vec::new();
        }
        let Some(damage) = damage_of(backup, takes_values.then_some(values.as_path())) else { return Vec::new() };
        let from_twin = format!("{damage}; its twin {} was restored, which may lack the last commits", twin.display());
        let mut all = vec![Self { file: twin.clone(), how: how.clone(), warning: from_twin.clone() }];
        if takes_values {
            let warning = format!("{damage}; the personal values are from {}", values_twin.display());
            let how = RestoreOptions { values: Some(values_twin), ..how.clone() };
            all.insert(0, Self { file: backup.to_owned(), how: how.clone(), warning });
            all.push(Self { file: twin, how, warning: from_twin });
        }
        all.retain(|fallback| fallback.file.exists());
        all
    }
}

fn damage_of(backup: &Path, values: Option<&Path>) -> Option<String> {
    if let Some(path) = [backup].into_iter().chain(values).find(|path| !path.exists()) {
        return Some(damage::missing(path));
    }
    let read = |path: &Path| open::reader(path, &Options::default());
    if let Some(damage) = damage::describe(backup, read(backup).and_then(damage::check_backup)).ok()? {
        return Some(damage);
    }
    let values = values?;
    damage::describe(values, read(values).and_then(|file| damage::check_values(file, read(backup)?))).ok()?
}
