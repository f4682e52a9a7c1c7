//! Which demands are limited to the types that are folded.

use dacapo_core::{Data, wire::Only};

use super::*;

type Act = fn(&mut Context<'_, Sum>, Key);

/// It has the states of `a` and `b`.
fn rig() -> Rig {
    let mut rig = Rig::ready();
    for key in ["a", "b"] {
        let put = rig.put(key, 10);
        rig.deliver(&put);
        let complete = rig.take_complete();
        rig.commit(complete);
    }
    rig
}

/// The limited keys of a run that reads both states, and then does this with `a`.
fn limited_after(act: Act) -> String {
    let rig = rig();
    let (_, ran) = rig.instance.run_code(|_, context| {
        context.state(&Key::of("a"))?;
        context.state(&Key::of("b"))?;
        act(&mut context.typed(), Key::of("a"));
        Ok(())
    });
    let batch = rig.instance.to_batch(&ran, [EventId::of("e")]).expect("fits");
    batch.only.iter().flat_map(Only::keys).map(Key::as_str).collect()
}

#[test]
fn only_what_reading_a_state_implies_is_narrowed() {
    const FIRST: Expectation = Expectation::Version(Version(1));
    assert_eq!(limited_after(|context, a| context.emit(EventType::of("Put"), a, &())), "ab");
    assert_eq!(limited_after(|context, a| context.emit_first(EventType::of("Put"), a, &())), "b");
    assert_eq!(limited_after(|context, a| context.emit_as(EventType::of("Put"), a, Data::null(), FIRST, None)), "b");
    assert_eq!(limited_after(|context, a| _ = context.guard(&a)), "b");
    assert_eq!(limited_after(|context, a| _ = context.version(&a)), "b");
    assert_eq!(limited_after(|context, a| _ = context.events(&a)), "");
    assert_eq!(limited_after(|context, a| _ = context.view(&a)), "");
}

#[test]
fn an_own_event_that_has_passed_over_other_types_is_folded_without_a_read() {
    let mut rig = rig();
    let order = rig.log("m", "Move", &transfer("a", "b", 3));
    rig.deliver(&order);
    let complete = rig.take_complete();
    rig.log("a", "Used", &());
    rig.put("b", 1);
    rig.commit(complete);
    assert_eq!(rig.sum("a"), Some((7, vec![1, 3], Version(3))));
    assert_eq!(rig.sum("b"), Some((10, vec![1], Version(1))), "nothing was demanded of it");
}
