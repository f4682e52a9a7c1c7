//! Implements `bus:add_form`, which converts old forms of events, and blocks gathered values that lack an unreadable event.
//!
//! The list of events that a value lacks is itself stored among the gathered values, so that it is saved with them.

use std::sync::Arc;

use dacapo_core::{Data, Event, digest::digest_of};
use mlua::Value as LuaValue;
use serde::Deserialize as _;
use serde_json::{Value, json};

use super::{
    LuaService, LuaState,
    calls::{form_arguments, to_interrupt},
    gathered::hidden,
    reads::Cause,
    run::{CallKind, Run},
    store::Change,
    value,
    vm::message_of,
};
use crate::{
    form::Unreadable,
    past::Code,
    service::{Context, Interrupt},
};

/// Stands for every gathered value, when it is not known which ones an event would have changed.
pub(super) const ANY_VALUE: &str = "\u{2}";

impl LuaService {
    /// Converts the service for questions about a recorded log. A key's value is what `redis:get` returns to a route.
    pub fn into_code(self) -> Code {
        Code::with_show(self, true, |script, key, context| {
            let name = key.as_str();
            if script.is_old {
                return Ok(script.gathered().value(name).unwrap_or_default());
            }
            let value =
                script.call_reading(Cause::Query, context, |read| read(name), |_, _| false)?.unwrap_or_default();
            Ok(Arc::new(super::state_numbers::rounded(&value).into_owned()))
        })
    }

    pub(super) fn call_form(&self, event: &Event) -> Result<Data, String> {
        let Some(form) = self.vm.registered.forms.get(&event.event_type) else { return Ok(event.data.clone()) };
        let stored: Value = event.data.to().map_err(|error| error.to_string())?;
        let mut run = Run::new(CallKind::Judging, digest_of(0, event.id.as_str()), event.time);
        run.long_numbers.note(event.data.as_str());
        let read_error =
            || Interrupt::Failed(format!("the form at {} reads state, but may depend on its event alone", form.line));
        let called = self.vm.invoke(run, &mut |_| Err(read_error()), &form.function, |lua| {
            form_arguments(lua, value::to_lua(lua, &stored)?, event)
        });
        let mut returned = called.result.map_err(|error| to_interrupt(error).to_string())?;
        let formed = match (returned.pop_front().unwrap_or(LuaValue::Nil), returned.pop_front()) {
            (LuaValue::Nil | LuaValue::Boolean(false), Some(LuaValue::String(why))) => {
                return Err(why.to_string_lossy());
            }
            (data, _) => {
                value::of_lua(self.vm.lua(), &data).map_err(|error| format!("{}: {}", form.line, message_of(&error)))?
            }
        };
        match formed {
            _ if formed == stored => Ok(event.data.clone()),
            Value::Null | Value::Bool(false) => Err(format!("the form at {} returns no data", form.line)),
            _ => called.run.long_numbers.write(&formed).map_err(|why| format!("{}: {why}", form.line)),
        }
    }

    /// Follows an unreadable event. Its rebuild handler is tried on the stored data, only to learn what it would write.
    pub(super) fn gather_unreadable(&self, event: &Event, unreadable: &Unreadable) -> Change {
        let mut names = vec![event.key.to_string()];
        if let Some(tried) = self.rebuild(event, &mut |asked| Ok(self.gathered().value(asked))) {
            names.extend(tried.run.writes.into_keys());
            if tried.result.is_err() {
                names.push(ANY_VALUE.to_owned());
            }
        }
        let mark_lacking = |name: &String| {
            let mut list = self.missing_events(name);
            unreadable.clone().add_to(&mut list);
            (hidden("lacks", name), Some(Arc::new(json!(list))))
        };
        let marks = names.iter().map(mark_lacking).collect();
        let mut gathered = self.gathered();
        let mut change = gathered.apply_values(event, marks);
        gathered.link(event.key.as_str(), &mut change);
        change
    }

    /// Fails if a gathered value lacks an event that was not skipped.
    pub(super) fn require_complete(&self, name: &str, context: &mut Context<'_, LuaState>) -> Result<(), Interrupt> {
        if self.vm.registered.forms.is_empty() { Ok(()) } else { context.check_lacking(&self.missing_events(name)) }
    }

    fn missing_events(&self, name: &str) -> Vec<Unreadable> {
        let list = self.gathered().value(&hidden("lacks", name));
        list.and_then(|list| Vec::deserialize(&*list).ok()).unwrap_or_default()
    }
}
