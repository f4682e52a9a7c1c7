//! Turns the invariants that scripts declare on their own states into properties.

use dacapo_harness::basics::intern::intern;
use dacapo_harness::entry::simulation::promise;
use dacapo_properties::Property;
use dacapo_service::lua::{LuaWatch, Script, SentFrom};

/// One property for each invariant of these scripts.
pub(super) fn collect<'a>(
    sent_from: &SentFrom,
    watches: impl Iterator<Item = (&'a Script, &'a LuaWatch)>,
) -> Vec<Box<dyn Property>> {
    let mut all = Vec::new();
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
