//! What must hold of services in Lua, besides the promises of the bus: what their scripts and their workload promise.

use dacapo_core::{Position, WallTime};
use dacapo_harness::{
    lua::{self, intern},
    simulation::{Exchange, Eye, Observation},
};
use dacapo_properties::Property;
use dacapo_service::lua::{LuaWatch, LuaWorkload, Script, SentFrom};
use serde_json::Value;

use super::situation::Met;
use crate::simulation::promise;

/// What `bus:at_the_end` is shown.
#[derive(Clone, Default)]
struct Gathered {
    events: Vec<Value>,
    answers: Vec<Value>,
    /// Of the last event.
    position: Position,
    time: WallTime,
}

impl Gathered {
    fn add(&mut self, observation: Observation<'_>, exchange: Option<&Exchange>) {
        // What was proved durable later comes once more.
        if let Observation::Event(event) = observation
            && event.position > self.position
        {
            (self.position, self.time) = (event.position, event.time);
            self.events.extend(LuaWorkload::shown(event));
        }
        self.answers.extend(exchange.map(lua::exchange));
    }
}

/// All of them.
pub(super) fn of<'a>(
    workload: &LuaWorkload,
    sent_from: &SentFrom,
    watches: impl Iterator<Item = (&'a Script, &'a LuaWatch)>,
) -> Vec<Box<dyn Property>> {
    let mut all = Vec::new();
    for name in workload.names() {
        let sentence = intern(&format!("the workload's invariant {name}, asked of every event"));
        let sent_from = sent_from.clone();
        let judge = promise(intern(&name), sentence).events(workload.clone(), move |workload, event| {
            workload.observe(&name, event).map_err(|why| sent_from.told(event, why))
        });
        all.push(judge.property());
    }
    for name in workload.endings() {
        let sentence = intern(&format!("the workload's invariant {name}, asked when a run is over"));
        let start = (Gathered::default(), workload.clone());
        let judge = promise(intern(&name), sentence).gathering(
            start,
            |(gathered, _), observation, exchange| gathered.add(observation, exchange),
            move |(all, workload)| workload.judge_end(&name, &[&all.events, &all.answers], all.time),
        );
        all.push(judge.property());
    }
    for name in workload.situations() {
        let (name, workload) = (intern(&name), workload.clone());
        all.push(Box::new(Met { name, workload, eye: Eye::default(), count: 0 }));
    }
    for (script, watch) in watches {
        for name in watch.names() {
            let file = script.file();
            let sentence = intern(&format!("the invariant {name} of {file}, asked of every value of the state"));
            let sent_from = sent_from.clone();
            let judge = promise(intern(&name), sentence).events(watch.clone(), move |watch, event| {
                watch.observe(&name, event).map_err(|why| sent_from.told(event, why))
            });
            all.push(judge.property());
        }
    }
    all
}
