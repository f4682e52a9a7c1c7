//! Faults at a time that a test or a workload chooses, and how they enter a plan.

use std::{fmt, time::Duration};

use dacapo_core::NodeName;
use serde::Deserialize;
use serde_json::Value;

use crate::{
    basics::cast,
    plans::{
        fault::{Family, Fault, Harm, Trigger},
        plan::{Plan, StoreKind, TimeJump},
    },
};

/// Planned faults are numbered from here on. Those that are drawn have smaller ids.
const PLANNED_FROM: u32 = 900_000;

/// The default duration of a fault.
const LASTING_US: u64 = 1_000_000;

/// The latest time and the longest duration that a script may name: a day.
const SECONDS_MAX: f64 = 86_400.0;

/// Begins to describe a fault at this time of the run. A method of the result says which fault.
pub fn at(time: Duration) -> When {
    When { at_us: time.as_micros() as u64, duration_us: LASTING_US }
}

/// When a fault begins, and how long it lasts: one second, unless [`lasting`](Self::lasting) says otherwise.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[must_use = "it is no fault yet"]
pub struct When {
    at_us: u64,
    duration_us: u64,
}

/// A fault, or time that passes, at a certain time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Planned(Item);

#[derive(Debug, Clone, PartialEq, Eq)]
enum Item {
    Fault(Fault),
    TimeJump(TimeJump),
}

impl Planned {
    /// This much [time passes](When::time_passes) when the faults end. The run then waits for the timers that are due.
    pub fn time_passes_after_faults(time: Duration) -> Self {
        Self::time_jump(None, time)
    }

    fn time_jump(at_us: Option<u64>, time: Duration) -> Self {
        Self(Item::TimeJump(TimeJump { at_us, by_us: u64::try_from(time.as_micros()).unwrap_or(u64::MAX) }))
    }
}

impl fmt::Display for Planned {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&match &self.0 {
            Item::Fault(fault) => fault.describe(),
            Item::TimeJump(jump) => jump.describe(),
        })
    }
}

impl When {
    /// Sets how long the fault lasts. A host that is down is started again at the end.
    pub fn lasting(self, duration: Duration) -> Self {
        Self { duration_us: duration.as_micros() as u64, ..self }
    }

    /// The process of this host, such as `shop-0` or `bus`, is killed.
    ///
    /// # Panics
    /// If the name is not a valid host name. So do all methods that name a host.
    #[track_caller]
    pub fn crash(self, host: &str) -> Planned {
        self.harm(Harm::Crash { host: NodeName::of(host), silent: false })
    }

    /// The host loses its power: nobody is told, and what its disk has not synced is written, torn or lost.
    #[track_caller]
    pub fn power_cut(self, host: &str) -> Planned {
        let host = NodeName::of(host);
        self.harm(Harm::PowerCut { host, written_permille: 375, torn_permille: 250, entries_lost_permille: 500 })
    }

    /// The process of this host is asked to end, and started again.
    #[track_caller]
    pub fn restart(self, host: &str) -> Planned {
        self.harm(Harm::Leave { host: NodeName::of(host) })
    }

    /// The host stands still.
    #[track_caller]
    pub fn pause(self, host: &str) -> Planned {
        self.harm(Harm::Pause { host: NodeName::of(host) })
    }

    /// Nothing passes between two hosts.
    #[track_caller]
    pub fn cut(self, one: &str, other: &str) -> Planned {
        self.harm(Harm::Partition { a: vec![NodeName::of(one)], b: vec![NodeName::of(other)] })
    }

    /// What two hosts send each other takes this much longer, one way.
    #[track_caller]
    pub fn slow(self, one: &str, other: &str, by: Duration) -> Planned {
        let (a, b) = (NodeName::of(one), NodeName::of(other));
        self.harm(Harm::SlowPair { a, b, extra_us: by.as_micros() as u64 })
    }

    /// This much time passes at once: the wall clocks of all hosts jump ahead, and the timers that are due then fire. This
    /// is no fault, and shrinking keeps it.
    pub fn time_passes(self, time: Duration) -> Planned {
        Planned::time_jump(Some(self.at_us), time)
    }

    /// Any other fault.
    pub fn harm(self, what: Harm) -> Planned {
        let family = family_of(&what);
        let trigger = Trigger::At { us: self.at_us };
        Planned(Item::Fault(Fault { id: 0, family, trigger, duration_us: self.duration_us, what }))
    }
}

/// The kind of fault by which summaries count it.
fn family_of(what: &Harm) -> Family {
    let name = serde_json::to_value(what).ok().and_then(|what| Some(what.get("kind")?.as_str()?.replace('_', "-")));
    let named = Family::ALL.iter().find(|family| Some(family.name()) == name.as_deref());
    match what {
        Harm::Crash { host, .. } if *host == cast::bus() || crate::plans::cluster::buses().contains(host) => {
            Family::CrashBus
        }
        Harm::Leave { .. } => Family::GracefulRestart,
        Harm::Crash { .. } => Family::CrashInstance,
        Harm::StatesDestroyed { .. } => Family::RebuildsTogether,
        Harm::Hostile { .. } => Family::HostileClient,
        _ => *named.expect("every other harm has a family of its name"),
    }
}

/// A fault as a workload in Lua writes it.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct LuaFault {
    at: f64,
    lasting: Option<f64>,
    crash: Option<NodeName>,
    power_cut: Option<NodeName>,
    restart: Option<NodeName>,
    pause: Option<NodeName>,
    cut: Option<[NodeName; 2]>,
    slow: Option<[NodeName; 2]>,
    by: Option<f64>,
    harm: Option<Harm>,
    time_passes: Option<f64>,
}

/// Reads a planned fault of a workload in Lua, such as `{ at = 5, lasting = 1, crash = "shop-0" }`.
pub fn read(value: &Value) -> Result<Planned, String> {
    let passing = |time| Duration::try_from_secs_f64(time).map_err(|_| format!("{time} is no number of seconds"));
    if let Some(time) = value["time_passes"].as_f64().filter(|_| value["at"] == "after_faults") {
        return passing(time).map(Planned::time_passes_after_faults);
    }
    let written = LuaFault::deserialize(value).map_err(|error| error.to_string())?;
    let seconds = |name: &str, seconds: f64| {
        let duration = (0.0..=SECONDS_MAX).contains(&seconds).then(|| Duration::from_secs_f64(seconds));
        duration.ok_or_else(|| format!("{name} = {seconds} is no number of seconds from 0 to {SECONDS_MAX}"))
    };
    let mut when = at(seconds("at", written.at)?);
    if let Some(lasting) = written.lasting {
        when = when.lasting(seconds("lasting", lasting)?);
    }
    let by = || seconds("by", written.by.ok_or("it does not say by how much; add by = SECONDS")?);
    let faults = [
        written.crash.map(|host| when.crash(host.as_str())),
        written.power_cut.map(|host| when.power_cut(host.as_str())),
        written.restart.map(|host| when.restart(host.as_str())),
        written.pause.map(|host| when.pause(host.as_str())),
        written.cut.map(|[a, b]| when.cut(a.as_str(), b.as_str())),
        written.slow.map(|[a, b]| by().map(|by| when.slow(a.as_str(), b.as_str(), by))).transpose()?,
        written.harm.map(|harm| when.harm(harm)),
        written.time_passes.map(passing).transpose()?.map(|time| when.time_passes(time)),
    ];
    let mut faults = faults.into_iter().flatten();
    match (faults.next(), faults.next()) {
        (Some(fault), None) => Ok(fault),
        _ => {
            Err("it needs exactly one of crash, power_cut, restart, pause, cut, slow, harm and time_passes".to_owned())
        }
    }
}

/// Checks that all of these faults can be read. The error says which one cannot, and why.
pub fn check(written: &[Value]) -> Result<(), String> {
    written.iter().try_for_each(|fault| read(fault).map(drop).map_err(|why| format!("the fault {fault}: {why}")))
}

/// Adds planned faults to a plan, after those that were drawn. The run gets the time and the disk that they need.
pub fn add<'a>(plan: &mut Plan, planned: impl IntoIterator<Item = &'a Planned>) {
    for (id, Planned(item)) in (PLANNED_FROM..).zip(planned) {
        match item {
            Item::Fault(fault) => add_fault(plan, Fault { id, ..fault.clone() }),
            Item::TimeJump(jump) => add_time_jump(plan, *jump),
        }
    }
    crate::plans::cluster::fit(plan);
}

fn add_fault(plan: &mut Plan, fault: Fault) {
    if let Trigger::At { us } = fault.trigger {
        plan.settings.duration_us = plan.settings.duration_us.max(us.saturating_add(fault.duration_us));
    }
    if fault.family.is_of_disk() {
        plan.settings.store = StoreKind::Disk;
    }
    plan.faults.push(fault);
}

fn add_time_jump(plan: &mut Plan, jump: TimeJump) {
    plan.settings.duration_us = plan.settings.duration_us.max(jump.at_us.unwrap_or(0));
    plan.details.time_jumps.push(jump);
}

/// Whether a fault of a plan was planned, and not drawn.
pub fn is_planned(fault: &Fault) -> bool {
    fault.id >= PLANNED_FROM
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_script_says_it_in_a_table() {
        let read = |value: Value| read(&value).map(|planned| planned.to_string());
        let ok = |text: &str| Ok(text.to_owned());
        assert_eq!(
            read(json!({ "at": 5, "lasting": 0.5, "crash": "shop-0" })),
            ok("crash of shop-0 at 5.000s for 0.500s")
        );
        assert_eq!(
            read(json!({ "at": 0, "cut": ["shop-0", "bus"] })),
            ok("partition between shop-0 and bus at 0.000s for 1.000s")
        );
        let harm = json!({ "kind": "disk_full", "room_bytes": 0 });
        assert_eq!(read(json!({ "at": 1, "harm": harm })), ok("disk full but for 0 bytes at 1.000s for 1.000s"));
        for (wrong, words) in [
            (json!({ "crash": "shop-0" }), "missing field `at`"),
            (json!({ "at": 1 }), "exactly one of"),
            (json!({ "at": 1, "crash": "a", "pause": "b" }), "exactly one of"),
            (json!({ "at": 1, "crash": "a", "lastng": 2 }), "unknown field `lastng`"),
            (json!({ "at": -1, "crash": "shop-0" }), "at = -1 is no number of seconds"),
            (json!({ "at": 1, "time_passes": -5 }), "-5 is no number of seconds"),
            (json!({ "at": 1, "crash": 7 }), "invalid type"),
            (json!({ "at": 1, "slow": ["a", "b"] }), "add by = SECONDS"),
            (json!({ "at": 1, "harm": { "kind": "rain" } }), "unknown variant"),
        ] {
            assert!(read(wrong.clone()).is_err_and(|why| why.contains(words)), "{wrong}");
        }
    }

    #[test]
    fn each_belongs_to_a_family() {
        let family = |planned: Planned| match planned.0 {
            Item::Fault(fault) => fault.family,
            Item::TimeJump(_) => panic!("it is no fault"),
        };
        assert_eq!(family(at(Duration::ZERO).cut("a", "b")), Family::Partition);
        assert_eq!(family(at(Duration::ZERO).restart("a")), Family::GracefulRestart);
        assert_eq!(family(at(Duration::ZERO).pause("a")), Family::Pause);
    }
}
