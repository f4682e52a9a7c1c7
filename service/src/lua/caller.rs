//! Who has called the function of a script that sends, reads or registers. A story names that line beside a wrapper's own.

use dacapo_core::invocation::{self, Stack};
use mlua::Lua;

use super::script::Script;

/// So many frames are searched for one of the script.
const LEVELS_MAX: usize = 8;

/// It is empty if the function has no name, or if nothing is noted.
#[derive(Debug, Clone, Default)]
pub(super) struct Caller(Option<Box<Call>>);

#[derive(Debug, Clone)]
struct Call {
    /// The name by which the function was called.
    name: String,
    /// Both are like `shop.lua:12`.
    defined_at: String,
    called_at: String,
}

/// Runs must not differ by what is noted for a story, so all callers are equal.
impl PartialEq for Caller {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Caller {
    pub(super) fn of(lua: &Lua) -> Self {
        Self(Call::of(lua).map(Box::new))
    }

    /// Looks at the stack only while an invocation is noted.
    pub(super) fn if_noted(lua: &Lua) -> Self {
        let mut caller = Self::default();
        invocation::note(|_| caller = Self::of(lua));
        caller
    }

    /// A line, and behind it this caller. A callback is not defined under the name by which it is called, and gets no caller.
    pub(super) fn stack(&self, script: &Script, line: &str) -> Stack {
        let mut stack = script.line_in(line);
        if let Some(Call { name, defined_at, called_at }) = self.0.as_deref()
            && let Some(definition) = script.line_in(defined_at).first()
            && [format!("{name}("), format!("{name} = function")].iter().any(|head| definition.text.contains(head))
        {
            stack.extend(script.line_in(called_at));
        }
        stack
    }
}

impl Call {
    fn of(lua: &Lua) -> Option<Self> {
        let place = |level| {
            let place =
                lua.inspect_stack(level, |frame| Some((frame.source().short_src?.into_owned(), frame.current_line()?)));
            place.flatten().filter(|(file, _)| file != "prelude")
        };
        let (level, (file, _)) = (1..LEVELS_MAX).find_map(|level| Some((level, place(level)?)))?;
        let (outer_file, outer_line) = place(level + 1)?;
        let (name, first_line) =
            lua.inspect_stack(level, |frame| Some((frame.names().name?.into_owned(), frame.source().line_defined?)))??;
        Some(Self { name, defined_at: format!("{file}:{first_line}"), called_at: format!("{outer_file}:{outer_line}") })
    }
}
