//! Flags for how the simulator behaves for a plan. A saved plan repeats its run only if the simulator behaves as when the plan
//! was drawn, so each change of behaviour has a flag here. A fix for a wrong result has none: it applies to all plans.

use super::Plan;

/// The current [revision](super::PlanDetails::revision), which newly drawn plans of programs get.
#[doc(hidden)]
pub const REVISION: u32 = 3;

/// The current [revision](super::PlanDetails::bus_revision), which newly drawn plans with a bus get.
pub(super) const BUS_REVISION: u32 = 3;

/// The behaviours that apply to the runs of a plan. A newly drawn plan of programs has all that concern programs.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
#[expect(clippy::struct_excessive_bools, reason = "each is a difference of its own")]
pub struct Behaviour {
    /// The time of the plan begins when the programs are ready.
    pub waits_for_programs: bool,
    /// Customers keep cookies.
    pub cookies: bool,
    /// Customers wait long for a response while no fault is active.
    pub patient_customers: bool,

    /// Each sector of a torn write is old or new, and never noise.
    pub whole_sectors: bool,

    /// Buffers and backlogs fill up, connections time out, and the peers of a killed process notice that at once.
    pub linux_network: bool,
    /// Closed ports wait, folders are unsorted, a filling disk makes short writes, and a reboot restarts the monotonic clock.
    pub linux_calls: bool,
    /// A machine also loses and regains its power while its program is not running.
    pub idle_power_cuts: bool,
    /// Programs are told where to write assertions, and those are judged.
    pub assertions: bool,
    /// A host that only sleeps and wakes advances its clock by itself.
    pub runs_ahead: bool,
    /// Runs start real processes, so whoever repeats them has to be sparing.
    pub costly_runs: bool,

    /// The command of a compose service is executed without `/usr/bin/env`.
    pub direct_exec: bool,
    /// Failed assertions of clients are judged, and the fatal errors of other runtimes than that of Rust.
    pub runtime_failures: bool,
    /// The trace has a record for each warning about a program.
    pub warnings: bool,
    /// A server that keeps exiting right after it listens is restarted with growing delays, and finally not at all.
    pub relapses: bool,
    /// The clock has moved when a timed wait ends, and moves while a program computes.
    pub clock_moves: bool,
    /// Files in memory have neither the faults nor the delays of the disk.
    pub tmpfs: bool,
    /// A program whose port is named is not ready while it listens only on other ports, whoever sends it requests.
    pub waits_for_port: bool,
    /// A name server answers programs that send their own DNS queries.
    pub name_server: bool,
    /// Threads are switched at the locks of musl, too.
    pub musl_locks: bool,
    /// A thread that only takes locks in a loop yields, even if threads are not otherwise switched.
    pub lock_loops: bool,
    /// Installed programs that share a volume each have their own `/tmp`.
    pub own_tmp: bool,
    /// Changes to file names survive a power cut in their order, as on ext4, unless the plan has `unordered_names`.
    pub ordered_names: bool,

    /// Commits of the bus may wait for publishers.
    pub commit_wait: bool,
    /// The time for recovery grows with the longest outage, and during one, restarts and customers wait ever longer.
    pub long_outages: bool,
    /// Prepared files, and the bind mounts of installed programs, keep their timestamps.
    pub kept_times: bool,
    /// A copied folder is filled lazily: it gets its entries, and they their numbers, when a path first leads to it.
    pub pending_folders: bool,
    /// The names of a large folder are gathered once for a listing.
    pub kept_listings: bool,

    /// The couriers of services in Rust and Lua give a call back to the bus between two attempts.
    pub calls_pause: bool,
    /// Those couriers retry a 409, report an unknown effect, and let attempts in flight finish when they shut down.
    pub couriers_doubt: bool,
    /// Those couriers measure ages by the bus's clock, and the bus records their calls of unknown effect.
    pub one_clock: bool,
    /// The bus tells couriers how long a call has waited, and whether it is untried. Couriers give calls back, and ask again
    /// for a broken body. Instances finish their requests when they end. A provider with a key lifetime of 0 knows no keys.
    pub survives_waits: bool,
    /// Drawn faults of external services spare most calls.
    pub aims_at_calls: bool,

    /// For services in Rust and Lua, the guard on a state that was read covers only the event types that they fold.
    pub narrow_guards: bool,
    /// A step in Rust or Lua that waits for many states runs again only when the last has arrived.
    pub states_together: bool,
    /// A step in Rust or Lua that fails on several states runs again if they were not all current at the same time.
    pub doubts_failures: bool,
    /// A route in Rust or Lua that commits nothing runs again if its guarded states were not all current at the same time.
    pub doubts_responses: bool,
    /// The bus records untried calls, names the keys of a forgetting, and probes parked keys after an ordinary success.
    pub bus_routines: bool,
    /// Commits of the bus wait for publishers once syncs take at least 1 ms.
    pub least_commit_wait: bool,

    /// Health checks keep the times that they state.
    pub health_times: bool,
    /// A first start is prepared only if the start in a run does not add to it.
    pub single_start: bool,
    /// A test and its trials begin when the programs have come to rest.
    pub rest_before_test: bool,
    /// Programs find what scripts expect of a container, such as its first process, routes and mounts.
    pub container_facts: bool,
    /// Keys of a compose file that release 0.2.0 ignored or interpreted differently take effect.
    pub compose_keys: bool,

    /// Neither the project's directory nor the machine's time zone reaches a draw or the fingerprint.
    pub portable: bool,
    /// Services on a bus report what their handlers do.
    pub step_reports: bool,
    /// The time of the plan begins when the jobs on which clients depend have ended.
    pub waits_for_jobs: bool,
    /// Installed programs find their sockets in `/proc/net`, and all programs can find the processes that own sockets.
    pub visible_sockets: bool,
    /// A run warns of servers that talk as peers, and are not known as a cluster.
    pub watches_peers: bool,
}

impl Plan {
    /// Whether the plan may run on the engine `turmoil`. This is not in `Behaviour`, since a `const fn` needs it.
    pub(crate) const fn knows_turmoil(&self) -> bool {
        self.version >= 2
    }

    /// Whether it was drawn for programs, by a release that knows revisions.
    pub(crate) fn is_of_programs(&self) -> bool {
        self.details.revision > 0
    }

    /// Derives the behaviour from the plan's version, revisions and flags. No other code should examine those.
    #[doc(hidden)]
    pub fn behaviour(&self) -> Behaviour {
        self.behaviour_with(&self.details)
    }

    /// Its behaviour, for a caller that has parsed its details.
    #[doc(hidden)]
    pub fn behaviour_with(&self, details: &super::PlanDetails) -> Behaviour {
        let (version_3, has_linux, revision_1) = (self.version >= 3, details.linux.is_some(), details.revision >= 1);
        let (version_4, revision_2) = (self.version >= 4, details.revision >= 2);
        Behaviour {
            waits_for_programs: version_3,
            cookies: version_3,
            patient_customers: version_3,
            whole_sectors: details.whole_sectors,
            linux_network: has_linux,
            linux_calls: has_linux,
            idle_power_cuts: has_linux,
            assertions: has_linux,
            runs_ahead: has_linux,
            costly_runs: has_linux,
            direct_exec: revision_1,
            runtime_failures: revision_1,
            warnings: revision_1,
            relapses: revision_1,
            clock_moves: revision_1,
            tmpfs: revision_1,
            waits_for_port: revision_1,
            name_server: revision_1,
            musl_locks: revision_1,
            lock_loops: revision_1,
            own_tmp: revision_1,
            ordered_names: revision_1 && !details.unordered_names,
            commit_wait: version_4,
            long_outages: version_4,
            kept_times: version_4,
            pending_folders: version_4,
            kept_listings: version_4,
            calls_pause: self.version >= 5,
            couriers_doubt: details.couriers_doubt,
            aims_at_calls: details.aims_at_calls,
            one_clock: details.one_clock,
            survives_waits: details.bus_revision >= 1,
            narrow_guards: self.version >= 6,
            states_together: details.states_together,
            doubts_failures: details.bus_revision >= 1,
            doubts_responses: details.bus_revision >= 2,
            bus_routines: details.bus_revision >= 3,
            least_commit_wait: self.version >= 6,
            health_times: revision_2,
            single_start: revision_2,
            rest_before_test: revision_2,
            container_facts: revision_2,
            compose_keys: revision_2,
            portable: details.revision >= 3,
            step_reports: details.revision >= 3,
            waits_for_jobs: details.revision >= 3,
            visible_sockets: details.revision >= 3,
            watches_peers: details.revision >= 3,
        }
    }
}
