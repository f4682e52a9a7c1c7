//! The machines of a run: each has a disk, and one or more hosts.

use std::{
    cell::{RefCell, RefMut},
    collections::BTreeMap,
    io,
    path::Path,
    rc::Rc,
};

use dacapo_core::{NodeName, digest::digest_of};
use dacapo_harness::runs::engine::disk_faults::DiskFaults;
use dacapo_preload::life::Life;

use crate::{
    disk::{Disk, Impairment, MachineFiles, RunFolder, Setup, SharedDisk, View, Viewer},
    prepared,
    run_request::{Bytecode, Preparation, RunRequest, prepared_hosts},
    system::{HostSpec, Presence},
};

/// The disks of a run, by machine name. They are stored in a temporary folder that is removed with them.
pub(super) struct Machines {
    folder: RunFolder,
    disks: BTreeMap<String, SharedDisk>,
    views: BTreeMap<NodeName, View>,
    seed: u64,
    can_lose_power: bool,
}

impl Machines {
    pub(super) fn new(seed: u64, can_lose_power: bool) -> io::Result<Self> {
        Ok(Self { folder: RunFolder::new()?, disks: BTreeMap::new(), views: BTreeMap::new(), seed, can_lose_power })
    }

    /// Makes the disks draw from another seed. They give up their journals if they will not lose power.
    pub(super) fn continue_with(&mut self, seed: u64, can_lose_power: bool) -> io::Result<()> {
        (self.seed, self.can_lose_power) = (seed, can_lose_power);
        for (machine, disk) in &self.disks {
            disk.borrow_mut().continue_with(digest_of(seed, machine.as_str()), can_lose_power)?;
        }
        Ok(())
    }

    /// The real folder of all disks.
    pub(super) fn folder(&self) -> &Path {
        &self.folder.path
    }

    /// The disk of a machine. An empty one is created on first use.
    pub(super) fn disk(&mut self, machine: &str) -> io::Result<RefMut<'_, Disk>> {
        if !self.disks.contains_key(machine) {
            let seed = digest_of(self.seed, machine);
            let disk = Disk::new(self.folder.path.join(machine), seed, self.can_lose_power)?;
            self.disks.insert(machine.to_owned(), Rc::new(RefCell::new(disk)));
        }
        self.disks.get(machine).map(|disk| disk.borrow_mut()).ok_or_else(|| io::Error::other("no disk"))
    }

    /// Fills each disk with the files that its programs start with.
    pub(super) fn populate(&mut self, request: &RunRequest) -> io::Result<()> {
        let prepared = prepared_hosts(&request.system.hosts);
        let hosts = if request.prepares() { prepared } else { &request.system.hosts };
        // The disks are laid out as they were prepared, without an added replica.
        let regular = request.system.hosts.iter().take_while(|host| host.presence != Presence::Added).count();
        for (n, host) in hosts.iter().enumerate().filter(|(_, host)| host.presence != Presence::Absent) {
            let is_first = !self.disks.contains_key(&host.machine);
            let mut disk = self.disk(&host.machine)?;
            // The saved disk to begin with: the result of the preparation, or else that of an earlier one.
            let saved = match &request.preparation {
                Preparation::Made(result) if n < prepared.len() => Some(prepared::disk_in(result, &host.machine)),
                _ => host.first_start.earlier_disk().cloned(),
            };
            if let Some(saved) = saved.as_ref().filter(|_| is_first) {
                disk.load(saved).map_err(|error| {
                    io::Error::new(error.kind(), format!("cannot give {} to {}: {error}", saved.display(), host.name))
                })?;
            }
            let setup = Setup::new(&mut disk, host, &request.system.hosts[..regular], saved.is_some());
            let view = setup.finish(!request.prepares())?;
            if let Bytecode::Given(folder) = &request.bytecode
                && host.is_precompiled(&request.plan.details.precompiled)
            {
                disk.load_bytecode(&folder.join(host.service.as_str()))?;
            }
            drop(disk);
            self.views.insert(host.name.clone(), view);
        }
        Ok(())
    }

    /// Renews the in-memory files of a host, before a new incarnation starts.
    pub(super) fn renew(&mut self, machine: &str, host: &NodeName, incarnation: u64) -> io::Result<()> {
        self.disk(machine)?;
        let both = self.views.get_mut(host).zip(self.disks.get(machine));
        both.map_or(Ok(()), |(view, disk)| view.renew_memory(&mut disk.borrow_mut(), incarnation))
    }

    /// The path under which a host sees a file of its disk, or `None` if the host has not mounted it.
    pub(super) fn name_of(&self, host: &NodeName, path: &str) -> Option<String> {
        Some(self.views.get(host)?.name_of(path.as_ref())?.display().to_string())
    }

    /// Whether a host has no image and no mounts.
    pub(super) fn is_plain(&self, host: &NodeName) -> bool {
        self.views.get(host).is_some_and(View::is_plain)
    }

    /// The files of each machine.
    pub(super) fn files<'a>(&self, hosts: &'a [HostSpec]) -> Vec<MachineFiles<'a>> {
        let viewer = |(index, spec): (usize, &'a HostSpec)| {
            Some(Viewer { index, spec, view: self.views.get(&spec.name)?.clone() })
        };
        let mut all = Vec::new();
        for (machine, disk) in &self.disks {
            let own = hosts.iter().enumerate().filter(|(_, host)| host.machine == *machine);
            all.push(MachineFiles { disk: Rc::clone(disk), hosts: own.filter_map(viewer).collect() });
        }
        all
    }

    /// Copies the files of a host to a real folder.
    pub(super) fn export(&self, host: &HostSpec, to: &Path) -> io::Result<()> {
        let both = self.views.get(&host.name).zip(self.disks.get(&host.machine));
        both.map_or(Ok(()), |(view, disk)| disk.borrow().export(view, to))
    }

    /// The error for an `errno` that the preloaded library got in the real folder of a host. 0 stands for a short write.
    pub(super) fn failure(&self, host: &str, errno: u32) -> io::Error {
        if errno == libc::EPERM as u32 {
            let parent = self.folder.parent().display();
            return io::Error::other(format!(
                "{host} cannot execute a file of its disk, since the real {parent} forbids that; set TMPDIR to a directory \
                 that is not mounted with noexec"
            ));
        }
        let error = io::Error::from_raw_os_error(if errno == 0 { libc::ENOSPC } else { errno as i32 });
        io::Error::new(error.kind(), format!("cannot keep what {host} writes: {error}"))
    }

    /// The text of an error that has ended the run, with advice if the real disk is full.
    pub(super) fn explain(&self, error: &io::Error) -> String {
        if !is_out_of_space(error) {
            return error.to_string();
        }
        format!(
            "{error}; the simulated disks are in the real {}. Make room there, run fewer seeds at once, or set TMPDIR to a \
             directory with more room",
            self.folder.parent().display()
        )
    }

    /// Does housekeeping on the journals of all disks. Call it only while no process runs.
    pub(super) fn tidy(&mut self, now_ns: u64) -> io::Result<()> {
        self.disks.values().try_for_each(|disk| disk.borrow_mut().maintain(now_ns))
    }

    /// Tells a new process of a machine where its files are, and returns its disk.
    pub(super) fn prepare(&self, machine: &str, host: &NodeName, life: &Life) -> Option<SharedDisk> {
        if let Some(view) = self.views.get(host) {
            view.apply_to(life);
        }
        self.disks.get(machine).inspect(|disk| disk.borrow().prepare(&life.page)).cloned()
    }
}

/// Whether an error says that a real file system is full.
pub(super) fn is_out_of_space(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}

/// Converts the active faults of a host to an impairment of its disk. `sync_us` is the duration of a sync without faults.
pub(super) fn impairment(faults: &DiskFaults, sync_us: u64) -> Impairment {
    let harm = &faults.trouble;
    Impairment {
        reads_fail_permille: harm.reads_fail_permille.min(1_000),
        syncs_fail_permille: harm.syncs_fail_permille.min(1_000),
        syncs_lie_permille: harm.syncs_lie_permille.min(1_000),
        syncs_stall_permille: harm.stalls_permille.min(1_000),
        stall_ns: harm.stall_us * 1_000,
        write_ns: harm.write_us * 1_000,
        sync_ns: (sync_us + harm.sync_us) * 1_000,
        room_bytes: faults.full.iter().map(|(_, room)| *room).min(),
    }
}
