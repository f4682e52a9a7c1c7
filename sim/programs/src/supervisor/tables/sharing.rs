//! Finds out whether a test has opened an SQLite file that, outside the simulator, it would share with a service.

use std::{
    io,
    path::{Path, PathBuf},
};

use crate::{
    disk::MachineFiles,
    root::{MountSource, MountSpec, below},
    run_request::{Ending, Line},
    supervisor::Run,
    system::HostSpec,
    tables::copying::ServiceDisk,
};

impl Run<'_> {
    /// A test that has passed with a server of its own keeps its own copy of the file.
    pub(in crate::supervisor) fn report_service_disk_at_end(
        &mut self,
        test: &HostSpec,
        has_failed: bool,
    ) -> io::Result<()> {
        if self.tables.dumper.has_called_itself && !has_failed {
            Ok(())
        } else {
            self.report_service_disk(test, has_failed)
        }
    }

    /// Ends the recording if the test has to run on a service's disk, before that service can fail for lack of the test's rows.
    /// A test client that works with its own copy of the file keeps that copy.
    pub(super) fn report_service_disk(&mut self, test: &HostSpec, has_failed: bool) -> io::Result<()> {
        let dumper = &self.tables.dumper;
        let has_moved = self.specs.iter().any(|other| !other.is_test && other.machine == test.machine);
        let has_passed_with_hook = dumper.hook_databases.is_some() && !has_failed;
        if has_moved || dumper.files.is_empty() || has_passed_with_hook {
            return Ok(());
        }
        let names: Vec<&Path> = dumper.files.keys().map(Path::new).collect();
        let shared = self.machines.files(self.specs).iter().find_map(|files| service_disk(files, test, &names));
        let Some(disk) = shared else { return Ok(()) };
        self.end(Ending::Done);
        self.report(&Line::ServiceDisk(disk))
    }
}

/// Finds the disk of a service that has one of `names`, the SQLite files that the test has opened.
fn service_disk(files: &MachineFiles<'_>, test: &HostSpec, names: &[&Path]) -> Option<ServiceDisk> {
    // The candidates: a service, the path on its disk, and the mount that the test needs in order to see that, if any.
    let mut found = Vec::new();
    for host in files.hosts.iter().filter(|host| super::is_application(host.spec)) {
        for name in names {
            let is_mounted = |spec: &HostSpec| spec.mounts.iter().any(|mount| name.starts_with(&mount.target));
            let has_no_images = host.spec.root.is_none() && test.root.is_none();
            if has_no_images || (is_mounted(host.spec) && is_mounted(test)) {
                found.push((host.spec, files.path_of(host.index, name)?, None));
            }
            // A test without an image sees the real folders from which the service's mounts come.
            for (target, source) in binds(host.spec).filter(|_| test.root.is_none()) {
                let Ok(rest) = name.strip_prefix(source) else { continue };
                let folder = files.path_of(host.index, target)?;
                let mount = MountSpec::new(source.clone(), MountSource::Installed(folder.clone()));
                found.push((host.spec, below(&folder, rest), Some(mount)));
            }
        }
    }
    let (spec, _, mount) = found.into_iter().find(|(_, path, _)| files.has_own(path))?;
    Some(ServiceDisk { machine: spec.machine.clone(), mount })
}

/// The bind mounts and copies of a host, each as (path in the host, path on the real machine).
pub(in crate::supervisor) fn binds(spec: &HostSpec) -> impl Iterator<Item = (&PathBuf, &PathBuf)> {
    let mounted = spec.mounts.iter().filter_map(|mount| match &mount.source {
        MountSource::Bind(source) => Some((&mount.target, source)),
        _ => None,
    });
    mounted.chain(spec.copies.iter().map(|(target, source)| (target, source)))
}
