//! Starts and stops hosts as the faults require, and gives each incarnation its clocks, names and disk.

use std::{io, sync::atomic::Ordering::Relaxed};

use dacapo_core::trace::{InProgram, What};
use dacapo_harness::{
    Family, Fault,
    plans::plan::planned::is_planned,
    runs::engine::{disk_faults::DiskFaults, faults::Down},
};
use dacapo_preload::observed::steps::ReportedCalls;

use super::{
    Run, US_NS, host,
    linux::BOOT_NS,
    machines, preparation,
    process::{Code, Process, Shared},
};
use crate::{
    assertions,
    disk::SharedDisk,
    program::ProgramSpec,
    run_request::{Audit, Task},
};

/// The stop reason of a process whose machine lost power.
const POWER_LOST: &str = "its machine lost its power";

impl Run<'_> {
    /// Makes the running programs draw different random numbers from now on.
    pub(super) fn reseed(&self, offset: u64) {
        for process in self.hosts.iter().filter_map(|host| host.process.as_ref()) {
            process.page.seed.fetch_add(offset, Relaxed);
        }
    }

    /// Starts and stops hosts as the active faults require, and updates their clocks and impairments.
    pub(super) fn update_hosts(&mut self) -> io::Result<()> {
        let now_us = self.plan_us();
        let changes_before = std::mem::replace(&mut self.changes, self.faults.changes());
        let has_changed = changes_before != self.changes;
        for n in 0..self.specs.len() {
            // Checked first, because the fault that requested the stop may be over by now.
            if self.hosts[n].kill_deadline_ns().is_some_and(|ends_ns| ends_ns <= self.now_ns) {
                self.kill(n, false, "killed")?;
            }
            match self.down(n, now_us) {
                // The process had already ended, and the machine loses power only now.
                Some(Down::Silent) if self.hosts[n].process.is_none() && !self.silent[n] => {
                    self.silent[n] = true;
                    self.network.host_died(n, true);
                    self.cut_power(n)?;
                }
                Some(down) => {
                    let now_ns = self.now_ns;
                    if self.hosts[n].request_stop(down, now_ns) {
                        let silent = down == Down::Silent;
                        self.kill(n, silent, if silent { POWER_LOST } else { "killed" })?;
                    }
                }
                // The program has ended permanently. With power back, its machine refuses connections again.
                None if self.hosts[n].starts_ns == u64::MAX => self.silent[n] = false,
                // It is running already, or its time to start has not come.
                None if self.hosts[n].process.is_some() || self.hosts[n].starts_ns > self.now_ns => {}
                None if self.may_start(n) => self.start(n)?,
                None => {}
            }
            // A clock that was stopped is set back at every step.
            if (has_changed || self.faults.is_bus_time_stopped())
                && let Some(process) = &self.hosts[n].process
            {
                host::set_clocks(
                    &process.page,
                    self.epoch_us(),
                    self.now_ns,
                    self.faults.clocks(&self.names[n], now_us),
                );
                self.set_impairment(n)?;
            }
        }
        Ok(())
    }

    /// How host `n` must be down, or `None` if it may run. A power cut takes down all hosts of its machine.
    pub(super) fn down(&self, n: usize, now_us: u64) -> Option<Down> {
        let neighbours = self.specs.iter().filter(|other| other.shares_power(&self.specs[n]));
        let mut downs = neighbours.map(|other| (self.faults.down(&other.name, now_us), other));
        let has_lost_power = downs.clone().any(|(down, _)| down == Some(Down::Silent));
        if has_lost_power {
            return Some(Down::Silent);
        }
        let by_fault = downs.find(|(_, other)| other.name == self.names[n]).and_then(|(down, _)| down);
        // The harsher of the two applies: a kill goes before a graceful stop.
        by_fault.max(self.down_for_update(n))
    }

    /// Applies the active faults to the disk of host `n` and to its DNS lookups.
    pub(super) fn set_impairment(&mut self, n: usize) -> io::Result<()> {
        if let Some(process) = &self.hosts[n].process {
            let (extra_us, fails) = self.faults.lookup(&self.names[n]);
            process.page.lookup_ns.store(extra_us * US_NS, Relaxed);
            process.page.lookup_fails.store(u32::from(fails), Relaxed);
        }
        let machine = &self.specs[n].machine;
        let sync_us = self.chance.between("sync", machine.as_str(), self.request.plan.settings.commit_us);
        let spec = &self.specs[n];
        let neighbours = self.specs.iter().filter(|other| other.machine == *machine);
        // A host's `without` exempts its whole machine from drawn faults of those kinds.
        let is_left_out =
            |it: &Fault| !is_planned(it) && neighbours.clone().any(|host| host.without.contains(&it.family));
        let mut faults = DiskFaults::default();
        // A disk that containers share has the impairments of all of them.
        let hosts = neighbours.clone().filter(|host| host.name == spec.name || host.root.is_some());
        for host in hosts.filter(|host| !host.is_spared && !host.is_client) {
            for (fault, _) in self.faults.active().filter(|(fault, _)| !is_left_out(fault)) {
                faults.add(fault, &host.name);
            }
        }
        let impairment = machines::impairment(&faults, sync_us);
        self.machines.disk(machine)?.set_impairment(&impairment)
    }

    /// Kills the process of host `n`. `silent` means a power cut: peers are not notified, and unsynced data may be lost.
    pub(super) fn kill(&mut self, n: usize, silent: bool, reason: &str) -> io::Result<()> {
        self.read_inbox(n)?;
        self.handle_pending_items(n)?;
        let Some(process) = self.hosts[n].process.take() else { return Ok(()) };
        process.kill();
        self.hosts[n].wakes_ns = u64::MAX;
        self.silent[n] = silent;
        self.network.host_died(n, silent);
        self.wake_neighbours(n);
        self.network.exchanges.on_death(n, self.now_ns);
        if self.request.has_quirks() {
            // Its peers learn at once that the system has closed its sockets.
            let (network, world) = self.network();
            network.collect(&world);
        }
        self.starts[n].on_stop();
        self.check_history(n);
        let name = self.names[n].clone();
        self.record(&name, What::Stopped { reason: reason.to_owned() })?;
        if silent { self.cut_power(n) } else { Ok(()) }
    }

    /// Once no host of the machine is running, decides which of its unsynced writes are kept, lost or torn.
    fn cut_power(&mut self, n: usize) -> io::Result<()> {
        let machine = &self.specs[n].machine;
        let mut neighbours = self.specs.iter().zip(&self.hosts);
        if neighbours.any(|(other, host)| other.machine == *machine && host.process.is_some()) {
            return Ok(());
        }
        let name = self.names[n].clone();
        let cut = self.faults.disk(&name).cut;
        let is_noisy =
            self.faults.active().any(|(it, _)| it.family == Family::SectorNoise && it.what.takes_down(&name));
        self.reboot(machine, BOOT_NS);
        let mut disk = self.machines.disk(machine)?;
        disk.keep_sectors_whole(self.details.whole_sectors && !is_noisy);
        let mut neighbours = self.specs.iter().filter(|other| other.machine == *machine);
        disk.keep_names_in_order(
            !self.details.unordered_names || neighbours.any(|it| it.without.contains(&Family::UnorderedNames)),
        );
        let losses = disk.cut(cut)?;
        drop(disk);
        for (file, change) in losses {
            // Report the loss for the first host that has a name for the file. Servers come before clients.
            let mut hosts = self.specs.iter().filter(|other| other.machine == *machine).map(|other| &other.name);
            let mounted = hosts.find_map(|host| Some((host, self.machines.name_of(host, &file)?)));
            let (host, file) = mounted.unwrap_or((&name, file));
            self.record(host, What::Program(InProgram::Lost { file, change }))?;
        }
        Ok(())
    }

    /// Returns what the next incarnation of host `n` runs. The simulator's variables replace its own of the same name.
    pub(super) fn program_to_start(&mut self, n: usize) -> io::Result<ProgramSpec> {
        let mut spec = self.specs[n].program.clone();
        let mut variables = self.client_variables(n);
        if self.judges_assertions() {
            variables.extend(assertions::VARIABLES.iter().map(|it| (it.0.into(), it.1.into())));
        }
        spec.variables.retain(|(name, _)| variables.iter().all(|(ours, _)| ours != name));
        spec.variables.extend(variables);
        let is_prepared_start = self.request.prepares() && spec.first_start.is_prepared;
        if is_prepared_start || self.compiles(n) {
            // What is compiled now need not be compiled in each run.
            spec.variables.retain(|(name, _)| name != "PYTHONDONTWRITEBYTECODE");
        }
        self.add_bus_settings(&mut spec);
        Self::name_terminal(&mut spec);
        self.choose_release(n, &mut spec)?;
        Ok(spec)
    }

    /// Starts the next incarnation of the program of host `n`.
    pub(super) fn start(&mut self, n: usize) -> io::Result<()> {
        let spec = self.program_to_start(n)?;
        let mut code = host::build_code(&spec.code, &spec.variables);
        if spec.is_bus {
            code = self.restores.apply_to(code, self.hosts[n].incarnation + 1);
        }
        self.launch(n, code)?;
        self.set_first_process(n);
        self.plan_health_check(n, &spec);
        self.starts[n].on_start(self.now_ns);
        self.network.exchanges.on_start(n);
        self.set_impairment(n)?;
        self.silent[n] = false;
        let (name, incarnation) = (self.names[n].clone(), self.hosts[n].incarnation);
        self.record(&name, What::Started { incarnation })
    }

    /// Starts `code` as the process of host `n`, unless its head start runs that already, and fills its shared page. The customers' process has no `spec`.
    pub(super) fn launch(&mut self, n: usize, code: Code) -> io::Result<()> {
        let (name, spec) = (self.names[n].clone(), self.specs.get(n));
        let incarnation = self.hosts[n].incarnation + 1;
        let mut clocks = self.faults.clocks(&name, self.plan_us());
        // The preparation takes place before the time of the runs.
        if self.request.prepares() && self.second_start.is_none() {
            clocks.wall_us -= preparation::earlier_us(self.specs);
        }
        self.machines.renew(spec.map_or("customers", |host| &host.machine), &name, incarnation)?;
        let head_start = self.take_head_start(n)?;
        let rules = self.rules(n);
        let join_run = |page: &Shared| {
            page.seed.store(self.chance.number("life", &(name.as_str(), incarnation)), Relaxed);
            page.life().follows(rules, self.details.linux.as_ref().map_or(&[][..], |linux| &linux.only));
            host::set_clocks(page, self.epoch_us(), self.now_ns / US_NS * US_NS, clocks);
            host::write_names(page, &host::known_names(self.specs, &self.names, n));
        };
        let process = if let Some(process) = head_start {
            join_run(&process.page);
            process
        } else {
            Process::start(code, |page| {
                join_run(page);
                self.describe_machine(n, page)
            })?
        };
        self.hosts[n].start(process, self.now_ns);
        self.set_container(n);
        if let Some(process) = &self.hosts[n].process
            && self.request.audit == Audit::Detail
            && spec.is_none_or(|spec| !spec.is_bus)
        {
            process.page.life().observe();
        }
        // The customers' process is part of the simulator.
        if let Some(process) = self.hosts[n].process.as_ref().filter(|_| spec.is_some()) {
            if self.request.prepares() || self.compiles(n) || matches!(self.request.task, Task::Record) {
                process.note_inputs();
            }
            if self.second_start.is_some() {
                process.page.life().report_steps(ReportedCalls::Files);
            }
            if self.request.audit != Audit::None {
                process.audit(self.request.audit == Audit::List);
            }
        }
        Ok(())
    }

    /// Tells a new process of host `n` what is the same in all its incarnations. Returns its disk.
    pub(super) fn describe_machine(&self, n: usize, page: &Shared) -> Option<SharedDisk> {
        let (spec, system) = (self.specs.get(n), &self.request.system);
        page.address.store(host::own_address(self.specs, n), Relaxed);
        page.life().set_exceptions(&system.not_as_root.join("/"), &system.scratch_files.join("/"));
        if let Some(spec) = spec {
            self.request.attendance.as_ref().inspect(|attendance| page.life().attend(attendance.console));
            host::write_directory(page, spec);
            page.life().set_groups(&spec.groups);
            if spec.is_test {
                // This shows which SQLite files the test uses.
                page.life().report_steps(ReportedCalls::Files);
                page.life().report_actors();
            }
        }
        self.machines.prepare(spec.map_or("customers", |host| &host.machine), &self.names[n], page.life())
    }
}
