//! Defines the families of faults, which the `swarm` profile switches on and off. Each name is written only here.

use serde::{Deserialize, Serialize};

macro_rules! families {
    ($(#[doc = $sentence:literal] $name:ident = $text:literal,)*) => {
        /// A family of faults: what the swarm switches on and off, and what marks say they need.
        ///
        /// Later versions may add variants: in a `match`, name those that you handle, and take the rest with `_`.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        #[serde(rename_all = "kebab-case")]
        pub enum Family {
            $(#[doc = $sentence] $name,)*
        }

        impl Family {
            /// All of them.
            pub const ALL: &'static [Self] = &[$(Self::$name),*];

            /// Its name in profiles and summaries.
            pub const fn name(self) -> &'static str {
                match self { $(Self::$name => $text,)* }
            }

            /// What it is, in a line.
            pub const fn sentence(self) -> &'static str {
                match self { $(Self::$name => $sentence.trim_ascii(),)* }
            }
        }
    };
}

families! {
    /// All links are slower.
    Delay = "delay",
    /// The link between two hosts is slower.
    SlowPair = "slow-pair",
    /// Two sets of hosts cannot reach each other.
    Partition = "partition",
    /// Messages from one set of hosts to the other do not arrive.
    PartitionOneWay = "partition-one-way",
    /// One host is cut off from all others.
    Isolate = "isolate",
    /// Messages between two hosts are held back, then arrive all at once.
    Hold = "hold",
    /// Connections are reset.
    Reset = "reset",
    /// New connections are refused, or hang.
    Refuse = "refuse",
    /// The bus crashes and is started again.
    CrashBus = "crash-bus",
    /// An instance crashes and is started again; for programs, half of these are power cuts.
    CrashInstance = "crash-instance",
    /// A customer crashes, and comes back with its unfinished operations.
    CrashCustomer = "crash-customer",
    /// The bus crashes between two of its outputs.
    CrashAtPoint = "crash-at-point",
    /// The store makes a commit durable, and the bus crashes before it gets the response.
    CommitAnswerLost = "commit-answer-lost",
    /// A host crashes again and again.
    CrashLoop = "crash-loop",
    /// A host is suspended for longer than the heartbeat deadline, then goes on.
    Pause = "pause",
    /// An instance loses its state and rebuilds it from the log.
    StateDestroyed = "state-destroyed",
    /// One more instance joins, and leaves later.
    ScaleOut = "scale-out",
    /// An instance leaves and comes back later.
    ScaleIn = "scale-in",
    /// A process is shut down in order, and started again.
    GracefulRestart = "graceful-restart",
    /// The wall clock of a host is wrong.
    ClockOffset = "clock-offset",
    /// Handling events takes long.
    SlowHandler = "slow-handler",
    /// Handling of some events fails a few times, then works.
    FailingHandler = "failing-handler",
    /// Handling of some events always fails.
    PoisonEvent = "poison-event",
    /// Completions are lost.
    CompletionLost = "completion-lost",
    /// Completions arrive late.
    CompletionLate = "completion-late",
    /// The store is slow.
    SlowStore = "slow-store",
    /// The store reports that a commit failed. It may have been made all the same.
    StoreFails = "store-fails",
    /// The bus's machine loses power: what was not synced is written, lost or torn.
    PowerCut = "power-cut",
    /// A power cut that loses all directory entries that were not synced.
    DirectoryEntryLost = "directory-entry-lost",
    /// Syncs of the disk fail, and what they should have written is lost.
    FsyncFails = "fsync-fails",
    /// Some reads of the disk fail.
    ReadError = "read-error",
    /// The disk is full, until space is freed.
    DiskFull = "disk-full",
    /// The disk is slow, and stalls.
    SlowDisk = "slow-disk",
    /// The disk reports syncs that it has not done. No store survives that; it must be detected.
    FsyncLies = "fsync-lies",
    /// Bits on the disk flip. No store survives that; it must be detected.
    BitRot = "bit-rot",
    /// Packets are lost, and sent again later. Needs the event engine.
    PacketLoss = "packet-loss",
    /// Customers' requests reach a second instance, too.
    DuplicateAttempt = "duplicate-attempt",
    /// One end of a connection is gone, and the other does not notice. For a bus it needs the event engine.
    HalfOpen = "half-open",
    /// Links stall one after the other, and recover in reverse order.
    Swizzle = "swizzle",
    /// A host does not read what is sent to it. Needs the event engine.
    SlowReader = "slow-reader",
    /// A host's clocks run too fast or too slow.
    ClockDrift = "clock-drift",
    /// A host's clocks jump, and stay wrong. On a bus, its wall clock is set right when the faults end.
    ClockStep = "clock-step",
    /// The instances of a service are restarted, one after the other.
    RollingRestart = "rolling-restart",
    /// Several hosts crash at once; for programs, half of these are power cuts.
    CrashSeveral = "crash-several",
    /// Completions are sent twice.
    CompletionTwice = "completion-twice",
    /// An instance answers no delivery for longer than the deadline, but stays connected.
    MuteInstance = "mute-instance",
    /// An instance crashes during a rebuild, or just before or after it, and rebuilds again.
    RebuildCutShort = "rebuild-cut-short",
    /// Several instances lose their states at once, and rebuild them while customers go on.
    RebuildsTogether = "rebuilds-together",
    /// An instance crashes between two of its outputs.
    InstanceAtPoint = "instance-at-point",
    /// A service has no instance when the run begins, and registers late.
    LateService = "late-service",
    /// A backup is made while the bus is at work. Sometimes its syncs or reads fail, or space runs out.
    Backup = "backup",
    /// The power is cut while a backup is made.
    BackupCutShort = "backup-cut-short",
    /// The power is cut while a store of an older schema is upgraded.
    MigrationCutShort = "migration-cut-short",
    /// A hostile client floods the bus, forges responses, breaks the protocol, or does not read.
    HostileClient = "hostile-client",
    /// A backup replaces the store, while services and customers go on.
    Restore = "restore",
    /// Names of hosts are looked up slowly, or not at all. For simulated programs: the bus has no names to look up.
    Lookup = "lookup",
    /// Calls to other systems take long, also longer than their callers wait.
    OutsideSlow = "outside-slow",
    /// Other systems answer 500, before or after they have done what was asked.
    OutsideFails = "outside-fails",
    /// Other systems do what was asked, and their responses are lost.
    OutsideAnswerLost = "outside-answer-lost",
    /// Requests reach other systems twice.
    OutsideTwice = "outside-twice",
    /// The instances of a former release are replaced, one after the other. Only for services that have one.
    RollingUpdate = "rolling-update",
    /// Three buses run on a replicated database. The other faults of a cluster imply this one.
    Cluster = "cluster",
    /// The leading bus is killed, paused or shut down.
    LeaderDown = "leader-down",
    /// The leading bus is cut off from the database, from its clients, or from both.
    LeaderCut = "leader-cut",
    /// Some or all buses are killed, paused, cut off or restarted in turn, whether they lead or not.
    BusesDown = "buses-down",
    /// Writes reach the database late, also after their bus has given up or died.
    WritesLate = "writes-late",
    /// The database does what it was asked, and its responses are lost.
    DatabaseAnswersLost = "database-answers-lost",
    /// The synchronous replica is away: a commit hangs, and holds the lock of the row.
    ReplicaDown = "replica-down",
    /// The replica that standbys read from falls behind.
    ReplicaLags = "replica-lags",
    /// Waits for the replica are cancelled: commits are visible and not replicated.
    WaitCancelled = "wait-cancelled",
    /// The primary crashes, and then shows a commit that is not replicated.
    DatabaseRestart = "database-restart",
    /// The primary dies, and its synchronous replica is promoted.
    Failover = "failover",
    /// At first the primary does not wait for its replica, so no bus may lead.
    AsynchronousReplica = "asynchronous-replica",
    /// A replica is promoted that lacks durable commits. The buses must notice.
    LossyFailover = "lossy-failover",
    /// A power cut leaves noise in sectors that were being written, as some cheap disks do.
    SectorNoise = "sector-noise",
    /// A power cut loses any new names whose directory was not synced, as POSIX allows and ext4 does not.
    UnorderedNames = "unordered-names",
    /// Other systems work for longer than their callers wait, and answer repeats with 409 or 422 meanwhile.
    OutsideBusy = "outside-busy",
    /// Other systems answer 429, mostly with `Retry-After`.
    OutsideThrottles = "outside-throttles",
    /// Other systems answer 500 or 424, before or after their work, and give that answer to every repeat.
    OutsideErrorStored = "outside-error-stored",
    /// An attempt that was given up reaches another system after the next call of its key.
    OutsideLate = "outside-late",
    /// A backup follows the bus. Its follower is killed, loses power, and is away for a while.
    Follower = "follower",
    /// A service, a key or an external service waits, while time jumps to a timer or to the deadline of a call.
    DeadlinePasses = "deadline-passes",
    /// Time jumps, so that a timer fires just before the next request of its workflow.
    TimerFirst = "timer-first",
    /// An operator pauses a service, or its calls to one external service, and resumes it later.
    ServicePaused = "service-paused",
    /// Other systems do what was asked, and the body of their 2xx breaks off.
    OutsideBreaksOff = "outside-breaks-off",
    /// An administrator forgets persons, and instances fold their keys again. It needs personal fields.
    PersonForgotten = "person-forgotten",
    /// Recorded requests expire within milliseconds, so that retries get 409. Only the bank has it unasked.
    RequestsExpire = "requests-expire",
}

impl Family {
    /// Whether it is a fault of the simulated disk, and so has no effect without one.
    pub const fn is_of_disk(self) -> bool {
        matches!(
            self,
            Self::PowerCut
                | Self::DirectoryEntryLost
                | Self::FsyncFails
                | Self::ReadError
                | Self::DiskFull
                | Self::SlowDisk
                | Self::FsyncLies
                | Self::BitRot
                | Self::Backup
                | Self::BackupCutShort
                | Self::Follower
                | Self::MigrationCutShort
        )
    }

    /// Whether only the event engine can inject it. The network of the full stack has no single packets, and no half-open
    /// connections. There, such a fault begins but has no effect.
    pub const fn needs_event_engine(self) -> bool {
        matches!(self, Self::PacketLoss | Self::HalfOpen | Self::SlowReader)
    }

    /// Whether it affects only services that call external services.
    pub const fn is_of_outsides(self) -> bool {
        matches!(self, Self::OutsideSlow | Self::OutsideFails | Self::OutsideAnswerLost | Self::OutsideTwice)
            || matches!(self, Self::OutsideBreaksOff)
            || self.is_of_providers()
    }

    /// Whether it happens inside an external service, rather than on the way there.
    #[doc(hidden)]
    pub const fn is_of_providers(self) -> bool {
        matches!(self, Self::OutsideBusy | Self::OutsideThrottles | Self::OutsideErrorStored | Self::OutsideLate)
    }

    /// Whether it lets time jump to a deadline. It affects only services on a bus that have timers or calls.
    #[doc(hidden)]
    pub const fn is_of_deadlines(self) -> bool {
        matches!(self, Self::DeadlinePasses | Self::TimerFirst)
    }

    /// Whether it is `kind`, or a special form of that: a provider that is busy is also slow.
    pub fn is_form_of(self, kind: Self) -> bool {
        let general = match self {
            Self::OutsideBusy | Self::OutsideLate => Self::OutsideSlow,
            Self::OutsideThrottles | Self::OutsideErrorStored => Self::OutsideFails,
            Self::OutsideBreaksOff => Self::OutsideAnswerLost,
            Self::DeadlinePasses | Self::TimerFirst => Self::ClockStep,
            Self::ServicePaused => Self::CrashAtPoint,
            _ => self,
        };
        kind == self || kind == general
    }

    /// Whether the user has explicitly included or excluded this family. Saved plans record that only in their profile's name.
    #[doc(hidden)]
    pub fn is_named_in(self, profile: &str) -> bool {
        profile.contains(self.name())
    }

    /// Whether it makes a run one of [several buses](crate::plans::cluster).
    pub const fn is_of_cluster(self) -> bool {
        // These families are declared in one block, from `Cluster` to `LossyFailover`.
        Self::Cluster as u32 <= self as u32 && self as u32 <= Self::LossyFailover as u32
    }

    /// Whether it affects only simulated programs.
    pub const fn is_of_programs(self) -> bool {
        matches!(self, Self::Lookup | Self::SectorNoise | Self::UnorderedNames)
    }

    /// Whether it breaks a guarantee that every store needs. Such a fault must be detected, and nothing else is promised.
    pub const fn is_destructive(self) -> bool {
        matches!(self, Self::FsyncLies | Self::BitRot)
    }
}

impl std::fmt::Display for Family {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.pad(self.name())
    }
}
