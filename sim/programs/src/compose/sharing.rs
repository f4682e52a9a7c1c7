//! Puts services that mount the same files on one machine, with one disk.
//!
//! Services that share a mount, directly or through others, form one group. An *installed* program runs from this machine's
//! files, without an image. Containers share exactly what both mount. Installed programs share the whole
//! disk except for `/tmp`, and share no bind mount.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    ComposeError, Project, drivers,
    installed_mounts::{check_targets, install},
    mounts::Mount,
    names,
    service::Service,
};
use crate::{
    program::Program,
    root::{MountSource, below},
};

/// A mount, with the index of its service.
pub(super) type ServiceMount<'a> = (usize, &'a Mount);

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

/// Gives one machine to all programs whose mounts share files. `group_of[n]` is the program after which the machine of `n` is named.
fn set_machines(all: &[ServiceMount<'_>], programs: &mut [Program], project: &mut Project) {
    let (mut group_of, mut is_shared) = ((0..programs.len()).collect::<Vec<_>>(), vec![false; programs.len()]);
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
            let (merged, kept) = (group_of[n], group_of[other]);
            group_of.iter_mut().filter(|group| **group == merged).for_each(|group| *group = kept);
        }
    }
    for n in (0..programs.len()).filter(|n| is_shared[*n]) {
        programs[n].spec.shared_machine = Some(names::of_machine(&programs[group_of[n]]));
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
