//! What each fault does, in words.

use dacapo_core::NodeName;

use super::{Harm, seconds};

impl Harm {
    /// Describes the fault in words, without saying when it begins or ends.
    pub fn describe(&self) -> String {
        let list = |hosts: &[NodeName]| hosts.iter().map(NodeName::as_str).collect::<Vec<_>>().join(", ");
        match self {
            Self::Delay { extra_us } => format!("all links slower by {}", seconds(*extra_us)),
            Self::SlowPair { a, b, extra_us } => format!("link between {a} and {b} slower by {}", seconds(*extra_us)),
            Self::Partition { a, b } => format!("partition between {} and {}", list(a), list(b)),
            Self::PartitionOneWay { from, to } => format!("partition from {} to {}", list(from), list(to)),
            Self::Isolate { host } => format!("isolation of {host}"),
            Self::Hold { a, b } => format!("messages between {a} and {b} held back"),
            Self::Reset { a, b } => format!("reset of the connections between {a} and {b}"),
            Self::Refuse { host, hang: false } => format!("connections to {host} refused"),
            Self::Refuse { host, hang: true } => format!("connections to {host} hang"),
            Self::Crash { host, silent: false } => format!("crash of {host}"),
            Self::CrashLoop { host, .. } => format!("crash loop of {host}"),
            Self::Pause { host } => format!("pause of {host}"),
            Self::StateDestroyed { host } => format!("crash of {host} with its state destroyed"),
            Self::StatesDestroyed { hosts } => format!("crash of {} with their states destroyed", list(hosts)),
            Self::ScaleOut { host, .. } => format!("{host} joins"),
            Self::Leave { host } => format!("{host} is asked to end"),
            Self::ClockOffset { host, offset_us } => {
                let sign = if *offset_us < 0 { "back" } else { "ahead" };
                format!("wall clock of {host} {sign} by {}", seconds(offset_us.unsigned_abs()))
            }
            Self::SlowHandler { service, extra_us } => {
                format!("handling by {service} longer by {}", seconds(*extra_us))
            }
            Self::FailingHandler { service, share_permille, attempts: u32::MAX } => {
                format!("{share_permille} in 1000 events never handled by {service}")
            }
            Self::FailingHandler { service, share_permille, attempts } => {
                format!("{share_permille} in 1000 events fail {attempts} times at {service}")
            }
            Self::CompletionLost { host, share_permille } => {
                format!("{share_permille} in 1000 completions of {host} lost")
            }
            Self::CompletionLate { host, share_permille, delay_us } => {
                format!("{share_permille} in 1000 completions of {host} late by {}", seconds(*delay_us))
            }
            Self::StoreFails { share_permille, applied: false } => format!("{share_permille} in 1000 commits fail"),
            Self::StoreFails { share_permille, applied: true } => {
                format!("{share_permille} in 1000 commits are made and said to fail")
            }
            Self::SlowStore { extra_us } => format!("store slower by {}", seconds(*extra_us)),
            Self::PowerCut { host, entries_lost_permille: 1_000, .. } => {
                format!("power cut of {host} with all unsynced directory entries lost")
            }
            Self::Crash { host, silent: true } | Self::PowerCut { host, .. } => format!("power cut of {host}"),
            Self::FsyncFails { share_permille } => format!("{share_permille} in 1000 syncs fail"),
            Self::FsyncLies { share_permille } => format!("{share_permille} in 1000 syncs lie"),
            Self::ReadError { share_permille } => format!("{share_permille} in 1000 reads of the disk fail"),
            Self::DiskFull { room_bytes } => format!("disk full but for {room_bytes} bytes"),
            Self::BitRot { bits } => format!("{bits} bits rot"),
            Self::SlowDisk { write_us, sync_us, .. } => {
                format!("disk slower by {} a write and {} a sync", seconds(*write_us), seconds(*sync_us))
            }
            Self::PacketLoss { a, b, share_permille } => {
                format!("{share_permille} in 1000 packets between {a} and {b} lost")
            }
            Self::DuplicateAttempt { share_permille } => {
                format!("{share_permille} in 1000 attempts of customers arrive twice")
            }
            Self::HalfOpen { unaware, other } => {
                format!("connections between {unaware} and {other} closed, which {unaware} does not notice")
            }
            Self::Swizzle { links, step_us } => {
                format!("{} links stalled one by one, {} apart", links.len(), seconds(*step_us))
            }
            Self::SlowReader { host } => format!("{host} does not read"),
            Self::ClockDrift { host, ppm } => format!("clocks of {host} off by {ppm} us a second"),
            Self::ClockStep { host, wall_us, monotonic_us } => {
                let sign = if *wall_us < 0 { "back" } else { "ahead" };
                let (wall, monotonic) = (seconds(wall_us.unsigned_abs()), seconds(*monotonic_us));
                let also = (*monotonic_us > 0).then(|| format!(", its monotonic clock ahead by {monotonic}"));
                format!("wall clock of {host} jumps {sign} by {wall}{}", also.unwrap_or_default())
            }
            Self::RollingRestart { hosts, each_us } => {
                format!("{} are asked to end one after the other, {} each", list(hosts), seconds(*each_us))
            }
            Self::RollingUpdate { hosts, killed: false } => format!("rolling update of {}", list(hosts)),
            Self::RollingUpdate { hosts, killed: true } => format!("rolling update that kills {}", list(hosts)),
            Self::CrashSeveral { hosts, silent: false } => format!("crash of {} at once", list(hosts)),
            Self::CrashSeveral { hosts, silent: true } => format!("power cut of {} at once", list(hosts)),
            Self::CompletionTwice { host, share_permille } => {
                format!("{share_permille} in 1000 completions of {host} sent twice")
            }
            Self::Lookup { host, fails: true, .. } => format!("{host} finds no other host by its name"),
            Self::Lookup { host, extra_us, .. } => format!("{host} looks up names {} longer", seconds(*extra_us)),
            Self::OutsideSlow { extra_us } => format!("calls slower by {}", seconds(*extra_us)),
            Self::OutsideFails { share_permille, applied: false } => format!("{share_permille} in 1000 calls get 500"),
            Self::OutsideFails { share_permille, .. } => format!("{share_permille} in 1000 calls are done and get 500"),
            Self::OutsideAnswerLost { share_permille } => format!("{share_permille} in 1000 responses to calls lost"),
            Self::OutsideTwice { share_permille } => format!("{share_permille} in 1000 calls arrive twice"),
            Self::OutsideBusy { share_permille, .. } => format!("{share_permille} in 1000 calls outlast their attempt"),
            Self::OutsideThrottles { share_permille, .. } => format!("{share_permille} in 1000 calls get 429"),
            Self::OutsideErrorStored { share_permille, .. } => format!("{share_permille} in 1000 calls store errors"),
            Self::OutsideLate { share_permille } => format!("{share_permille} in 1000 calls arrive after the next"),
            Self::Cluster {} => "three buses on a replicated database".to_owned(),
            Self::WritesLate { share_permille, delay_us } => {
                format!("{share_permille} in 1000 writes to the database late by {}", seconds(*delay_us))
            }
            Self::DatabaseAnswersLost { share_permille } => {
                format!("{share_permille} in 1000 responses of the database lost")
            }
            Self::ReplicaDown {} => "synchronous replica down".to_owned(),
            Self::ReplicaLags {} => "replica of the standbys stalled".to_owned(),
            Self::WaitCancelled { warned: true } => "waits for the replica cancelled with a warning".to_owned(),
            Self::WaitCancelled { warned: false } => "waits for the replica ended with their connections".to_owned(),
            Self::DatabaseRestart { .. } => "restart of the primary without its replica".to_owned(),
            Self::Failover { .. } => "failover of the database".to_owned(),
            Self::AsynchronousReplica {} => "asynchronous replica".to_owned(),
            Self::LossyFailover { .. } => "failover to a replica that is behind".to_owned(),
            Self::DeadlinePasses { waits, .. } => format!("a deadline passes while {} waits", waits.describe()),
            Self::TimerFirst { handled: true, .. } => "a timer is handled just before a request".to_owned(),
            Self::TimerFirst { handled: false, .. } => "a timer fires just before a request".to_owned(),
            Self::ServicePaused { service: Some(service) } => format!("an operator pauses {service}"),
            Self::ServicePaused { service: None } => "an operator pauses a service".to_owned(),
            Self::OutsideBreaksOff { share_permille } => {
                format!("{share_permille} in 1000 responses to calls break off")
            }
            Self::PersonForgotten {} => "an administrator forgets persons".to_owned(),
            Self::RequestsExpire { after_us } => format!("recorded requests expire after {} ms", after_us / 1_000),
            Self::Hostile {} => "hostile client".to_owned(),
            Self::Follower { crashes_permille } => format!("follower that crashes in {crashes_permille} of 1000 steps"),
            Self::Backup { room_bytes, syncs_fail_permille, reads_fail_permille } => {
                let room = room_bytes.map_or_else(String::new, |bytes| format!(" with {bytes} bytes of free space"));
                format!(
                    "backup{room}, {syncs_fail_permille} in 1000 syncs and {reads_fail_permille} in 1000 reads failing"
                )
            }
            Self::Restore { asked_us: 0 } => {
                "backup that replaces the store at the end, when the bus has been killed".to_owned()
            }
            Self::Restore { .. } => {
                "backup that replaces the store at the end, when the bus has been shut down".to_owned()
            }
        }
    }
}
