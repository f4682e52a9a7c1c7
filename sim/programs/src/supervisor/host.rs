//! A host of a run, through all its lives.

use std::{ffi::CString, io, sync::atomic::Ordering::Relaxed};

use dacapo_core::{NodeName, digest::digest_of};
use dacapo_harness::{
    engine::{faults::ClocksOff, faults::Down},
    plan::Behaviour,
};
use dacapo_preload::{
    linux::Point,
    names,
    shared_page::{NAMES_MAX, SharedPage},
};

use super::{
    health::HealthCheck,
    inbox::InboxItem,
    linux::Reboots,
    output::LastOutput,
    process::{Code, End, Executable, Process, Shared, Turn},
    runtimes::Signs,
};
pub(crate) use crate::topology::address;
use crate::{
    entry, signal,
    system::{CodeSpec, HostSpec},
};

/// How long a program that was asked to end has for it, as with most supervisors.
pub(super) const END_WITHIN_NS: u64 = 10_000_000_000;

/// The address that a host takes for its own: that of its network, which a compose file may have fixed.
pub(super) fn own_address(specs: &[HostSpec], host: usize) -> u32 {
    let owner = crate::topology::owner(specs, host);
    specs.get(owner).and_then(|spec| spec.network.addresses.first()).map_or(address(owner), |fixed| fixed.to_bits())
}

/// All addresses of so many hosts.
pub(super) fn addresses(specs: &[HostSpec], hosts: usize) -> impl Iterator<Item = (u32, usize)> {
    let fixed =
        specs.iter().enumerate().flat_map(|(n, it)| it.network.addresses.iter().map(move |ip| (ip.to_bits(), n)));
    (0..hosts).map(|n| (address(n), n)).chain(fixed)
}

/// What a host is for.
#[derive(Debug)]
pub(super) enum Role {
    /// It runs a program.
    Program(Box<HostSpec>),
    /// It is a customer: an address alone, from which the process of all customers calls.
    Customer,
}

/// See the module.
pub(super) struct Host {
    pub(super) name: NodeName,
    pub(super) role: Role,
    pub(super) incarnation: u64,
    pub(super) process: Option<Process>,
    /// When the process goes on by itself.
    pub(super) wakes_ns: u64,
    /// When it last had a turn.
    pub(super) turn_ns: u64,
    /// It is not started before this time.
    pub(super) starts_ns: u64,
    /// What its latest life wrote last.
    pub(super) output: LastOutput,
    pub(super) signs: Signs,
    /// What was read of it, and the trace does not have yet.
    pub(super) unread: Vec<InboxItem>,
    /// The first process of its latest life has exited with 0 while others were running.
    pub(super) has_left_orphans: bool,
    pub(super) health_check: Option<HealthCheck>,
    pub(super) reboots: Reboots,
    /// How often its lives have reached each point for which a fault waits.
    pub(super) reached: [u64; Point::ALL.len()],
    /// The count and the hash of the system calls of its latest life, as far as the engine knows them.
    calls: (u64, u64),
    /// It was asked to end at this time.
    asked_ns: Option<u64>,
    /// Since when threads of it wait for locks, without a break.
    locked_ns: Option<u64>,
}

impl Host {
    pub(super) fn new(name: NodeName, role: Role) -> Self {
        let output = LastOutput::default();
        Self {
            name,
            role,
            incarnation: 0,
            process: None,
            wakes_ns: u64::MAX,
            turn_ns: 0,
            starts_ns: 0,
            output,
            signs: Signs::default(),
            unread: Vec::new(),
            has_left_orphans: false,
            health_check: None,
            reboots: Reboots::default(),
            reached: [0; Point::ALL.len()],
            calls: (0, 0),
            asked_ns: None,
            locked_ns: None,
        }
    }

    /// Begins a life.
    pub(super) fn start(
        &mut self,
        code: Code,
        now_ns: u64,
        prepare: impl FnOnce(&Shared) -> Option<crate::disk::SharedDisk>,
    ) -> io::Result<()> {
        self.incarnation += 1;
        self.signs = Signs::default();
        (self.asked_ns, self.output, self.unread) = (None, LastOutput::default(), Vec::new());
        (self.calls, self.has_left_orphans, self.health_check) = ((0, 0), false, None);
        self.process = Some(Process::start(code, prepare)?);
        self.wakes_ns = now_ns;
        Ok(())
    }

    /// Lets the process run, and says how it came back.
    pub(super) fn run(&mut self, now_ns: u64, horizon_ns: u64, has_mail: bool) -> Option<Turn> {
        let process = self.process.as_mut()?;
        if has_mail {
            process.page.delivered.store(1, Relaxed);
        }
        self.turn_ns = now_ns;
        let check_ns = self.health_check.as_ref().map_or(u64::MAX, |check| check.due_ns);
        let turn = process.run(now_ns, horizon_ns.min(check_ns));
        let is_locked = process.page.locked.load(Relaxed) > 0;
        self.locked_ns = is_locked.then(|| self.locked_ns.unwrap_or(now_ns));
        self.wakes_ns = match turn {
            Turn::Rests { until_ns } => until_ns.min(check_ns),
            Turn::Ended(_) => u64::MAX,
        };
        Some(turn)
    }

    /// A hash of all system calls of this life, if it has made any since this was last asked.
    pub(super) fn new_calls(&mut self) -> Option<u64> {
        let calls = self.process.as_ref()?.calls();
        (std::mem::replace(&mut self.calls, calls) != calls)
            .then(|| digest_of(self.incarnation, &(self.name.as_str(), calls)))
    }

    /// What is to be done so that it is down in this way: its process is to be killed, or only asked.
    pub(super) fn ends(&mut self, down: Down, now_ns: u64) -> bool {
        let (Some(process), Role::Program(spec)) = (&self.process, &self.role) else { return false };
        if down != Down::Leaving || spec.stop_signal == signal::KILL {
            return true;
        }
        self.asked_ns.get_or_insert_with(|| {
            process.page.signal.store(spec.stop_signal, Relaxed);
            self.wakes_ns = now_ns;
            now_ns
        });
        false
    }

    /// What its threads wait for, if that may be a deadlock.
    pub(super) fn lock(&self, origin_ns: u64) -> Option<String> {
        let since = dacapo_core::Timestamp(self.locked_ns?.saturating_sub(origin_ns) / 1_000);
        let threads = self.process.as_ref()?.page.locked.load(Relaxed);
        Some(format!("{}: {threads} threads wait for a lock since {since}", self.name))
    }

    /// Whether it was asked to end.
    pub(super) fn was_asked(&self) -> bool {
        self.asked_ns.is_some()
    }

    /// When a process that does not end although it was asked to is killed.
    pub(super) fn patience_ends_ns(&self) -> Option<u64> {
        self.process.as_ref().and(self.asked_ns).map(|asked_ns| asked_ns + END_WITHIN_NS)
    }
}

/// What a process with these variables begins with.
pub(super) fn code(spec: &CodeSpec, variables: &[(String, String)], behaviour: Behaviour) -> Code {
    match spec {
        &CodeSpec::Function(offset) => Code::Function(variables.to_vec(), Box::new(move || entry::call(offset))),
        CodeSpec::Program(path, arguments) => Code::Program(executable(&path.to_string_lossy(), arguments, variables)),
        CodeSpec::Command(words) if behaviour.direct_exec => Code::Program(command(words, variables)),
        CodeSpec::Command(words) => Code::Program(executable("/usr/bin/env", words, variables)),
    }
}

/// The executable of a [`CodeSpec::Command`].
pub(super) fn command(mut words: &[String], variables: &[(String, String)]) -> Executable {
    let mut variables = variables.to_vec();
    while let Some((name, value)) = words.first().and_then(|word| word.split_once('=')) {
        variables.retain(|(other, _)| other != name);
        variables.push((name.to_owned(), value.to_owned()));
        words = &words[1..];
    }
    let name = words.split_off_first().map_or("", String::as_str);
    Executable { searches_path: true, ..executable(name, words, &variables) }
}

pub(crate) fn executable(path: &str, arguments: &[String], variables: &[(String, String)]) -> Executable {
    // What has a zero in it was refused when the program was defined.
    let text = |text: &str| CString::new(text).unwrap_or_default();
    Executable {
        path: text(path),
        searches_path: false,
        arguments: [path].into_iter().chain(arguments.iter().map(String::as_str)).map(text).collect(),
        variables: variables.iter().map(|(name, value)| text(&format!("{name}={value}"))).collect(),
    }
}

/// The names that a host can look up, each with its address. Its `extra_hosts` come last, and hide all others.
pub(super) fn known_names<'a>(
    specs: &'a [HostSpec],
    hosts: &'a [NodeName],
    host: usize,
    behaviour: Behaviour,
) -> Vec<(&'a str, u32)> {
    let extra = specs.get(host).map_or(&[][..], |spec| &spec.extra_hosts);
    let is_hidden = |name: &str| extra.iter().any(|(own, _)| own == name);
    let mut known: Vec<_> = all_names(specs, hosts).filter(|(name, _)| !is_hidden(name)).collect();
    known.extend(linked_names(specs, host));
    for (n, spec) in specs.iter().enumerate().filter(|_| behaviour.compose_keys) {
        let Some(container) = spec.network.containers.first() else { continue };
        let is_free = !is_hidden(container) && known.iter().all(|(name, _)| name != container);
        if is_free && known.len() + extra.len() < NAMES_MAX {
            known.push((container, own_address(specs, n)));
        }
    }
    known.extend(extra.iter().map(|(name, address)| (name.as_str(), address.to_bits())));
    known
}

/// Each name with its address: those of hosts, of services, each of which is all its instances, and their aliases. The first
/// name of an address is what its host calls itself.
fn all_names<'a>(specs: &'a [HostSpec], hosts: &'a [NodeName]) -> impl Iterator<Item = (&'a str, u32)> {
    let (all, specs) = (specs, specs.iter().enumerate());
    let own = specs.clone().filter_map(|(n, spec)| Some((spec.hostname.as_deref()?, n)));
    let services = specs.clone().filter(|(_, spec)| spec.hostname.as_deref() != Some(spec.service.as_str()));
    let services = services.filter(|(_, spec)| !spec.is_bus);
    let aliases = specs.flat_map(|(n, spec)| spec.aliases.iter().map(move |alias| (alias.as_str(), n)));
    // Nobody calls the customers, so a program may have one of their names.
    let is_taken =
        |name: &str| all.iter().flat_map(|spec| spec.network_names()).any(|own| own.eq_ignore_ascii_case(name));
    let hosts = hosts.iter().enumerate().map(|(n, host)| (host.as_str(), n));
    own.chain(hosts.filter(move |(name, n)| *n < all.len() || !is_taken(name)))
        .chain(services.map(|(n, spec)| (spec.service.as_str(), n)))
        .chain(aliases)
        .map(|(name, n)| (name, own_address(all, n)))
}

/// The names that only this host has for others.
fn linked_names(specs: &[HostSpec], host: usize) -> impl Iterator<Item = (&str, u32)> {
    specs.get(host).into_iter().flat_map(|spec| &spec.network.links).flat_map(move |(name, service)| {
        (0..specs.len())
            .filter(move |n| specs[*n].service == *service)
            .map(move |n| (name.as_str(), own_address(specs, n)))
    })
}

/// Tells a process these names.
pub(super) fn write_names(page: &SharedPage, known: &[(&str, u32)]) {
    for (place, &(name, address)) in page.names.iter().zip(known) {
        let letters = names::shortened(name.as_bytes());
        place.address.store(address, Relaxed);
        place.length.store(letters.clone().count() as u8, Relaxed);
        for (to, from) in place.bytes.iter().zip(letters) {
            to.store(from, Relaxed);
        }
    }
}

/// Tells a process in which directory it starts.
pub(super) fn write_directory(page: &Shared, spec: &HostSpec) {
    page.life().starts_in(spec.directory.as_ref().map_or(&[], |path| path.as_os_str().as_encoded_bytes()));
}

/// Sets the clocks of a process.
pub(super) fn set_clocks(page: &SharedPage, epoch_us: u64, now_ns: u64, off: ClocksOff) {
    page.wall_origin_ns.store(epoch_us as i64 * 1_000 + off.wall_us * 1_000, Relaxed);
    page.clock_ahead_ns.store(off.monotonic_us * 1_000, Relaxed);
    page.clock_since_ns.store(now_ns, Relaxed);
    page.clock_drift_ppb.store(off.ppm * 1_000, Relaxed);
}

/// How a life ended, in words for the trace.
pub(super) fn describe(end: &End) -> String {
    match end {
        End::Code(code) => format!("it ended with code {code}"),
        End::Signal(signal) => format!("it died of signal {signal}"),
        End::Hung(_) => "it did not stop to compute, and was ended".to_owned(),
        End::Strayed => "it waited for something outside of the simulation, and was ended".to_owned(),
    }
}
