//! Faults at a time that the test chooses, for those who want one certain schedule.
//!
//! ```
//! use std::time::Duration;
//! use dacapo_harness::simulation::at;
//!
//! let faults = [
//!     at(Duration::from_secs(5)).lasting(Duration::from_secs(1)).crash("seats-0"),
//!     at(Duration::from_secs(2)).lasting(Duration::from_secs(4)).cut("seats-1", "bus"),
//! ];
//! assert_eq!(faults[0].to_string(), "crash of seats-0 at 5.000s for 1.000s");
//! ```

use std::{fmt, time::Duration};

use dacapo_core::NodeName;
use serde_json::Value;

use crate::{
    cast,
    fault::{Family, Fault, Harm, Trigger},
    plan::Plan,
};

/// Planned faults are numbered from here on. Those that are drawn have smaller ids.
const PLANNED_FROM: u32 = 900_000;

/// How long a fault lasts if nobody says so.
const LASTING_US: u64 = 1_000_000;

/// A fault at this time of the run; what it is, one of the methods says.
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

/// A fault at a certain time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Planned(Fault);

impl fmt::Display for Planned {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.describe())
    }
}

impl When {
    /// It lasts so long. A host that is down is started again at the end.
    pub fn lasting(self, duration: Duration) -> Self {
        Self { duration_us: duration.as_micros() as u64, ..self }
    }

    /// The process of this host, such as `shop-0` or `bus`, is killed.
    ///
    /// # Panics
    /// When the name is none. So do all methods that name a host.
    #[track_caller]
    pub fn crash(self, host: &str) -> Planned {
        self.harm(Harm::Crash { host: NodeName::of(host), silent: false })
    }

    /// The host loses its power: nobody is told.
    #[track_caller]
    pub fn power_cut(self, host: &str) -> Planned {
        self.harm(Harm::Crash { host: NodeName::of(host), silent: true })
    }

    /// The process of this host is asked to end.
    #[track_caller]
    pub fn shut_down(self, host: &str) -> Planned {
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

    /// Any other fault.
    pub fn harm(self, what: Harm) -> Planned {
        let family = family_of(&what);
        Planned(Fault { id: 0, family, trigger: Trigger::At { us: self.at_us }, duration_us: self.duration_us, what })
    }
}

/// The kind of fault by which summaries count it.
fn family_of(what: &Harm) -> Family {
    let name = serde_json::to_value(what).ok().and_then(|what| Some(what.get("kind")?.as_str()?.replace('_', "-")));
    let named = Family::ALL.iter().find(|family| Some(family.name()) == name.as_deref());
    match what {
        Harm::Crash { host, .. } if *host == cast::bus() => Family::CrashBus,
        Harm::Leave { .. } => Family::GracefulRestart,
        Harm::StateDestroyed { .. } | Harm::StatesDestroyed { .. } => Family::StateDestroyed,
        _ => named.copied().unwrap_or(Family::CrashInstance),
    }
}

/// Reads planned faults of a workload in Lua: `{ at = 5, lasting = 1, crash = "shop-0" }`, with `power_cut`,
/// `shut_down` or `pause` in place of `crash`; `cut = { "shop-0", "bus" }`; `slow = { "shop-0", "bus" }, by = 0.2`; or
/// `harm = { kind = … }` as plans have it.
pub fn read(value: &Value) -> Result<Planned, String> {
    let seconds = |name: &str| match value.get(name) {
        None => Ok(None),
        Some(seconds) => match seconds.as_f64().filter(|seconds| (0.0..=1e6).contains(seconds)) {
            Some(seconds) => Ok(Some(Duration::from_secs_f64(seconds))),
            None => Err(format!("{name} = {seconds} is no number of seconds")),
        },
    };
    let when = at(seconds("at")?.ok_or("it has no time; add at = SECONDS")?);
    let when = seconds("lasting")?.map_or(when, |duration| when.lasting(duration));
    let host = |value: Option<&Value>| {
        value.and_then(Value::as_str).and_then(|name| NodeName::new(name.to_owned()).ok()).ok_or("it names no host")
    };
    let pair = |value: &Value| Ok::<_, String>((host(value.get(0))?, host(value.get(1))?));
    let field = |name: &str| value.get(name);
    let what = if let Some(crashed) = field("crash") {
        Harm::Crash { host: host(Some(crashed))?, silent: false }
    } else if let Some(dark) = field("power_cut") {
        Harm::Crash { host: host(Some(dark))?, silent: true }
    } else if let Some(ended) = field("shut_down") {
        Harm::Leave { host: host(Some(ended))? }
    } else if let Some(paused) = field("pause") {
        Harm::Pause { host: host(Some(paused))? }
    } else if let Some(hosts) = field("cut") {
        let (a, b) = pair(hosts)?;
        Harm::Partition { a: vec![a], b: vec![b] }
    } else if let Some(hosts) = field("slow") {
        let (a, b) = pair(hosts)?;
        let by = seconds("by")?.ok_or("it does not say by how much; add by = SECONDS")?;
        Harm::SlowPair { a, b, extra_us: by.as_micros() as u64 }
    } else if let Some(harm) = field("harm") {
        serde_json::from_value(harm.clone()).map_err(|error| format!("its harm is none: {error}"))?
    } else {
        return Err("it does nothing; add crash, power_cut, shut_down, pause, cut, slow or harm".to_owned());
    };
    Ok(when.harm(what))
}

/// Adds them to a plan, after those that were drawn.
pub fn add<'a>(plan: &mut Plan, planned: impl IntoIterator<Item = &'a Planned>) {
    let planned = (PLANNED_FROM..).zip(planned);
    plan.faults.extend(planned.map(|(id, Planned(fault))| Fault { id, ..fault.clone() }));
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
        let told = |text: &str| Ok(text.to_owned());
        assert_eq!(
            read(json!({ "at": 5, "lasting": 0.5, "crash": "shop-0" })),
            told("crash of shop-0 at 5.000s for 0.500s")
        );
        assert_eq!(
            read(json!({ "at": 0, "cut": ["shop-0", "bus"] })),
            told("partition between shop-0 and bus at 0.000s for 1.000s")
        );
        let harm = json!({ "kind": "disk_full", "room_bytes": 0 });
        assert_eq!(read(json!({ "at": 1, "harm": harm })), told("disk full but for 0 bytes at 1.000s for 1.000s"));
        for (wrong, words) in [
            (json!({ "crash": "shop-0" }), "add at = SECONDS"),
            (json!({ "at": 1 }), "it does nothing"),
            (json!({ "at": -1, "crash": "shop-0" }), "at = -1 is no number of seconds"),
            (json!({ "at": 1, "crash": 7 }), "it names no host"),
            (json!({ "at": 1, "slow": ["a", "b"] }), "add by = SECONDS"),
            (json!({ "at": 1, "harm": { "kind": "rain" } }), "unknown variant"),
        ] {
            assert!(read(wrong.clone()).is_err_and(|why| why.contains(words)), "{wrong}");
        }
    }

    #[test]
    fn each_belongs_to_a_family() {
        let family = |planned: Planned| planned.0.family;
        assert_eq!(family(at(Duration::ZERO).cut("a", "b")), Family::Partition);
        assert_eq!(family(at(Duration::ZERO).shut_down("a")), Family::GracefulRestart);
        assert_eq!(family(at(Duration::ZERO).pause("a")), Family::Pause);
    }
}
