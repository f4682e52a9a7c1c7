//! Gives an installed program what its service mounts. It has no image, so its volumes and binds are folders, copies and links on its disk.

use std::{collections::BTreeMap, path::PathBuf};

use super::{ComposeError, Project, mounts::Mount, sharing::ServiceMount};
use crate::{
    program::{Program, ProgramSpec},
    root::MountSource,
};

/// Installed programs of one machine cannot have different things at one path.
pub(super) fn check_targets(installed: &[ServiceMount<'_>], programs: &[Program]) -> Result<(), ComposeError> {
    let mut first = BTreeMap::new();
    for &(n, mount) in installed.iter().filter(|(_, mount)| !needs_table(mount)) {
        let Some(machine) = &programs[n].spec.shared_machine else { continue };
        let (other, source) = *first.entry((machine, &mount.target)).or_insert((n, &mount.spec.source));
        if *source != mount.spec.source {
            return Err(mount.field.error(format!(
                "mounts something else at {} than `{}` does; services that share a volume have one disk, so use another \
                 directory",
                mount.target.display(),
                programs[other].name()
            )));
        }
    }
    Ok(())
}

/// Whether an installed program needs an entry in its mount table for this: a tmpfs, or a subpath of a volume.
fn needs_table(mount: &Mount) -> bool {
    match &mount.spec.source {
        MountSource::Volume(path) => path.iter().count() > 1,
        source => *source == MountSource::Memory,
    }
}

/// Sets up a mount for an installed program. A volume is stored where the first such program mounts it, which `homes` records.
/// If another mounts it elsewhere, a symbolic link leads there.
pub(super) fn install(
    mount: &Mount,
    spec: &mut ProgramSpec,
    homes: &mut BTreeMap<PathBuf, PathBuf>,
    project: &mut Project,
) {
    let target = mount.target.clone();
    match &mount.spec.source {
        _ if needs_table(mount) => {
            // This mount replaces a stand-in's own volume.
            spec.volumes.retain(|volume| *volume != target);
            spec.mounts.push(crate::root::MountSpec::new(target, mount.spec.source.clone()));
        }
        MountSource::Text(text) => spec.files.push((target, text.clone().into())),
        MountSource::Volume(name) => match homes.entry(name.clone()).or_insert_with(|| target.clone()) {
            home if *home == target => spec.volumes.push(target),
            home => spec.links.push((target, home.clone())),
        },
        MountSource::Bind(source) if source.exists() => {
            spec.volumes.extend(source.is_dir().then(|| target.clone()));
            spec.copies.push((target, source.clone()));
            project.files.push(source.clone());
        }
        // As in Docker, a bind of what does not exist is an empty folder.
        _ => spec.volumes.push(target),
    }
}
