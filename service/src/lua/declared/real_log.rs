//! Extracts the invariants of a script that can judge a real log. They must have storable states, and use only events.

use crate::{
    invariants::Declarations,
    lua::{LuaSettings, LuaWorkload, Script, ScriptError},
};

impl LuaWorkload {
    /// Loads any workload, or a file with invariants alone. Its requests and mocks do not matter.
    pub fn for_real_log(script: &Script, settings: &LuaSettings) -> Result<Self, ScriptError> {
        // Beside a file with other invariants, `invariants.lua` is not meant.
        let alone = Self::of_script(script, settings)?;
        if alone.has_requests() { Self::new(script, settings) } else { Ok(alone) }
    }

    /// Returns the declarations that can judge a real log, and the names of the other invariants.
    pub fn of_real_log(&self) -> (Declarations, Vec<String>) {
        (self.declarations(), [self.names(), self.endings()].concat())
    }

    /// The name and the text of the script, and of each module that it may require.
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
}
