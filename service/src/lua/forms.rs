//! `bus:add_form`: old forms of events in scripts, and the gathered values that an unreadable event stops.
//!
//! What stops a value is kept among the gathered values, so that it is saved with them.

use std::sync::Arc;

use dacapo_core::{Data, Event, digest::digest_of};
use mlua::{IntoLuaMulti as _, Value as LuaValue};
use serde::Deserialize as _;
use serde_json::{Value, json};

use super::{
    LuaService, LuaState,
    calls::interrupt_of,
    gathered::hidden,
    run::{Doing, Run},
    store::Change,
    value,
    vm::sentence,
};
use crate::{
    form::Unreadable,
    past::Code,
    service::{Context, Interrupt},
};

/// Stands for every gathered value, where nobody knows which ones an event would have changed.
pub(super) const ANY_VALUE: &str = "\u{2}";

impl LuaService {
    /// For questions about a recorded log. What a key holds is what `redis:get` gives a route.
    pub fn into_code(self) -> Code {
        Code::showing(self, true, |script, key, context| {
            let name = key.as_str();
            let held =
                if script.is_old { script.gathered().value(name) } else { script.look_at(context, None, name)? };
            Ok(held.unwrap_or_default())
        })
    }

    pub(super) fn call_form(&self, event: &Event) -> Result<Data, String> {
        let Some(form) = self.vm.registered.forms.get(&event.event_type) else { return Ok(event.data.clone()) };
        let stored: Value = event.data.to().map_err(|error| error.to_string())?;
        let run = Run::new(Doing::Judging, digest_of(0, event.id.as_str()), event.time);
        let reads =
            || Interrupt::Failed(format!("the form at {} reads state, but may depend on its event alone", form.line));
        let called = self.vm.invoke(run, &mut |_| Err(reads()), &form.function, |lua| {
            (value::to_lua(lua, &stored)?, (event.time.0 / 1_000) as i64).into_lua_multi(lua)
        });
        let mut returned = called.result.map_err(|error| interrupt_of(error).to_string())?;
        let formed = match (returned.pop_front().unwrap_or(LuaValue::Nil), returned.pop_front()) {
            (LuaValue::Nil | LuaValue::Boolean(false), Some(LuaValue::String(why))) => {
                return Err(why.to_string_lossy());
            }
            (data, _) => {
                value::of_lua(self.vm.lua(), &data).map_err(|error| format!("{}: {}", form.line, sentence(&error)))?
            }
        };
        match formed {
            _ if formed == stored => Ok(event.data.clone()),
            Value::Null | Value::Bool(false) => Err(format!("the form at {} returns no data", form.line)),
            _ => Ok(Data::of(&formed)),
        }
    }

    /// Follows an unreadable event. Its rebuild handler is tried on the stored data, only to learn what it would write.
    pub(super) fn gather_unreadable(&self, event: &Event, why: &Unreadable) -> Change {
        let mut names = vec![event.key.to_string()];
        if let Some(tried) = self.rebuild(event, &mut |asked| Ok(self.gathered().value(asked))) {
            names.extend(tried.run.writes.into_keys().chain(tried.result.is_err().then(|| ANY_VALUE.to_owned())));
        }
        let stop = |name: &String| {
            let mut list = self.lacking(name);
            why.clone().add_to(&mut list);
            (hidden("lacks", name), Some(Arc::new(json!(list))))
        };
        let stops = names.iter().map(stop).collect();
        let mut gathered = self.gathered();
        let mut change = gathered.take_values(event, stops);
        gathered.link(event.key.as_str(), &mut change);
        change
    }

    /// Fails if a gathered value lacks an event that was not skipped.
    pub(super) fn demand_whole(&self, name: &str, context: &mut Context<'_, LuaState>) -> Result<(), Interrupt> {
        if self.vm.registered.forms.is_empty() { Ok(()) } else { context.lacks(&self.lacking(name)) }
    }

    fn lacking(&self, name: &str) -> Vec<Unreadable> {
        let list = self.gathered().value(&hidden("lacks", name));
        list.and_then(|list| Vec::deserialize(&*list).ok()).unwrap_or_default()
    }
}
