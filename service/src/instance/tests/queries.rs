//! Whole keys that are read for a handler.

use super::*;
use crate::instance::{Waiter, queries::EVENTS_MAX};

/// How many events a handler gets after a page of so many.
fn listed(count: usize, more: bool) -> Result<usize, Interrupt> {
    let (mut rig, key) = (Rig::ready(), Key::of("a"));
    let events = vec![rig.put("a", 1); count];
    let page = Events { request: 0, events, heads: Vec::new(), position: rig.end(), more };
    rig.instance.want_events(&key, Waiter::Request(1));
    rig.instance.on_query_page(&key, &page);
    rig.instance.run_code(|_, context| Ok(context.events(&key)?.len())).0
}

#[test]
fn a_handler_gets_all_events_of_a_key_or_the_name_of_the_limit() {
    assert_eq!(listed(EVENTS_MAX, false), Ok(EVENTS_MAX));
    assert_eq!(listed(EVENTS_MAX, true), Err(Interrupt::Unread(Key::of("a"))));
    for more in [false, true] {
        let Err(Interrupt::Failed(why)) = listed(EVENTS_MAX + 1, more) else { panic!("the handler does not fail") };
        assert!(why.contains("events of a key that a handler reads"), "{why}");
    }
}
