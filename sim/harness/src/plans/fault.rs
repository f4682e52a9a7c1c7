//! Faults: what each does, when it begins, and to which kind it belongs.
//!
//! A correct system survives all of them but the destructive ones ([`Family::is_destructive`]): a disk that lies, and
//! damage to the only copy of the data. A run with one of these must detect the loss.

pub(crate) mod deadlines;
mod family;
pub mod points;
mod trigger;
mod words;

use dacapo_core::{NodeName, ServiceName};
use serde::{Deserialize, Serialize};

pub use deadlines::Waits;
pub use family::Family;
pub use trigger::Trigger;

/// One fault of a plan: what goes wrong, when, and for how long.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Fault {
    /// Its id in the plan, which stays the same when other faults are removed.
    pub id: u32,
    /// Which family it was drawn for.
    pub family: Family,
    /// When it begins.
    pub trigger: Trigger,
    /// How long it lasts, in microseconds.
    pub duration_us: u64,
    /// What happens.
    pub what: Harm,
}

impl Fault {
    /// In words: `crash of bus for 1.200s`.
    pub fn describe(&self) -> String {
        let when = match &self.trigger {
            // Such a fault does not begin at its trigger: from then on it waits for a suitable event or request.
            Trigger::At { us: 0 } if self.awaits_workflow() => {
                return format!("{}, at the first chance", self.what.describe());
            }
            Trigger::At { us } if self.awaits_workflow() => {
                return format!("{}, at {} or later", self.what.describe(), seconds(*us));
            }
            Trigger::At { us } => format!("at {}", seconds(*us)),
            Trigger::On { host, point, identity: None, nth } => match points::Message::read(point) {
                Some(points::Message { to, after_us }) => {
                    format!("at message {nth} from {host} to {to} after {},", seconds(after_us))
                }
                None => format!("when {host} reaches `{point}`, occurrence {nth},"),
            },
            Trigger::On { host, point, identity: Some(identity), nth } => {
                format!("when {host} reaches `{point}` of {identity:?}, occurrence {nth},")
            }
        };
        format!("{} {when} for {}", self.what.describe(), seconds(self.duration_us))
    }
}

fn seconds(us: u64) -> String {
    dacapo_core::Timestamp(us).to_string()
}

/// What happens while a fault lasts. In the variants, "the end" is the end of the fault.
///
/// Later versions may add variants: in a `match`, name those that you handle, and take the rest with `_`.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum Harm {
    /// Every link takes this much longer.
    Delay {
        /// Microseconds, one way.
        extra_us: u64,
    },
    /// The link between two hosts takes this much longer.
    SlowPair {
        /// One host.
        a: NodeName,
        /// The other.
        b: NodeName,
        /// Microseconds, one way.
        extra_us: u64,
    },
    /// Nothing passes between the sets, in either direction; data in flight is lost.
    Partition {
        /// One side.
        a: Vec<NodeName>,
        /// The other side.
        b: Vec<NodeName>,
    },
    /// Nothing passes from one set to the other; the way back is open.
    PartitionOneWay {
        /// The senders, whose data is lost.
        from: Vec<NodeName>,
        /// The hosts that receive nothing from them.
        to: Vec<NodeName>,
    },
    /// Nothing passes to or from the host.
    Isolate {
        /// The host.
        host: NodeName,
    },
    /// What two hosts send each other is held back, and arrives all at once at the end.
    Hold {
        /// One host.
        a: NodeName,
        /// The other.
        b: NodeName,
    },
    /// All connections between two hosts break off, in the middle of a frame if need be.
    Reset {
        /// One host.
        a: NodeName,
        /// The other.
        b: NodeName,
    },
    /// New connections to the host fail.
    Refuse {
        /// The host.
        host: NodeName,
        /// If true, connection attempts hang instead of being refused.
        hang: bool,
    },
    /// The host dies and is started again at the end.
    Crash {
        /// The host.
        host: NodeName,
        /// If true, its peers are not notified (a power cut); otherwise its connections are closed (a killed process).
        silent: bool,
    },
    /// The host dies, lives for a while, and dies again, until the end.
    CrashLoop {
        /// The host.
        host: NodeName,
        /// How long it is dead each time, in microseconds.
        down_us: u64,
        /// How long it lives each time, in microseconds.
        up_us: u64,
    },
    /// The host is frozen.
    Pause {
        /// The host.
        host: NodeName,
    },
    /// An instance dies, and its next incarnation replays the whole log before it takes deliveries.
    StateDestroyed {
        /// The host.
        host: NodeName,
    },
    /// Several instances die, and each one's next incarnation replays the whole log before it takes deliveries.
    StatesDestroyed {
        /// Their hosts.
        hosts: Vec<NodeName>,
    },
    /// A further instance runs.
    ScaleOut {
        /// Of which service.
        service: ServiceName,
        /// Its host, which no other item of the plan names.
        host: NodeName,
    },
    /// A process is asked to end, and is started again at the end.
    Leave {
        /// The host.
        host: NodeName,
    },
    /// The host's wall clock is off.
    ClockOffset {
        /// The host.
        host: NodeName,
        /// By how many microseconds.
        offset_us: i64,
    },
    /// Each handling of a service takes longer.
    SlowHandler {
        /// The service.
        service: ServiceName,
        /// Microseconds.
        extra_us: u64,
    },
    /// The first attempts at handling some events fail. Depends on event and attempt alone, never on the time.
    FailingHandler {
        /// The service.
        service: ServiceName,
        /// Which share of the events, in thousandths.
        share_permille: u32,
        /// How many attempts fail.
        attempts: u32,
    },
    /// Completions that an instance sends are lost.
    CompletionLost {
        /// The instance's host.
        host: NodeName,
        /// Which share of them, in thousandths.
        share_permille: u32,
    },
    /// Completions that an instance sends are delayed, and so is what it sends after them.
    CompletionLate {
        /// The instance's host.
        host: NodeName,
        /// Which share of them, in thousandths.
        share_permille: u32,
        /// For how long, in microseconds.
        delay_us: u64,
    },
    /// Some commits fail with an I/O error, which leaves their outcome unknown.
    StoreFails {
        /// Which share of them, in thousandths.
        share_permille: u32,
        /// Whether those commits are applied despite the error.
        applied: bool,
    },
    /// Each call of the store takes longer.
    SlowStore {
        /// Microseconds.
        extra_us: u64,
    },
    /// The bus's machine loses its power. Writes that were not synced are written, torn or lost.
    PowerCut {
        /// The host.
        host: NodeName,
        /// Which share of the writes is written, in thousandths.
        written_permille: u32,
        /// Which share is torn, some sectors being noise. The rest is lost.
        torn_permille: u32,
        /// Which share of the directory's changes is lost.
        entries_lost_permille: u32,
    },
    /// Syncs fail, and what they should have written is lost unless it is written again.
    FsyncFails {
        /// Which share of them, in thousandths.
        share_permille: u32,
    },
    /// Syncs report success without doing anything.
    FsyncLies {
        /// Which share of them, in thousandths.
        share_permille: u32,
    },
    /// Reads fail.
    ReadError {
        /// Which share of them, in thousandths.
        share_permille: u32,
    },
    /// Files cannot grow any more.
    DiskFull {
        /// How much space is still free, in bytes.
        room_bytes: u64,
    },
    /// Bits of stored data flip, once.
    BitRot {
        /// How many.
        bits: u32,
    },
    /// Writes and syncs take longer.
    SlowDisk {
        /// The extra time of each write, in microseconds.
        write_us: u64,
        /// The extra time of each sync, in microseconds.
        sync_us: u64,
        /// Which share of the syncs stalls, in thousandths.
        stalls_permille: u32,
        /// For how long, in microseconds.
        stall_us: u64,
    },
    /// Packets between two hosts are lost, and retransmitted after a wait that doubles. Later packets wait too.
    PacketLoss {
        /// One host.
        a: NodeName,
        /// The other.
        b: NodeName,
        /// Which share is lost each time it is sent, in thousandths.
        share_permille: u32,
    },
    /// A customer's attempt also reaches another instance, whose response is discarded.
    DuplicateAttempt {
        /// Which share of the attempts, in thousandths.
        share_permille: u32,
    },
    /// All connections between two hosts end at one of them. The other is not notified, and what it sends is dropped.
    /// Among unmodified programs this holds while the fault lasts; afterwards the sender gets a reset.
    HalfOpen {
        /// The host that believes the connections to be open.
        unaware: NodeName,
        /// The host at which they end.
        other: NodeName,
    },
    /// Links are stalled one after the other, with a pause in between, and then released in reverse order.
    Swizzle {
        /// The links, in the order in which they are stalled.
        links: Vec<(NodeName, NodeName)>,
        /// The time from one link to the next, in microseconds.
        step_us: u64,
    },
    /// The host does not read what is sent to it; it sends, and its timers run.
    SlowReader {
        /// The host.
        host: NodeName,
    },
    /// The host's clocks run too fast or too slow. They keep the offset that results.
    ClockDrift {
        /// The host.
        host: NodeName,
        /// The drift, in microseconds per second.
        ppm: i64,
    },
    /// The host's clocks jump. They do not jump back, even after all faults have healed.
    ClockStep {
        /// The host.
        host: NodeName,
        /// The jump of the wall clock, in microseconds.
        wall_us: i64,
        /// The jump of the monotonic clock, which can only go forward, as on a machine that was put to sleep.
        monotonic_us: u64,
    },
    /// The hosts are asked to end and started again, one after the other.
    RollingRestart {
        /// The hosts.
        hosts: Vec<NodeName>,
        /// How long each is away, in microseconds.
        each_us: u64,
    },
    /// The hosts run the former release of their service from the beginning of the run. While the fault lasts they are
    /// replaced by the present one, one after the other.
    RollingUpdate {
        /// The hosts.
        hosts: Vec<NodeName>,
        /// If true, the hosts are killed; otherwise they are asked to end.
        killed: bool,
    },
    /// The hosts die at once and are started again at the end.
    CrashSeveral {
        /// The hosts.
        hosts: Vec<NodeName>,
        /// Whether they die without their peers being notified.
        silent: bool,
    },
    /// Completions that an instance sends are sent twice.
    CompletionTwice {
        /// The instance's host.
        host: NodeName,
        /// Which share of them, in thousandths.
        share_permille: u32,
    },
    /// A hostile client floods the bus, breaks the protocol, forges answers, does not read, and holds connections.
    Hostile {},
    /// An operator makes a backup of the store. Faults concern the backup's files, not the store's.
    Backup {
        /// The space for the backup, in bytes; `None` means enough.
        room_bytes: Option<u64>,
        /// Which share of its syncs fails, in thousandths.
        syncs_fail_permille: u32,
        /// Which share of the reads meanwhile fails, in thousandths.
        reads_fail_permille: u32,
    },
    /// An operator makes a backup when the fault begins, or as soon as possible. At the end the backup replaces the store,
    /// while the bus is down and everything else runs. What became durable in between is lost.
    Restore {
        /// How long before the restore the bus is asked to end, in microseconds. With 0 it is killed.
        asked_us: u64,
    },
    /// The host's name lookups are slow, or fail.
    Lookup {
        /// The host.
        host: NodeName,
        /// How much longer it takes, in microseconds.
        extra_us: u64,
        /// No name is found.
        fails: bool,
    },
    /// Calls to other systems take longer: half of it on the way there, half on the way back.
    OutsideSlow {
        /// Microseconds.
        extra_us: u64,
    },
    /// Calls to other systems are answered with 500.
    OutsideFails {
        /// Which share of the attempts, in thousandths.
        share_permille: u32,
        /// Whether the calls take effect despite the error.
        applied: bool,
    },
    /// Calls to other systems are carried out, and their answers are lost.
    OutsideAnswerLost {
        /// Which share of the attempts, in thousandths.
        share_permille: u32,
    },
    /// Requests reach other systems twice.
    OutsideTwice {
        /// Which share of the attempts, in thousandths.
        share_permille: u32,
    },
    /// Does nothing itself. It makes the whole run have [several buses](crate::plans::cluster).
    Cluster {},
    /// Writes reach the database late.
    WritesLate {
        /// Which share of them, in thousandths.
        share_permille: u32,
        /// By how much, in microseconds.
        delay_us: u64,
    },
    /// Answers of the database are lost.
    DatabaseAnswersLost {
        /// Which share of them, in thousandths.
        share_permille: u32,
    },
    /// The synchronous replica gets nothing.
    ReplicaDown {},
    /// The replica that standbys read from gets nothing.
    ReplicaLags {},
    /// The synchronous replica gets nothing, and the waits for it are cancelled.
    WaitCancelled {
        /// If true, the writer gets success with a warning; otherwise its connection breaks.
        warned: bool,
    },
    /// The synchronous replica gets nothing. Meanwhile the primary crashes and starts again.
    DatabaseRestart {
        /// When it crashes, in microseconds from the fault's beginning.
        after_us: u64,
        /// How long it is down, in microseconds.
        down_us: u64,
    },
    /// The synchronous replica gets nothing, then the primary is gone. At the end the replica is promoted.
    Failover {
        /// When the primary is gone, in microseconds from the fault's beginning.
        after_us: u64,
        /// If true, calls hang; otherwise they fail.
        silent: bool,
        /// For how long after the end some buses still reach the former primary, in microseconds.
        lingers_us: u64,
        /// By how many microseconds the replica's clock is ahead.
        clock_us: i64,
    },
    /// The primary does not wait for its replica.
    AsynchronousReplica {},
    /// At the end a replica is promoted that has received nothing since the fault began.
    LossyFailover {
        /// When the primary is gone, in microseconds from the fault's beginning.
        after_us: u64,
    },
    /// Other systems work for longer than their callers wait. Meanwhile, repeats get 409.
    OutsideBusy {
        /// Which share of the calls, in thousandths.
        share_permille: u32,
        /// How long the work goes on after the attempt has ended, in microseconds.
        extra_us: u64,
        /// If true, a 504 ends the attempt at once; otherwise its timeout does.
        #[serde(default)]
        gateway_timeout: bool,
        /// What repeats get in place of 409.
        status: Option<u16>,
    },
    /// Calls to other systems are answered with 429.
    OutsideThrottles {
        /// Which share of the attempts, in thousandths.
        share_permille: u32,
        /// What `Retry-After` asks for, in microseconds.
        retry_after_us: u64,
    },
    /// Calls to other systems are answered with 500, and so are all their repeats, also after the fault.
    OutsideErrorStored {
        /// Which share of the calls, in thousandths.
        share_permille: u32,
        /// Whether the calls take effect despite the error.
        applied: bool,
        /// What they get in place of 500.
        status: Option<u16>,
    },
    /// Calls to other systems are answered with 504, and arrive after the next call of their key.
    OutsideLate {
        /// Which share of the calls, in thousandths.
        share_permille: u32,
    },
    /// A backup follows the bus, on a disk of its own. Between two such faults the follower does not run.
    Follower {
        /// In which share of its steps the follower is killed or loses power, in thousandths.
        crashes_permille: u32,
    },
    /// From its trigger on, the fault looks for an event whose workflow has a timer, or for a call. It holds that back,
    /// while all wall clocks jump to the timer or to the call's deadline.
    DeadlinePasses {
        /// What is held back.
        waits: Waits,
        /// At which share of the events it can begin, in thousandths.
        share_permille: u32,
        /// How long the wait goes on after a deadline, in microseconds.
        lag_us: u64,
        /// How many deadlines of the workflow pass, at most.
        deadlines: u32,
    },
    /// From its trigger on, the fault looks for a request whose workflow has a timer. All wall clocks jump, so that the
    /// timer fires before the request arrives.
    TimerFirst {
        /// At which share of the requests it can begin, in thousandths.
        share_permille: u32,
        /// How long the request or the timer's event waits after that, in microseconds.
        lag_us: u64,
        /// If true, the request waits, so that the timer's event is handled first; otherwise that event waits.
        handled: bool,
    },
    /// An operator pauses a service or a courier, and resumes it at the end.
    ServicePaused {
        /// The service to pause. With `None`, it is one of those that have registered.
        service: Option<ServiceName>,
    },
    /// The first attempt of a call is carried out, and the body of its 2xx breaks off.
    OutsideBreaksOff {
        /// Which share of the calls, in thousandths.
        share_permille: u32,
    },
    /// An administrator has the bus forget some of the persons whose data is in the log.
    PersonForgotten {},
    /// Throughout the run, the bus keeps the contents of recorded requests only for a short time.
    RequestsExpire {
        /// How long.
        after_us: u64,
    },
}

impl Harm {
    pub(crate) fn follower_crashes(&self) -> Option<u32> {
        if let Self::Follower { crashes_permille } = self { Some(*crashes_permille) } else { None }
    }

    /// Whether it may destroy data in a way that no store can survive.
    pub fn is_destructive(&self) -> bool {
        matches!(self, Self::FsyncLies { .. } | Self::BitRot { .. })
    }

    /// Whether the host `name` is down while the fault lasts.
    pub fn takes_down(&self, name: &NodeName) -> bool {
        match self {
            Self::Crash { host, .. }
            | Self::CrashLoop { host, .. }
            | Self::StateDestroyed { host }
            | Self::PowerCut { host, .. } => host == name,
            Self::CrashSeveral { hosts, .. } => hosts.contains(name),
            _ => false,
        }
    }

    /// The hosts that it names.
    pub fn hosts(&self) -> Vec<&NodeName> {
        match self {
            Self::SlowPair { a, b, .. }
            | Self::Hold { a, b }
            | Self::Reset { a, b }
            | Self::PacketLoss { a, b, .. }
            | Self::HalfOpen { unaware: a, other: b } => vec![a, b],
            Self::Swizzle { links, .. } => links.iter().flat_map(|(a, b)| [a, b]).collect(),
            Self::RollingRestart { hosts, .. }
            | Self::RollingUpdate { hosts, .. }
            | Self::CrashSeveral { hosts, .. }
            | Self::StatesDestroyed { hosts } => hosts.iter().collect(),
            Self::Partition { a, b } => a.iter().chain(b).collect(),
            Self::PartitionOneWay { from, to } => from.iter().chain(to).collect(),
            Self::Isolate { host }
            | Self::Refuse { host, .. }
            | Self::Crash { host, .. }
            | Self::CrashLoop { host, .. }
            | Self::Pause { host }
            | Self::StateDestroyed { host }
            | Self::ScaleOut { host, .. }
            | Self::Leave { host }
            | Self::ClockOffset { host, .. }
            | Self::SlowReader { host }
            | Self::ClockDrift { host, .. }
            | Self::ClockStep { host, .. }
            | Self::CompletionTwice { host, .. }
            | Self::CompletionLost { host, .. }
            | Self::CompletionLate { host, .. }
            | Self::Lookup { host, .. }
            | Self::PowerCut { host, .. } => vec![host],
            Self::Delay { .. }
            | Self::SlowHandler { .. }
            | Self::FailingHandler { .. }
            | Self::StoreFails { .. }
            | Self::SlowStore { .. }
            | Self::FsyncFails { .. }
            | Self::FsyncLies { .. }
            | Self::ReadError { .. }
            | Self::DiskFull { .. }
            | Self::BitRot { .. }
            | Self::SlowDisk { .. }
            | Self::DuplicateAttempt { .. }
            | Self::OutsideSlow { .. }
            | Self::OutsideFails { .. }
            | Self::OutsideAnswerLost { .. }
            | Self::OutsideTwice { .. }
            | Self::OutsideBusy { .. }
            | Self::OutsideThrottles { .. }
            | Self::OutsideErrorStored { .. }
            | Self::OutsideLate { .. }
            | Self::Cluster { .. }
            | Self::WritesLate { .. }
            | Self::DatabaseAnswersLost { .. }
            | Self::ReplicaDown { .. }
            | Self::ReplicaLags { .. }
            | Self::WaitCancelled { .. }
            | Self::DatabaseRestart { .. }
            | Self::Failover { .. }
            | Self::AsynchronousReplica { .. }
            | Self::LossyFailover { .. }
            | Self::Hostile {}
            | Self::Backup { .. }
            | Self::Follower { .. }
            | Self::DeadlinePasses { .. }
            | Self::TimerFirst { .. }
            | Self::ServicePaused { .. }
            | Self::OutsideBreaksOff { .. }
            | Self::PersonForgotten {}
            | Self::RequestsExpire { .. }
            | Self::Restore { .. } => Vec::new(),
        }
    }
}
