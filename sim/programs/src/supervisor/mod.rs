//! The supervisor of a run: it controls the time, the network, the faults and the disks, and lets one process run at a time.
//!
//! | module | content |
//! |---|---|
//! | `process` | one incarnation of a host |
//! | `effort` | how much real time a turn may take |
//! | `host` | a host across all its incarnations |
//! | `lifecycle` | starts and stops hosts as the faults require |
//! | `container` | what a program in an image learns about its container |
//! | `horizon` | how far a host may be ahead of the run |
//! | `leaps` | time jumps, by which hours pass at the cost of seconds |
//! | `starts` | when a program is ready, and what it means if it ends by itself |
//! | `hidden` | real files that a program is pointed to, and does not see |
//! | `relapses` | servers that start again, but never work |
//! | `runtimes`, `suspects` | how programs report that they have failed; what that means for the run |
//! | `readiness`, `health`, `rest` | what a first start waits for; health checks; when a test may begin |
//! | `clients` | the input of clients, and the histories that they print |
//! | `bus` | the records of the bus, and the programs at the other ends of its connections |
//! | `mocks`, `http_end` | the faults of calls to external services; the supervisor's own HTTP |
//! | `updates`, `former_routes`, `restores` | a new release replaces the previous one; a backup replaces the bus's store |
//! | `phases` | from the start of the programs to the final reads of the customers |
//! | `waits` | requests that wait for the log |
//! | `trial`, `builds` | the runs of a recorded test; whether its services run the current code |
//! | `deployment` | trials with a restart, an outage or a second replica |
//! | `tables` | the rows of databases in trials |
//! | `probing`, `aim_state` | what a trial's requests access and call; the step that a trial holds or fails |
//! | `branching`, `snapshot` | runs that begin alike; a frozen run that is continued many times |
//! | `head_starts` | the imports of a restarting program, which a snapshot holds |
//! | `preparation` | the steps that run once, before all runs |
//! | `first_starts`, `second_start` | the starts among those steps; what changes if a service starts again |
//! | `bytecode` | the run that compiles Python for all others |
//! | `inbox`, `output`, `messages` | what hosts write and send |
//! | `observed` | what the detail of a report is made from |
//! | `hold`, `exec` | a run that is paused for a user; the user's command inside a host |
//! | `machines`, `neighbours` | the disks; Unix sockets and pipes between their hosts |
//! | `recovery` | the time for recovery; restarts during an outage |
//! | `aims` | faults that wait for a message |
//! | `linux` | the rules of the operating system under a program; faults that wait for a call |
//! | `network` | TCP and UDP between processes |

mod aim_state;
mod aims;
mod branching;
mod builds;
mod bus;
mod bytecode;
mod capture;
mod clients;
mod container;
mod deployment;
mod effort;
mod exec;
mod first_starts;
mod folds;
mod former_routes;
mod head_starts;
mod health;
mod hidden;
mod hold;
mod horizon;
pub(crate) mod host;
mod http_end;
pub(crate) mod inbox;
mod leaps;
mod lifecycle;
mod linux;
mod machines;
mod messages;
mod mocks;
mod neighbours;
mod network;
mod observed;
mod output;
mod phases;
mod preparation;
mod probing;
#[allow(
    unsafe_code,
    reason = "it splits processes in two, and shares memory with them; each block says why it is right"
)]
pub(crate) mod process;
mod read_models;
mod readiness;
mod recovery;
mod relapses;
mod rest;
mod restores;
mod runtimes;
mod second_start;
mod snapshot;
mod starts;
mod suspects;
mod tables;
mod trial;
mod updates;
mod waits;

use std::{
    collections::{BTreeMap, BTreeSet},
    io::{self, BufWriter, Write},
    os::unix::net::UnixStream,
    sync::atomic::Ordering::Relaxed,
};

use dacapo_core::{
    NodeName, Timestamp,
    trace::{InProgram, Record, What},
};
use dacapo_harness::{
    Harm,
    basics::cast::{self, simulator::simulator},
    plans::plan::PlanDetails,
    runs::engine::{chance::Chance, faults::FaultTable},
};
use dacapo_picture::words::grouped;
use dacapo_preload::{message::Message, shared_page::ControlKind};
use rustix::event::{PollFd, PollFlags, Timespec, poll};

use self::{
    bus::Bus,
    clients::Client,
    host::{Host, Role},
    machines::Machines,
    network::{Network, News, World},
    phases::{Attempts, Phase},
    preparation::Preparing,
    process::{End, Turn},
    starts::Start,
    suspects::Suspects,
};
use crate::{
    customers::Memory,
    run_request::{Ending, Line, Preparation, RunRequest, Task},
    system::HostSpec,
};

const US_NS: u64 = 1_000;
const SECOND_NS: u64 = 1_000_000_000;

/// How often the journals of the disks are tidied.
const TIDY_EVERY_NS: u64 = 5_000_000_000;

/// Once in this many steps, the supervisor flushes its output and checks whether anybody still waits for the run.
const CHECK_EVERY: u64 = 32;

/// Carries out the run that is requested over this socket.
pub(crate) fn supervise(socket: UnixStream) {
    if let Err(error) = serve_request(socket) {
        // If the engine has closed the socket, it needs nothing more. Any other error is printed for the user.
        if !matches!(error.kind(), io::ErrorKind::BrokenPipe | io::ErrorKind::ConnectionReset) {
            let _ = writeln!(io::stderr(), "the simulation cannot go on: {error}");
        }
    }
}

fn serve_request(socket: UnixStream) -> io::Result<()> {
    let request = RunRequest::receive(&mut &socket)?;
    let (trunk, request) = (crate::script::trunk::start(&request), request.with_allowed_exits());
    // A run with a *trunk* (a beginning that it shares with others) gets the rest of its request at its branch points.
    let mut run = Run::new(trunk.as_ref().unwrap_or(&request), socket)?;
    if trunk.is_some() {
        run.branching.follow(&request);
    }
    let ending = match (run.machines.populate(&request), &request.preparation) {
        (Ok(()), Preparation::Make(result)) => run.prepare(result),
        (Ok(()), _) => run.drive().and_then(|ending| run.end_probe(ending)).and_then(|ending| run.hold_at_end(ending)),
        (Err(error), _) if machines::is_out_of_space(&error) => Err(error),
        (Err(error), _) => Ok(Ending::Unusable(error.to_string())),
    };
    let ending = ending.and_then(|ending| run.collect_bytecode(ending));
    for process in run.hosts.iter().filter_map(|host| host.process.as_ref()) {
        process.kill();
    }
    let ending = ending.unwrap_or_else(|error| Ending::Broken(run.machines.explain(&error)));
    let reported = run.report(&Line::End(run.plan_us(), ending)).and_then(|()| run.out.flush());
    run.end_branch(reported.is_ok());
    reported
}

struct Run<'a> {
    request: &'a RunRequest,
    specs: &'a [HostSpec],
    details: &'a PlanDetails,
    out: BufWriter<UnixStream>,
    chance: Chance,
    faults: FaultTable,
    aims: Vec<aims::Aim>,
    /// The time that long outages add to the time for recovery.
    grace_ns: u64,
    /// The hosts of the programs, then the customers, then the one process that acts for all customers.
    hosts: Vec<Host>,
    names: Vec<NodeName>,
    /// For each host, whether its machine is off.
    silent: Vec<bool>,
    /// The hosts that have something to read, or room to write, since their last turn.
    mail: BTreeSet<usize>,
    network: Network,
    machines: Machines,
    /// The machines whose hosts communicate over Unix sockets or pipes.
    linked_machines: BTreeSet<&'a str>,
    looked_at: builds::AccessedPaths,
    tidied_ns: u64,
    /// The time since the programs were first started.
    now_ns: u64,
    /// When the time of the plan began, once it has.
    origin_ns: Option<u64>,
    phase: Phase,
    /// The deadline of the current phase.
    until_ns: u64,
    /// The start-up state of each program's host.
    starts: Vec<Start>,
    granted: health::GrantedTime,
    rest: rest::Rest,
    second_start: Option<second_start::Watch>,
    /// The clients, by host index.
    clients: BTreeMap<usize, Client>,
    bus: Option<Bus>,
    mocks: mocks::Mocks,
    updates: updates::Updates,
    restores: restores::Restores,
    pausing: bus::Pausing,
    attempts: Attempts,
    memory: Memory,
    waiting: Option<waits::Waiting>,
    has_had_fault: bool,
    suspects: Suspects,
    tables: tables::TableReader,
    branching: branching::Branching<'a>,
    holding: hold::HoldControl,
    tried: trial::TrialProgress,
    probe: Option<crate::observe::access_set::Probe>,
    aim_state: Option<aim_state::AimState>,
    leaps: leaps::Leaps,
    /// The number of records so far. These are the steps of the trace, and not the passes of [`Self::step`].
    step: u64,
    /// How many changes of the fault table have been applied.
    changes: u64,
    ending: Option<Ending>,
    preparing: Preparing,
}

impl<'a> Run<'a> {
    fn new(request: &'a RunRequest, socket: UnixStream) -> io::Result<Self> {
        let settings = &request.plan.settings;
        let programs =
            request.system.hosts.iter().map(|host| Host::new(host.name.clone(), Role::Program(Box::new(host.clone()))));
        let customers = (0..settings.customers).map(|n| Host::new(cast::customer(n), Role::Customer));
        let all = Host::new(NodeName::of("customers"), Role::Customer);
        let hosts: Vec<Host> = programs.chain(customers).chain([all]).collect();
        let names: Vec<NodeName> = hosts.iter().map(|host| host.name.clone()).collect();
        let chance = Chance::new(request.plan.seed, request.branch());
        let clients = request.system.hosts.iter().enumerate().filter(|(_, spec)| spec.is_client);
        Ok(Self {
            machines: Machines::new(request.plan.seed, request.can_lose_power)?,
            linked_machines: BTreeSet::new(),
            looked_at: BTreeMap::new(),
            tidied_ns: 0,
            request,
            specs: &request.system.hosts,
            details: &request.plan.details,
            out: BufWriter::new(socket),
            faults: FaultTable::of_plan(
                chance.clone(),
                &updates::without_updates(&request.plan),
                request.plan.details.epoch_us(),
            ),
            mocks: mocks::Mocks::new(&request.plan),
            updates: updates::Updates::new(&request.plan, &names),
            restores: restores::Restores::default(),
            pausing: bus::Pausing::default(),
            aims: aims::Aim::all(&request.plan, &names),
            grace_ns: recovery::grace_ns(&request.plan),
            chance,
            silent: vec![false; hosts.len()],
            mail: BTreeSet::new(),
            network: Network::new(host::addresses(&request.system.hosts, hosts.len()).collect(), request.captures)?,
            hosts,
            names,
            now_ns: 0,
            origin_ns: None,
            phase: Phase::Starting,
            until_ns: 0,
            starts: request.system.hosts.iter().map(|spec| Start::new(request, spec)).collect(),
            granted: health::GrantedTime::default(),
            rest: rest::Rest::default(),
            second_start: None,
            clients: clients.map(|(n, _)| (n, Client::default())).collect(),
            bus: Bus::of(request),
            attempts: Attempts::default(),
            memory: Memory::of(request),
            waiting: waits::Waiting::of(request),
            has_had_fault: false,
            suspects: Suspects::default(),
            tables: tables::TableReader::default(),
            branching: branching::Branching::default(),
            holding: hold::HoldControl::new(request),
            tried: trial::TrialProgress::default(),
            probe: None,
            aim_state: None,
            leaps: leaps::Leaps::default(),
            step: 0,
            changes: u64::MAX,
            ending: None,
            preparing: Preparing::default(),
        })
    }

    /// Returns the time of the plan, which its faults, its operations and all records use. It is 0 until the plan begins.
    fn plan_us(&self) -> u64 {
        self.origin_ns.map_or(0, |origin_ns| (self.now_ns - origin_ns) / US_NS)
    }

    /// Ends the run, unless it has another ending already.
    fn end(&mut self, ending: Ending) {
        self.ending.get_or_insert(ending);
    }

    fn report(&mut self, line: &Line) -> io::Result<()> {
        if self.holding.is_spent {
            return Ok(());
        }
        self.out.write_all(line.encode()?.as_bytes())?;
        self.out.write_all(b"\n")
    }

    fn record(&mut self, node: &NodeName, what: What) -> io::Result<()> {
        self.step += 1;
        self.chance.set_step(self.step);
        let record = Record { step: self.step, at: Timestamp(self.plan_us()), node: node.clone(), what };
        self.hold_at_record(&record)?;
        self.report(&Line::Record(record))
    }

    /// Returns the index of the host whose process acts for all customers.
    fn customers(&self) -> usize {
        self.hosts.len() - 1
    }

    fn drive(&mut self) -> io::Result<Ending> {
        match &self.request.task {
            Task::ReadFixtures(query) => return self.read_fixtures(query),
            Task::StartAgain => return self.run_second_start(),
            _ => self.begin()?,
        }
        let mut steps = 0_u64;
        loop {
            steps += 1;
            if steps.is_multiple_of(CHECK_EVERY) && (self.is_abandoned() || self.has_stop_request()) {
                return Err(io::ErrorKind::BrokenPipe.into());
            }
            // Otherwise a run with few records would keep its violation and its progress in the buffer until its end.
            if steps.is_multiple_of(CHECK_EVERY) {
                self.out.flush()?;
            }
            if let Some(ending) = self.step()? {
                return Ok(ending);
            }
            self.pass_branch_point()?;
        }
    }

    /// Does everything that is due now, and advances the clock to the next due time. No process runs between two steps.
    fn step(&mut self) -> io::Result<Option<Ending>> {
        self.leap_if_due();
        self.hold_at_time()?;
        self.change_faults()?;
        self.make_backups()?;
        self.roll_update()?;
        self.administer()?;
        self.update_hosts()?;
        self.release_if_due()?;
        self.end_round_if_due();
        self.deliver()?;
        self.serve_mocks()?;
        self.take_turns()?;
        self.serve_mocks()?;
        self.pass_deadlines()?;
        self.read_tables()?;
        self.load_fixture()?;
        self.excuse_panics_by_leap();
        self.check_starts();
        self.record_milestones();
        let phase = self.phase;
        if self.ending.is_none() {
            self.change_phase()?;
        }
        // Hosts that the end of the faults brings back must start before any time passes.
        let is_plan_due = self.branching.is_due && self.is_in_shared_start();
        if self.ending.is_none() && self.phase == phase && !is_plan_due {
            self.now_ns = self.now_ns.max(self.next_ns());
        }
        if self.ending == Some(Ending::Done) {
            self.warn_of_relapses()?;
        }
        self.report_waits()?;
        Ok(self.ending.take())
    }

    /// Whether the other end of the socket is closed.
    fn is_abandoned(&self) -> bool {
        let mut socket = [PollFd::new(self.out.get_ref(), PollFlags::empty())];
        poll(&mut socket, Some(&Timespec::default())).is_ok_and(|ready| ready > 0)
    }

    /// Returns the time at which something next happens.
    fn next_ns(&self) -> u64 {
        let (now_us, origin_ns) = (self.plan_us(), self.origin_ns.unwrap_or_default());
        let is_paused = |host: &Host| self.faults.paused_until(&host.name).is_some_and(|until| until.0 > now_us);
        // Some host has got something to read, or room to write, since its turn.
        if self.mail.iter().any(|n| self.hosts[*n].process.is_some() && !is_paused(&self.hosts[*n])) {
            return self.now_ns + US_NS;
        }
        // A host whose first start is due starts before any time passes.
        let is_due = |n: usize| self.hosts[n].incarnation == 0 && self.may_start(n) && self.down(n, now_us).is_none();
        if !self.request.prepares() && (0..self.starts.len()).any(is_due) {
            return self.now_ns;
        }
        let mut next = self.until_ns.min(self.leaps.next_ns()).min(self.network.next_due_ns().unwrap_or(u64::MAX));
        next = next.min(self.server_wait_ns().unwrap_or(u64::MAX)).min(self.release_ns().unwrap_or(u64::MAX));
        next = next.min(self.mocks.next_ns(self.now_ns)).min(self.updates.next_ns());
        next = next.min(self.round_ends_ns().unwrap_or(u64::MAX));
        if let Some(change_us) = self.origin_ns.and(self.faults.next_change_us(now_us)) {
            next = next.min(origin_ns + change_us * US_NS);
        }
        for host in &self.hosts {
            let wakes = match self.faults.paused_until(&host.name) {
                Some(until) if until.0 > now_us => host.wakes_ns.max(origin_ns + until.0 * US_NS),
                _ => host.wakes_ns,
            };
            let is_down = host.process.is_none() && matches!(host.role, Role::Program(_));
            let starts = if is_down && host.starts_ns > self.now_ns { host.starts_ns } else { u64::MAX };
            next = next.min(wakes).min(starts).min(host.kill_deadline_ns().unwrap_or(u64::MAX));
        }
        next
    }

    /// Begins and ends the faults that are due.
    fn change_faults(&mut self) -> io::Result<()> {
        if self.now_ns >= self.tidied_ns + TIDY_EVERY_NS {
            self.tidied_ns = self.now_ns;
            self.machines.tidy(self.now_ns)?;
        }
        if self.origin_ns.is_none() {
            return Ok(());
        }
        let now_us = self.plan_us();
        for fault in self.faults.end_due(now_us) {
            self.end_fault(fault)?;
        }
        self.faults.begin_due(now_us).into_iter().try_for_each(|fault| self.begin_fault(fault))
    }

    fn end_fault(&mut self, fault: u32) -> io::Result<()> {
        self.end_back_off();
        self.restore_backup(fault)?;
        self.record(&simulator(), What::FaultEnded { fault })
    }

    fn begin_fault(&mut self, fault: u32) -> io::Result<()> {
        self.has_had_fault = true;
        self.probe_fault(fault);
        self.record(&simulator(), What::FaultBegun { fault })?;
        let harm = self.faults.fault(fault).map(|fault| &fault.what);
        if let Some(Harm::Reset { a, b } | Harm::HalfOpen { unaware: a, other: b }) = harm
            && let Some((a, b)) = self.index(a).zip(self.index(b))
        {
            let is_reset = matches!(harm, Some(Harm::Reset { .. }));
            let (network, world) = self.network();
            if is_reset { network.reset(a, b, &world) } else { network.leave_half_open(a, b, fault, &world) }
        }
        Ok(())
    }

    fn index(&self, name: &NodeName) -> Option<usize> {
        self.names.iter().position(|other| other == name)
    }

    fn network(&mut self) -> (&mut Network, World<'_>) {
        let Self { network, hosts, faults, chance, silent, request, now_ns, details, specs, .. } = self;
        let (settings, linux) = (&request.plan.settings, details.linux.as_ref());
        (
            network,
            World {
                now_ns: *now_ns,
                faults,
                settings,
                has_quirks: request.has_quirks(),
                linux,
                chance,
                hosts,
                specs,
                silent,
            },
        )
    }

    fn deliver(&mut self) -> io::Result<()> {
        let (network, world) = self.network();
        network.process_due_events(&world);
        self.mail.append(&mut self.network.touched);
        self.record_arrived_frames()?;
        self.report_news()
    }

    fn report_news(&mut self) -> io::Result<()> {
        self.report_packets()?;
        for news in std::mem::take(&mut self.network.news) {
            match news {
                News::Message { from, to, line } => {
                    // A response begins with `HTTP/`, or with its status.
                    let is_response = line.starts_with("HTTP/") || line.starts_with(char::is_numeric);
                    self.starts.get_mut(from).into_iter().for_each(|start| start.has_spoken_http |= is_response);
                    self.record(
                        &self.names[from].clone(),
                        What::Message { to: self.names[to].clone(), text: line.clone() },
                    )?;
                    self.check_http_line(from, to, &line)?;
                }
                News::Piece { id, from, to, bytes, of } => {
                    let (bytes, of, to) = (grouped(bytes as u64), grouped(of as u64), self.names[to].clone());
                    let text =
                        format!("the read returned {bytes} of {of} bytes that {} had sent at once", self.names[from]);
                    self.record(&to, What::Program(InProgram::Variation { id, text }))?;
                }
                News::Remark { from, text } => self.log_line(from, text)?,
                News::Seen(observation) => self.report_observation(observation)?,
                News::UnknownHost { from, name } => {
                    self.handle_message(from, Message::UnknownHost(name.into_bytes()))?;
                }
                News::Outside { from, address, port } => {
                    let [a, b, c, d] = address.to_be_bytes();
                    let text = format!("calls {a}.{b}.{c}.{d}:{port}, which no host has");
                    let from = self.names[from].clone();
                    self.record(&from, What::Said { text })?;
                }
            }
        }
        Ok(())
    }

    /// Gives a turn to every process that can continue, in an order that the seed decides.
    fn take_turns(&mut self) -> io::Result<()> {
        let now_us = self.plan_us();
        let is_paused = |host: &Host| self.faults.paused_until(&host.name).is_some_and(|until| until.0 > now_us);
        let can_run = |(n, host): &(usize, &Host)| {
            host.process.is_some() && (host.wakes_ns <= self.now_ns || self.mail.contains(n)) && !is_paused(host)
        };
        let mut ready: Vec<(u64, usize)> = self
            .hosts
            .iter()
            .enumerate()
            .filter(can_run)
            .map(|(n, host)| (self.chance.number("turn", &(host.name.as_str(), host.incarnation, self.now_ns)), n))
            .collect();
        ready.sort_unstable();
        ready.into_iter().try_for_each(|(_, n)| self.take_turn(n))
    }

    fn take_turn(&mut self, n: usize) -> io::Result<()> {
        let has_mail = self.mail.remove(&n);
        self.clients.get_mut(&n).filter(|_| has_mail).into_iter().for_each(Client::on_arrival);
        self.check_health(n)?;
        self.set_stop_points(n);
        self.set_step_reporting(n);
        self.set_stack_capture(n);
        let horizon_ns = self.horizon_ns(n);
        let Some(turn) = self.run_turn(n, horizon_ns, has_mail)? else { return Ok(()) };
        self.collect_audit(n)?;
        self.notify_neighbours(n);
        let was_active = self.hosts[n].process.as_ref().is_some_and(process::Process::was_active);
        let has_news = was_active || matches!(turn, Turn::Ended(_));
        if has_news {
            self.read_inbox(n)?;
        }
        if self.hosts[n].process.as_ref().is_some_and(|process| process.page.life().has_synced()) {
            self.record_sign(n, rest::Sign::Sync);
        }
        if let Some((spec, process)) = self.specs.get(n).zip(self.hosts[n].process.as_ref()) {
            self.machines.disk(&spec.machine)?.after_turn(process.page.life())?;
        }
        if has_news {
            self.pass_notices(n)?;
            self.handle_pending_items(n)?;
            self.mark_sent_frames(n);
        }
        if let Turn::Ended(end) = turn {
            self.on_process_end(n, &end)?;
        }
        self.trigger_at_calls(n)?;
        self.trigger_at_messages()?;
        self.trigger_in_trial()
    }

    /// Passes to the network the notices that a process has written during its turn.
    fn pass_notices(&mut self, n: usize) -> io::Result<()> {
        let mut all = self.hosts[n].process.as_ref().map_or_default(process::Process::notices);
        all.iter_mut()
            .filter(|(notice, _)| notice.what == ControlKind::Connect as u32)
            .for_each(|(notice, _)| self.forward_localhost(n, notice));
        let (network, world) = self.network();
        let hosts = world.hosts;
        for (mut notice, fd) in all {
            if notice.what == ControlKind::Connect as u32 && notice.port == 0 {
                // Customers connect to the port that the host's spec names, or else to its first port.
                let to = host::addresses(world.specs, hosts.len()).find(|it| it.0 == notice.address).map(|it| it.1);
                let port = to.and_then(|to| match &hosts[to].role {
                    Role::Program(spec) => spec.port.map(u32::from).or_else(|| network.first_port(to)),
                    Role::Customer => None,
                });
                notice.port = port.unwrap_or(1);
            }
            network.handle_notice(n, notice, fd, &world);
        }
        network.after_turn(n, &world);
        // A process that has filled its buffer may be waiting for the room that is free again.
        if hosts[n].process.as_ref().is_some_and(|process| process.page.is_full.swap(0, Relaxed) != 0) {
            network.touched.insert(n);
        }
        self.mail.append(&mut self.network.touched);
        self.report_news()
    }

    /// Handles a process that has ended, by itself or because it was asked to.
    fn on_process_end(&mut self, n: usize, end: &End) -> io::Result<()> {
        self.handle_last_lines(n)?;
        (self.hosts[n].process, self.hosts[n].wakes_ns) = (None, u64::MAX);
        self.network.host_died(n, false);
        self.wake_neighbours(n);
        self.network.exchanges.on_death(n, self.now_ns);
        if n == self.customers() {
            return match end {
                End::Code(0) => Ok(()),
                end => Err(io::Error::other(format!("the customers' process: {}", host::describe(end)))),
            };
        }
        if self.request.prepares() {
            self.handle_preparation_exit(n, end);
            return Ok(());
        }
        if self.specs[n].is_test {
            self.check_builds(n)?;
            self.report_service_disk_at_end(&self.specs[n], *end != End::Code(0))?;
            self.end(if matches!(end, End::Code(0)) { Ending::Done } else { Ending::TestFailed(host::describe(end)) });
            return Ok(());
        }
        self.check_history(n);
        if !self.excuse_end_by_leap(n, end) {
            self.handle_exit(n, end)?;
        }
        let name = self.names[n].clone();
        self.record(&name, What::Stopped { reason: host::describe(end) })
    }
}
