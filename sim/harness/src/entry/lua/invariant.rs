//! Turns the checks that a Lua workload declares into properties of a run.

use std::collections::BTreeSet;

use dacapo_core::{Event, Position, WallTime, trace::Record};
use dacapo_picture::words::clipped;
use dacapo_properties::{Property, Verdict, Violation, kinds::Kinds};
use dacapo_service::{
    invariants::Reading,
    lua::{AuditedFunction, LuaWorkload, Objection, SentFrom},
};
use serde_json::{Value, json};

use super::end_inputs::{self, SharedGathering};
use crate::{
    basics::intern::intern,
    entry::simulation::{Eye, Observation},
    runs::{engine::EPOCH_US, mistake::MISTAKE},
};

/// The types of observations other than events, each with its fields.
const TYPES: [(&str, &str); 4] = [
    ("answer", "service method path sent status headers body customer at_the_end began ended attempts unanswered"),
    ("said", "host text"),
    ("message", "from to text"),
    ("end", ""),
];
const FIELDS_OF_EVENTS: &str = "key version position data correlation causation source id timestamp";

/// The maximum length of the argument that is shown when a function fails.
const SEEN_CHARS_MAX: usize = 400;

/// When a function of a workload is called.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum CallTime {
    /// For each observation: `bus:invariant`.
    ForEach,
    /// Once, with all observations: `bus:at_the_end`.
    AtTheEnd,
    /// For each observation, to learn whether a situation has occurred: `bus:sometimes`.
    Sometimes,
}

/// A function of a workload that judges observations.
#[derive(Debug, Clone)]
pub(super) struct Invariant {
    name: &'static str,
    sentence: &'static str,
    timing: CallTime,
    has_bus: bool,
    /// The [`TYPES`] that the function names, or whose fields it reads. With a bus it gets only these besides events, since a
    /// function that is written for events may fail on anything else.
    about: Vec<&'static str>,
}

#[expect(clippy::unnecessary_box_returns, reason = "a verdict holds its violation in a box")]
impl Invariant {
    /// All invariants of a workload, for runs with or without a bus.
    pub(super) fn all(workload: &LuaWorkload, has_bus: bool) -> Vec<Self> {
        let of = |name: String, timing: CallTime| {
            let about = if timing == CallTime::AtTheEnd { Vec::new() } else { types_used(workload, &name, has_bus) };
            let invariant = |when: &str| intern(&format!("the workload's invariant {name}, asked {when}"));
            let sentence = match timing {
                CallTime::ForEach if has_bus && about.is_empty() => invariant("of every event"),
                CallTime::ForEach => invariant("of all that is seen"),
                CallTime::AtTheEnd => invariant("when a run is over"),
                CallTime::Sometimes => "a situation that should be met now and then",
            };
            Self { name: intern(&name), sentence, timing, has_bus, about }
        };
        let each = workload.names().into_iter().map(|name| of(name, CallTime::ForEach));
        let endings = workload.endings().into_iter().map(|name| of(name, CallTime::AtTheEnd));
        each.chain(endings).chain(workload.situations().into_iter().map(|name| of(name, CallTime::Sometimes))).collect()
    }

    /// Creates its property for one run, with separate Lua variables.
    pub(super) fn property(&self, workload: &LuaWorkload) -> Box<dyn Property> {
        self.build(workload, &SharedGathering::new(workload, self.has_bus))
    }

    /// Creates the properties of `all` for one run. The checks at the end share their inputs.
    pub(super) fn properties(all: &[Self], workload: &LuaWorkload) -> Vec<Box<dyn Property>> {
        let gathering = SharedGathering::new(workload, all.iter().any(|invariant| invariant.has_bus));
        all.iter().map(|invariant| invariant.build(workload, &gathering)).collect()
    }

    fn build(&self, workload: &LuaWorkload, gathering: &SharedGathering) -> Box<dyn Property> {
        let (eye, position, time) = Default::default();
        let (invariant, function) = (self.clone(), workload.audited(self.name));
        let gathering = (self.timing == CallTime::AtTheEnd).then(|| gathering.clone());
        Box::new(RunInvariant {
            invariant,
            function,
            eye,
            gathering,
            position,
            time,
            checks: 0,
            had_subject: false,
            yields_to_forgettings: false,
            is_excused: false,
        })
    }

    /// Whether its function can object to a response.
    pub(super) fn sees_responses(&self, workload: &LuaWorkload) -> bool {
        match self.timing {
            CallTime::ForEach => self.about.contains(&"answer"),
            CallTime::AtTheEnd => workload.takes_responses(self.name),
            CallTime::Sometimes => false,
        }
    }

    fn violation(&self, message: String) -> Box<Violation> {
        Box::new(Violation { property: self.name, sentence: self.sentence, step: 0, message, steps: Vec::new() })
    }

    fn mistake(&self, why: &str, seen: Option<&Value>) -> Box<Violation> {
        let seen = seen.map(|seen| format!("\n  It was called with: {}", clipped(&seen.to_string(), SEEN_CHARS_MAX)));
        let (name, seen) = (self.name, seen.unwrap_or_default());
        let message = format!(
            "the workload's function `{name}` fails: {why}; correct it. An invariant reports a violation by `return false`, \
             `assert` or `error`{seen}"
        );
        Box::new(Violation { property: MISTAKE, ..*self.violation(message) })
    }

    fn objects(&self, objection: Objection, seen: Option<&Value>) -> Box<Violation> {
        if objection.is_mistake { self.mistake(&objection.sentence, seen) } else { self.violation(objection.sentence) }
    }
}

/// Which of the [`TYPES`] the function of this name is about, judging by the fields that it reads and the types that it quotes.
fn types_used(workload: &LuaWorkload, name: &str, has_bus: bool) -> Vec<&'static str> {
    let has = |read: &BTreeSet<String>, fields: &str| fields.split_whitespace().any(|field| read.contains(field));
    let mut about = Vec::new();
    for ((kind, fields), read) in TYPES.into_iter().zip(workload.fields_read(name, &TYPES.map(|(kind, _)| kind))) {
        let (is_read, is_named) = (has(&read, fields), has_bus && workload.quotes(name, kind));
        // An event may have such a type, too. So if the function reads fields of events, it takes both signs.
        // A function that is about any other type also gets `end`, which is the last type and has no fields.
        let is_about = if has(&read, FIELDS_OF_EVENTS) {
            is_read && is_named
        } else {
            is_read || is_named || (kind == "end" && !about.is_empty())
        };
        if is_about {
            about.push(kind);
        }
    }
    about
}

/// An invariant in one run.
struct RunInvariant {
    invariant: Invariant,
    function: AuditedFunction,
    eye: Eye,
    /// Only a check at the end has this, and it leaves all observing to it.
    gathering: Option<SharedGathering>,
    /// The position of the last event.
    position: Position,
    /// What `os.time()` is at the end.
    time: WallTime,
    checks: u64,
    /// Whether the function has seen anything that it is about. Otherwise it has judged nothing, however often it was called.
    had_subject: bool,
    yields_to_forgettings: bool,
    /// Whether it does not judge this run.
    is_excused: bool,
}

impl RunInvariant {
    fn see(&mut self, observation: Observation<'_>, now: WallTime) -> Verdict {
        let seen = match observation {
            Observation::Event(event) => return self.see_event(event),
            Observation::Answer(answer) if self.takes("answer") => Some(super::answer(answer)),
            Observation::Said(..) if self.takes("said") => end_inputs::of_program(observation),
            Observation::Message(..) if self.takes("message") => end_inputs::of_program(observation),
            _ => None,
        };
        seen.map_or(Ok(()), |seen| self.ask(&seen, now))
    }

    fn see_event(&mut self, event: &Event) -> Verdict {
        // An event that was only later proved durable is observed a second time.
        if event.position <= self.position || !self.invariant.has_bus {
            return Ok(());
        }
        (self.position, self.time) = (event.position, event.time);
        let Some(seen) = LuaWorkload::shown(event) else { return Ok(()) };
        self.ask(&seen, event.time).map_err(|mut violation| {
            if violation.property != MISTAKE {
                let Event { event_type, key, version, data, .. } = event;
                let message = format!("{event_type} on {key}@{version} {}: {}", data.as_str(), violation.message);
                violation.message = SentFrom::default().told(event, message);
            }
            violation
        })
    }

    fn takes(&self, kind: &str) -> bool {
        !self.invariant.has_bus || self.invariant.about.contains(&kind)
    }

    fn ask_at_the_end(&mut self, gathering: &SharedGathering) -> Result<(), Objection> {
        let gathered = gathering.gathered();
        self.had_subject = !gathered.events.is_empty() || !gathered.others.is_empty();
        if self.invariant.has_bus {
            self.function.ask_at_the_end(&gathered.events, &gathered.others, &gathered.mocks.table(), gathered.time)
        } else {
            self.function.workload().ask_at_the_end(self.invariant.name, &[&gathered.others], self.time)
        }
    }

    fn ask(&mut self, seen: &Value, time: WallTime) -> Verdict {
        let Self { invariant, function, checks, had_subject, .. } = self;
        let is_about_events_only = invariant.about.iter().all(|kind| *kind == "end");
        *had_subject |= is_about_events_only || invariant.about.iter().any(|kind| seen["type"] == *kind);
        match invariant.timing {
            CallTime::ForEach => {
                *checks += 1;
                function.ask(seen, time).map_err(|objection| invariant.objects(objection, Some(seen)))
            }
            CallTime::AtTheEnd => Ok(()),
            CallTime::Sometimes => {
                let is_met = function
                    .workload()
                    .met(invariant.name, seen, time)
                    .map_err(|why| invariant.mistake(&why, Some(seen)))?;
                *checks += u64::from(is_met);
                Ok(())
            }
        }
    }
}

impl Property for RunInvariant {
    fn name(&self) -> &'static str {
        self.invariant.name
    }

    fn sentence(&self) -> &'static str {
        self.invariant.sentence
    }

    fn source(&self) -> &'static str {
        "the workload"
    }

    fn looks_at(&self) -> Kinds {
        let of_requests = Kinds::OPERATION_SENT.and(Kinds::OPERATION_ANSWERED).and(Kinds::OPERATION_UNKNOWN);
        let observed = of_requests.and(Kinds::COMMIT_DURABLE).and(Kinds::CALLED).and(Kinds::PROGRAM);
        // Without a bus, the current time is taken from every record.
        if self.invariant.has_bus { observed } else { Kinds::ALL }
    }

    fn observe(&mut self, record: &Record) -> Verdict {
        // A situation has to occur only once in a run.
        if self.invariant.timing == CallTime::Sometimes && self.checks > 0 {
            return Ok(());
        }
        let now = WallTime(EPOCH_US + record.at.0);
        if !self.invariant.has_bus {
            self.time = now;
        }
        if let Some(gathering) = &mut self.gathering {
            gathering.observe(record);
            return Ok(());
        }
        let (mut eye, mut verdict) = (std::mem::take(&mut self.eye), Ok(()));
        // The eye only learns that there is an objection, and returns the steps behind it. The violation is kept in `verdict`.
        let looked = eye.look(record, |observation| {
            verdict = self.see(observation, now);
            if verdict.is_ok() { Ok(()) } else { Err(String::new()) }
        });
        self.eye = eye;
        if let (Err(violation), Err((_, mut steps))) = (&mut verdict, looked) {
            steps.retain(|step| *step != record.step);
            (violation.step, violation.steps) = (record.step, steps);
            self.had_subject = true;
        }
        verdict
    }

    fn finish(&mut self) -> Verdict {
        let (asked, end) = (self.invariant.timing, json!({ "type": "end" }));
        let judged = match self.gathering.clone() {
            Some(_) if self.is_excused => return Ok(()),
            Some(gathering) if self.yields_to_forgettings && gathering.gathered().eye.has_seen_forgetting() => {
                return Ok(());
            }
            Some(gathering) => self.ask_at_the_end(&gathering),
            None if asked == CallTime::ForEach && self.takes("end") => self.function.ask(&end, self.time),
            None => return Ok(()),
        };
        self.checks += 1;
        self.had_subject |= judged.is_err();
        judged.map_err(|objection| self.invariant.objects(objection, (asked == CallTime::ForEach).then_some(&end)))
    }

    fn checks(&self) -> u64 {
        if self.had_subject { self.checks } else { 0 }
    }

    fn yield_to_forgettings(&mut self) {
        self.yields_to_forgettings = true;
    }

    fn yield_to_restore(&mut self) {
        self.is_excused = self.gathering.is_some() && self.function.workload().takes_mocks(self.invariant.name);
    }

    fn reading(&self) -> Option<Reading> {
        Some(self.function.reading())
    }

    fn sometimes(&self) -> Vec<(&'static str, u64)> {
        (self.invariant.timing == CallTime::Sometimes)
            .then_some((self.invariant.name, self.checks))
            .into_iter()
            .collect()
    }
}
