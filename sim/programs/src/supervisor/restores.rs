//! Simulates a restore: a backup replaces the store of the bus, while the other programs keep running.
//!
//! * The backup is a copy of the store's files between two commits. It is made when the fault begins, or as soon as a bus works.
//! * When the fault ends, the bus is killed. On restart it writes the copy to a new directory, so a crash meanwhile is harmless.
//! * Customers repeat each request that was answered after the backup, with the same idempotency key. Mocks forget nothing.
//! * Real customers may not repeat. So a call whose request is lost gives the warning `no_orphaned_call`.

use std::{
    collections::BTreeMap,
    ffi::OsString,
    fs::{self, File},
    io::{self, Write as _},
    mem::ManuallyDrop,
    path::Path,
    sync::Arc,
};

use dacapo_core::{
    Position, Term, Timestamp,
    trace::{Record, What},
};
use dacapo_harness::{
    basics::cast::{self, simulator::simulator},
    runs::engine::{pending_operations::RESPONSE_OF_FORMER_LOG, waiting_timers::WaitingTimers},
};

use super::{Run, process::Code, starts::RESTART_NS};
use crate::{
    customers::Memory,
    system::{FOLDER_VARIABLE, STORE_FOLDER, TERM_VARIABLE},
};

/// Names of files with their contents.
type Files = Arc<BTreeMap<OsString, Vec<u8>>>;

#[derive(Default)]
pub(super) struct Restores {
    /// By the id of the fault that will restore each.
    backups: BTreeMap<u32, Backup>,
    /// The restored files, until a bus has recovered from them.
    pending: Option<Files>,
    /// The directory of the store, once it has been replaced.
    folder: Option<String>,
    /// The last incarnation of the bus that has recovered, and its term.
    recovered: Option<(u64, Term)>,
}

/// A copy of the store, and what the run knew when it was made.
struct Backup {
    files: Files,
    step: u64,
    position: Position,
    timers: WaitingTimers,
    memory: Memory,
}

impl Restores {
    pub(super) fn record_recovery(&mut self, incarnation: u64, term: Term) {
        (self.pending, self.recovered) = (None, Some((incarnation, term)));
    }

    /// Changes the code of an incarnation of the bus so that it uses the restored store.
    pub(super) fn apply_to(&mut self, code: Code, incarnation: u64) -> Code {
        let Code::Function(mut variables, main) = code else { return code };
        let Some(files) = &self.pending else {
            variables.extend(self.folder.clone().map(|folder| (FOLDER_VARIABLE.into(), folder)));
            return Code::Function(variables, main);
        };
        let folder = self.folder.insert(format!("{STORE_FOLDER}/restored-{incarnation}"));
        variables.push((FOLDER_VARIABLE.into(), folder.clone()));
        variables.extend(self.recovered.map(|(_, term)| (TERM_VARIABLE.into(), term.0.to_string())));
        let restored = (folder.clone(), Arc::clone(files));
        let restoring = move || {
            // A host must not free memory of the supervisor's heap, whose state depends on the real machine.
            let restored = ManuallyDrop::new(restored);
            // If the files cannot be written, the bus exits with 1.
            if write_durably(Path::new(&restored.0), &restored.1).is_ok() { main() } else { 1 }
        };
        Code::Function(variables, Box::new(restoring))
    }
}

impl Run<'_> {
    /// Makes the backups that active faults wait for.
    pub(super) fn make_backups(&mut self) -> io::Result<()> {
        let Some(bus) = &self.bus else { return Ok(()) };
        let host = &self.hosts[bus.host];
        let has_recovered = self.restores.recovered.is_some_and(|(incarnation, _)| incarnation == host.incarnation);
        if !has_recovered || host.process.is_none() || host.is_stop_requested() || bus.doubtful.is_some() {
            return Ok(());
        }
        for fault in self.faults.will_restore() {
            if !self.restores.backups.contains_key(&fault) {
                let (files, position) = (self.copy_store(bus.host)?, bus.known.log().end());
                let backup = Backup {
                    files,
                    step: self.step,
                    position,
                    timers: bus.timers.clone(),
                    memory: self.memory.clone(),
                };
                self.restores.backups.insert(fault, backup);
            }
        }
        Ok(())
    }

    fn copy_store(&self, bus: usize) -> io::Result<Files> {
        // This name cannot clash with a disk, because no machine has a space in its name.
        let copy = self.machines.folder().join("the backup");
        self.machines.export(&self.specs[bus], &copy)?;
        let folder = self.restores.folder.as_deref().unwrap_or(STORE_FOLDER);
        let mut files = BTreeMap::new();
        for entry in fs::read_dir(copy.join(folder.trim_start_matches('/')))? {
            let entry = entry?;
            // SQLite rebuilds the index of its log.
            if entry.file_type()?.is_file() && !entry.file_name().to_string_lossy().ends_with("-shm") {
                files.insert(entry.file_name(), fs::read(entry.path())?);
            }
        }
        fs::remove_dir_all(copy)?;
        Ok(Arc::new(files))
    }

    /// Restores the backup of a fault that ends, if it has one.
    pub(super) fn restore_backup(&mut self, fault: u32) -> io::Result<()> {
        let Some(Backup { files, step, position, timers, memory }) = self.restores.backups.remove(&fault) else {
            return Ok(());
        };
        // The other backups are of a log that no longer exists.
        self.restores.backups.clear();
        let n = self.bus.as_ref().expect("it was backed up").host;
        self.warn_of_orphaned_call(position)?;
        self.mocks.keys.restart_ages();
        self.kill(n, false, "stopped for a restore")?;
        self.hosts[n].starts_ns = self.now_ns + RESTART_NS;
        self.restores.pending = Some(files);
        self.stop_customers()?;
        let what = What::LogReplaced { as_of: step, position };
        let record = Record { step: self.step + 1, at: Timestamp(self.plan_us()), node: simulator(), what };
        self.bus.as_mut().expect("it was backed up").replace_log(&record, timers);
        self.record(&record.node, record.what)?;
        self.updates.forget_failures();
        if self.faults.is_healed() {
            self.note_due_timers();
        }
        for (customer, operation, attempt) in self.memory.roll_back_to(memory) {
            let unknown = What::OperationUnknown { operation, attempt, error: RESPONSE_OF_FORMER_LOG.to_owned() };
            self.track_attempts(&unknown);
            self.record(&cast::customer(customer), unknown)?;
        }
        self.restore_waits(position)?;
        let mut operations = self.request.plan.operations.clone();
        operations.retain(|operation| self.memory.is_open(operation.id));
        self.start_customers(&operations)
    }

    fn stop_customers(&mut self) -> io::Result<()> {
        let n = self.customers();
        self.read_inbox(n)?;
        self.handle_pending_items(n)?;
        if let Some(process) = self.hosts[n].process.take() {
            process.kill();
        }
        self.network.host_died(n, false);
        let (network, world) = self.network();
        network.collect(&world);
        Ok(())
    }
}

fn write_durably(folder: &Path, files: &Files) -> io::Result<()> {
    fs::create_dir(folder)?;
    for (name, content) in files.iter() {
        let mut file = File::create(folder.join(name))?;
        file.write_all(content)?;
        file.sync_all()?;
    }
    File::open(folder)?.sync_all()?;
    File::open(STORE_FOLDER)?.sync_all()
}
