//! What a workload in Lua says of a run, as properties.

use dacapo_core::{WallTime, trace::Record};
use dacapo_harness::{
    engine::EPOCH_US,
    lua::{self, intern},
    simulation::{Eye, Observation},
};
use dacapo_properties::{Property, Verdict, Violation};
use dacapo_service::lua::LuaWorkload;
use serde_json::{Value, json};

/// When a function of a workload is asked.
enum Asked {
    /// About each thing that is seen: `bus:invariant`.
    OfEach,
    /// Once, about all of them: `bus:at_the_end`.
    InTheEnd(Vec<Value>),
    /// Whether it has happened: `bus:sometimes`.
    Sometimes,
}

/// A function of a workload that is asked about what is seen.
pub(super) struct Invariant {
    name: &'static str,
    sentence: &'static str,
    workload: LuaWorkload,
    eye: Eye,
    /// The time of the last record.
    now_us: u64,
    asked: Asked,
    checks: u64,
}

impl Invariant {
    /// All of a workload. Each has variables of its own.
    pub(super) fn all(workload: &LuaWorkload) -> Vec<Self> {
        let of = |name: &str, sentence: &str, asked: Asked| Self {
            name: intern(name),
            sentence: intern(sentence),
            workload: workload.clone(),
            eye: Eye::default(),
            now_us: 0,
            asked,
            checks: 0,
        };
        let each = workload.names().into_iter().map(|name| {
            of(&name, &format!("the workload's invariant {name}, asked of all that is seen"), Asked::OfEach)
        });
        let endings = workload.endings().into_iter().map(|name| {
            of(
                &name,
                &format!("the workload's invariant {name}, asked when a run is over"),
                Asked::InTheEnd(Vec::new()),
            )
        });
        let situations = workload
            .situations()
            .into_iter()
            .map(|name| of(&name, "a situation that should be met now and then", Asked::Sometimes));
        each.chain(endings).chain(situations).collect()
    }

    fn broken(&self, step: u64, message: String, steps: Vec<u64>) -> Verdict {
        Err(Box::new(Violation { property: self.name, sentence: self.sentence, step, message, steps }))
    }
}

impl Property for Invariant {
    fn name(&self) -> &'static str {
        self.name
    }

    fn sentence(&self) -> &'static str {
        self.sentence
    }

    fn source(&self) -> &'static str {
        "the workload"
    }

    fn observe(&mut self, record: &Record) -> Verdict {
        self.now_us = record.at.0;
        let Self { name, workload, eye, checks, now_us, asked, .. } = self;
        let judged = eye.look_closely(record, &mut |observation, exchange| {
            let seen = match (observation, exchange) {
                (_, Some(exchange)) => lua::exchange(exchange),
                (Observation::Said(host, text), _) => json!({ "type": "said", "host": host, "text": text }),
                (Observation::Message(from, to, text), _) => {
                    json!({ "type": "message", "from": from, "to": to, "text": text })
                }
                _ => return Ok(()),
            };
            let time = WallTime(EPOCH_US + *now_us);
            match asked {
                Asked::OfEach => {
                    *checks += 1;
                    workload.judge(name, &seen, time)
                }
                Asked::InTheEnd(all) => {
                    all.push(seen);
                    Ok(())
                }
                Asked::Sometimes => workload.met(name, &seen, time).map(|met| *checks += u64::from(met)),
            }
        });
        judged.or_else(|(message, steps)| self.broken(record.step, message, steps))
    }

    fn finish(&mut self) -> Verdict {
        let time = WallTime(EPOCH_US + self.now_us);
        let judged = match &self.asked {
            Asked::OfEach => self.workload.judge(self.name, &json!({ "type": "end" }), time),
            Asked::InTheEnd(all) => self.workload.judge_end(self.name, &[all], time),
            Asked::Sometimes => return Ok(()),
        };
        self.checks += 1;
        judged.or_else(|message| self.broken(0, message, Vec::new()))
    }

    fn checks(&self) -> u64 {
        self.checks
    }

    fn sometimes(&self) -> Vec<(&'static str, u64)> {
        let counts = matches!(self.asked, Asked::Sometimes);
        counts.then_some((self.name, self.checks)).into_iter().collect()
    }
}
