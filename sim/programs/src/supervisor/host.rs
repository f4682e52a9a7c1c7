//! The state of one simulated host across all its incarnations, and helpers to set up its process: command, names, clocks.

use std::{collections::VecDeque, ffi::CString, sync::atomic::Ordering::Relaxed};

use dacapo_core::{NodeName, digest::digest_of};
use dacapo_harness::runs::engine::faults::{ClocksOff, Down};
use dacapo_preload::{
    linux::Point,
    names,
    shared_page::{NAMES_MAX, SharedPage},
};

use super::{
    head_starts::HeadStart,
    health::HealthCheck,
    inbox::InboxItem,
    linux::Reboots,
    output::LastOutput,
    process::{Code, End, Executable, Process, Shared, Turn},
    runtimes::FailureScanner,
};
pub(crate) use crate::topology::address;
use crate::{
    entry, signal,
    system::{CodeSpec, HostSpec},
};

/// How long a program may take to exit after its stop signal, as with most process supervisors.
pub(super) const STOP_TIMEOUT_NS: u64 = 10_000_000_000;

/// The address that a host sees as its own: that of the owner of its network. A compose file may have fixed it.
pub(super) fn own_address(specs: &[HostSpec], host: usize) -> u32 {
    let owner = crate::topology::network_owner(specs, host);
    specs.get(owner).and_then(|spec| spec.network.addresses.first()).map_or(address(owner), |fixed| fixed.to_bits())
}

/// Each address with the index of its host: the default addresses of the first `hosts` hosts, then the fixed ones.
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
    /// It is a customer, which is only an address. One shared process sends the requests of all customers.
    Customer,
}

/// One simulated host. It outlives its processes.
pub(super) struct Host {
    pub(super) name: NodeName,
    pub(super) role: Role,
    pub(super) incarnation: u64,
    pub(super) process: Option<Process>,
    /// The head starts of its next incarnations.
    pub(super) head_starts: VecDeque<HeadStart>,
    /// When the process next wakes without outside input.
    pub(super) wakes_ns: u64,
    /// When it last had a turn.
    pub(super) last_turn_ns: u64,
    /// It is not started before this time.
    pub(super) starts_ns: u64,
    /// The last output of its latest incarnation.
    pub(super) output: LastOutput,
    pub(super) failures: FailureScanner,
    /// Items that were read from its inbox and are not in the trace yet.
    pub(super) pending_items: Vec<InboxItem>,
    /// The first process of its latest incarnation has exited with 0 while others were running.
    pub(super) has_left_orphans: bool,
    pub(super) health_check: Option<HealthCheck>,
    pub(super) reboots: Reboots,
    /// How often the host has reached each point for which a fault can wait, summed over its incarnations.
    pub(super) reached: [u64; Point::ALL.len()],
    /// The count and the hash of the system calls of its latest incarnation, as last reported to the engine.
    reported_calls: (u64, u64),
    /// When it was sent its stop signal.
    stop_requested_ns: Option<u64>,
    /// Since when some of its threads have been waiting for locks, without a break.
    locked_since_ns: Option<u64>,
}

impl Host {
    pub(super) fn new(name: NodeName, role: Role) -> Self {
        let output = LastOutput::default();
        Self {
            name,
            role,
            incarnation: 0,
            process: None,
            head_starts: VecDeque::new(),
            wakes_ns: u64::MAX,
            last_turn_ns: 0,
            starts_ns: 0,
            output,
            failures: FailureScanner::default(),
            pending_items: Vec::new(),
            has_left_orphans: false,
            health_check: None,
            reboots: Reboots::default(),
            reached: [0; Point::ALL.len()],
            reported_calls: (0, 0),
            stop_requested_ns: None,
            locked_since_ns: None,
        }
    }

    /// Makes a process its new incarnation.
    pub(super) fn start(&mut self, process: Process, now_ns: u64) {
        self.incarnation += 1;
        self.failures = FailureScanner::default();
        self.stop_requested_ns = None;
        self.output = LastOutput::default();
        self.pending_items = Vec::new();
        self.reported_calls = (0, 0);
        self.has_left_orphans = false;
        self.health_check = None;
        (self.process, self.wakes_ns) = (Some(process), now_ns);
    }

    /// Runs the process for one turn, and returns how the turn ended. `None` if the host has no process.
    pub(super) fn run(&mut self, now_ns: u64, horizon_ns: u64, has_mail: bool) -> Option<Turn> {
        let process = self.process.as_mut()?;
        if has_mail {
            process.page.delivered.store(1, Relaxed);
        }
        self.last_turn_ns = now_ns;
        let check_ns = self.health_check.as_ref().map_or(u64::MAX, |check| check.due_ns);
        let turn = process.run(now_ns, horizon_ns.min(check_ns));
        let is_locked = process.page.locked.load(Relaxed) > 0;
        self.locked_since_ns = is_locked.then(|| self.locked_since_ns.unwrap_or(now_ns));
        self.wakes_ns = match turn {
            Turn::Rests { until_ns } => until_ns.min(check_ns),
            Turn::Ended(_) => u64::MAX,
        };
        Some(turn)
    }

    /// A hash of all system calls of this incarnation, if it has made any since the previous call of this method.
    pub(super) fn new_calls_hash(&mut self) -> Option<u64> {
        let calls = self.process.as_ref()?.calls();
        let is_new = std::mem::replace(&mut self.reported_calls, calls) != calls;
        is_new.then(|| digest_of(self.incarnation, &(self.name.as_str(), calls)))
    }

    /// Returns `true` if the caller must kill the process. For a graceful stop, sends the stop signal once instead.
    pub(super) fn request_stop(&mut self, down: Down, now_ns: u64) -> bool {
        let (Some(process), Role::Program(spec)) = (&self.process, &self.role) else { return false };
        let is_graceful = down == Down::Leaving && spec.stop_signal != signal::KILL;
        if !is_graceful {
            return true;
        }
        self.stop_requested_ns.get_or_insert_with(|| {
            process.page.signal.store(spec.stop_signal, Relaxed);
            self.wakes_ns = now_ns;
            now_ns
        });
        false
    }

    /// Describes the threads that wait for locks, if there are any, since that may be a deadlock.
    pub(super) fn describe_lock_wait(&self, origin_ns: u64) -> Option<String> {
        let since = dacapo_core::Timestamp(self.locked_since_ns?.saturating_sub(origin_ns) / 1_000);
        let threads = self.process.as_ref()?.page.locked.load(Relaxed);
        Some(format!("{}: {threads} threads wait for a lock since {since}", self.name))
    }

    pub(super) fn is_stop_requested(&self) -> bool {
        self.stop_requested_ns.is_some()
    }

    /// When the process is killed if it has not exited after its stop signal.
    pub(super) fn kill_deadline_ns(&self) -> Option<u64> {
        self.process.as_ref().and(self.stop_requested_ns).map(|asked_ns| asked_ns + STOP_TIMEOUT_NS)
    }
}

/// Builds the code that a process runs, with these environment variables.
pub(super) fn build_code(spec: &CodeSpec, variables: &[(String, String)]) -> Code {
    match spec {
        &CodeSpec::Function(offset) => Code::Function(variables.to_vec(), Box::new(move || entry::call_at(offset))),
        CodeSpec::Program(path, arguments) => Code::Program(executable(&path.to_string_lossy(), arguments, variables)),
        CodeSpec::Command(words) => Code::Program(command(words, variables)),
    }
}

/// The executable of a [`CodeSpec::Command`]. Leading words of the form `NAME=value` set variables, as with `env`.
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
    // Text with a NUL byte was already rejected when the program was defined.
    let text = |text: &str| CString::new(text).unwrap_or_default();
    Executable {
        path: text(path),
        searches_path: false,
        arguments: [path].into_iter().chain(arguments.iter().map(String::as_str)).map(text).collect(),
        variables: variables.iter().map(|(name, value)| text(&format!("{name}={value}"))).collect(),
    }
}

/// The names that a host can look up, each with its address. Its `extra_hosts` come last, and hide all others.
pub(super) fn known_names<'a>(specs: &'a [HostSpec], hosts: &'a [NodeName], host: usize) -> Vec<(&'a str, u32)> {
    let extra = specs.get(host).map_or(&[][..], |spec| &spec.extra_hosts);
    let is_hidden = |name: &str| extra.iter().any(|(own, _)| own == name);
    let mut known: Vec<_> = all_names(specs, hosts).filter(|(name, _)| !is_hidden(name)).collect();
    known.extend(linked_names(specs, host));
    // The names of containers are added where they are not taken, and as long as there is room.
    for (n, spec) in specs.iter().enumerate() {
        let Some(container) = spec.network.containers.first() else { continue };
        let is_free = !is_hidden(container) && known.iter().all(|(name, _)| name != container);
        if is_free && known.len() + extra.len() < NAMES_MAX {
            known.push((container, own_address(specs, n)));
        }
    }
    known.extend(extra.iter().map(|(name, address)| (name.as_str(), address.to_bits())));
    known
}

/// Each name with its address: the names of hosts, of services (which resolve to all their instances), and aliases.
/// The first name of an address is the name by which its host calls itself.
fn all_names<'a>(specs: &'a [HostSpec], hosts: &'a [NodeName]) -> impl Iterator<Item = (&'a str, u32)> {
    let programs = specs.iter().enumerate();
    let hostnames = programs.clone().filter_map(|(n, spec)| Some((spec.hostname.as_deref()?, n)));
    let services = programs.clone().filter(|(_, spec)| spec.hostname.as_deref() != Some(spec.service.as_str()));
    let services = services.filter(|(_, spec)| !spec.is_bus).map(|(n, spec)| (spec.service.as_str(), n));
    let aliases = programs.flat_map(|(n, spec)| spec.aliases.iter().map(move |alias| (alias.as_str(), n)));
    // Nobody calls the customers, so a program may have one of their names.
    let is_customer = move |n: usize| n >= specs.len();
    let is_taken =
        move |name: &str| specs.iter().flat_map(|spec| spec.network_names()).any(|own| own.eq_ignore_ascii_case(name));
    let hosts = hosts.iter().enumerate().map(|(n, host)| (host.as_str(), n));
    let hosts = hosts.filter(move |(name, n)| !(is_customer(*n) && is_taken(name)));
    hostnames.chain(hosts).chain(services).chain(aliases).map(move |(name, n)| (name, own_address(specs, n)))
}

/// The names from this host's `links`, which only this host can resolve.
fn linked_names(specs: &[HostSpec], host: usize) -> impl Iterator<Item = (&str, u32)> {
    specs.get(host).into_iter().flat_map(|spec| &spec.network.links).flat_map(move |(name, service)| {
        (0..specs.len())
            .filter(move |n| specs[*n].service == *service)
            .map(move |n| (name.as_str(), own_address(specs, n)))
    })
}

/// Writes the names that a process can resolve to its shared page.
pub(super) fn write_names(page: &SharedPage, known: &[(&str, u32)]) {
    for (slot, &(name, address)) in page.names.iter().zip(known) {
        let letters = names::shortened(name.as_bytes());
        slot.address.store(address, Relaxed);
        slot.length.store(letters.clone().count() as u8, Relaxed);
        for (to, from) in slot.bytes.iter().zip(letters) {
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

/// Describes how an incarnation ended, for the trace.
pub(super) fn describe(end: &End) -> String {
    match end {
        End::Code(code) => format!("it ended with code {code}"),
        End::Signal(signal) => format!("it died of signal {signal}"),
        End::Hung(_) => "it did not stop to compute, and was ended".to_owned(),
        End::Strayed => "it waited for something outside of the simulation, and was ended".to_owned(),
    }
}
