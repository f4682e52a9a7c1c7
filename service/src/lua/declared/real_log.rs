//! Extracts the invariants of a script that can judge a real log. They must have storable states, and use only events.

use dacapo_core::EventType;

use crate::{
    invariants::{Declarations, Invariant},
    lua::{LuaSettings, LuaWorkload, Script, ScriptError, TypeRule},
};

impl LuaWorkload {
    /// Loads any workload, or a file with invariants alone. Its requests and mocks do not matter.
    #[doc(hidden)]
    pub fn for_real_log(script: &Script, settings: &LuaSettings) -> Result<Self, ScriptError> {
        Self::new(script, settings)
    }

    /// Returns the declarations that can judge a real log, and the names of the other invariants.
    #[doc(hidden)]
    pub fn of_real_log(&self) -> (Declarations, Vec<String>) {
        let (mut declarations, mut others) = (self.declarations(), [self.names(), self.endings()].concat());
        for (name, rule) in self.type_rules() {
            match rule {
                TypeRule::AtMostOne(types) => declarations = declarations.and(self.at_most_one(name, types)),
                // It has no `within`, so nothing could break it.
                TypeRule::FollowedBy(..) => others.push(name.clone()),
            }
        }
        (declarations, others)
    }

    /// The name and the text of the script, and of each module that it may require.
    #[doc(hidden)]
    pub fn sources(&self) -> Vec<(String, &str)> {
        let (script, facts) = (&self.script, self.facts());
        let mut sources = vec![(script.file().to_owned(), script.text())];
        for name in script.modules() {
            let file = format!("{}.lua", name.replace('.', "/"));
            if file != script.file() && facts.words.may_require(&file) {
                sources.extend(script.module(name).map(|text| (file, text)));
            }
        }
        sources
    }

    fn at_most_one(&self, name: &str, types: &[EventType]) -> Declarations {
        let mut invariant = Invariant::new(name, None::<EventType>);
        for event_type in types.iter().collect::<std::collections::BTreeSet<_>>() {
            invariant = invariant.on_without_call(event_type.as_str(), |earlier, event, _| {
                match earlier.replace(event.event_type.clone()) {
                    Some(earlier) => Err(format!("{} comes after {earlier}", event.event_type).into()),
                    None => Ok(()),
                }
            });
        }
        let mut declarations = Declarations::from(invariant);
        self.script.file().clone_into(&mut declarations.list[0].line);
        declarations
    }
}
