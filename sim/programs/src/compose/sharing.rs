//! Puts services that mount the same files on one machine, with one disk.
//!
//! Containers share exactly what both mount. Installed programs share the whole disk except for `/tmp`, and share no bind mount.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
};

use super::{ComposeError, Project, drivers, mounts::Mount, names, service::Service};
use crate::{
    program::{Program, ProgramSpec},
    root::{MountSource, below},
};

/// A mount, with the index of its service.
type ServiceMount<'a> = (usize, &'a Mount);

/// Assigns the programs of these services to their machines, and sets up the mounts of the installed ones.
pub(super) fn join(services: &[Service], programs: &mut [Program], project: &mut Project) -> Result<(), ComposeError> {
    let all: Vec<ServiceMount<'_>> =
        services.iter().enumerate().flat_map(|(n, service)| service.mounts.iter().map(move |it| (n, it))).collect();
    set_machines(&all, programs, project);
    let installed: Vec<_> = all.into_iter().filter(|(n, _)| programs[*n].spec.root.is_none()).collect();
    check_targets(&installed, programs)?;
    let (mut homes, mut writable) = (BTreeMap::new(), BTreeSet::new());
    for (n, mount) in installed {
        let spec = &mut programs[n].spec;
        if mount.spec.is_read_only && !mount.is_secret {
            writable.insert(format!("{} ({})", mount.target.display(), spec.service));
        }
        install(mount, spec, &mut homes, project);
    }
    add_note(project, "read-only in a container, but writable for an installed program", writable);
    for (service, Program { spec }) in services.iter().zip(&mut *programs) {
        spec.uncopied.clone_from(&project.uncopied);
        if spec.root.is_none() && super::mounts::is_read_only(service) {
            project.ignored.entry("read_only".to_owned()).or_default().insert(service.name.to_string());
        }
        // A container finds a volume where an installed program of its machine stores it.
        for mount in &mut spec.mounts {
            let MountSource::Volume(path) = &mount.source else { continue };
            if let Some(path) = homes.iter().find_map(|(name, home)| Some(below(home, path.strip_prefix(name).ok()?))) {
                mount.source = MountSource::Installed(path);
            }
        }
    }
    drivers::apply(services, programs, project);
    Ok(())
}

/// Gives one machine to all programs whose mounts share files. `machines[n]` is the program after which that of `n` is named.
fn set_machines(all: &[ServiceMount<'_>], programs: &mut [Program], project: &mut Project) {
    let (mut machines, mut is_shared) = ((0..programs.len()).collect::<Vec<_>>(), vec![false; programs.len()]);
    let (mut copied, mut joined) = (BTreeSet::new(), BTreeSet::new());
    for (index, &(n, mount)) in all.iter().enumerate().filter(|(_, (_, mount))| !mount.is_secret) {
        for &(other, earlier) in
            all[..=index].iter().filter(|(_, it)| !it.is_secret && it.spec.shares_with(&mount.spec))
        {
            let both = [(&programs[n].spec, mount), (&programs[other].spec, earlier)];
            // Each mount is also compared with itself, since the replicas of its service share it.
            if other == n && programs[n].spec.instances == 1 {
                continue;
            }
            if matches!(mount.spec.source, MountSource::Bind(_)) {
                let named = both.map(|(spec, mount)| format!("{} ({})", mount.target.display(), spec.service));
                if both.iter().any(|(spec, _)| spec.root.is_none()) {
                    copied.extend(named);
                    continue;
                }
                joined.extend(named);
            }
            (is_shared[n], is_shared[other]) = (true, true);
            let (old, new) = (machines[n], machines[other]);
            machines.iter_mut().filter(|machine| **machine == old).for_each(|machine| *machine = new);
        }
    }
    for n in (0..programs.len()).filter(|n| is_shared[*n]) {
        programs[n].spec.shared_machine = Some(names::of_machine(&programs[machines[n]]));
        programs[n].spec.has_own_tmp = true;
    }
    add_note(project, "binds that containers share, and of which an installed program has a copy", copied);
    add_note(
        project,
        "hosts that share a writable bind have one disk and lose their power together, also clients and spared ones",
        joined,
    );
}

fn add_note(project: &mut Project, what: &str, list: BTreeSet<String>) {
    if !list.is_empty() {
        project.notes.push(format!("{what}: {}", Vec::from_iter(list).join(", ")));
    }
}

/// Installed programs of one machine cannot have different things at one path.
fn check_targets(installed: &[ServiceMount<'_>], programs: &[Program]) -> Result<(), ComposeError> {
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
fn install(mount: &Mount, spec: &mut ProgramSpec, homes: &mut BTreeMap<PathBuf, PathBuf>, project: &mut Project) {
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
