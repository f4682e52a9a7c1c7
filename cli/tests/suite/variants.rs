//! The file with the variants of the workflows that a campaign has reached.

use std::fs;

use dacapo_core::workflow::ReachedVariants;

use crate::support::{Scratch, prints, write};

/// An order is confirmed, or refunded if its approval comes after its deadline.
const SHOP: &str = "bus:register('shop')
    local function send(event_type, key) bus:send(event_type, key, false, nil, {}) end
    for _, status in ipairs({ 'Confirmed', 'Cancelled' }) do
      bus:add_rebuild_handler(status, function(_, key) redis:set(key, status) end)
    end
    bus:add_event_listener('Placed', function(_, key) bus:schedule('Due', key, {}, { after = 1 }) end)
    bus:add_event_listener('Due', function(_, key) if not redis:get(key) then send('Cancelled', key) end end)
    bus:add_event_listener('Approved', function(_, key) send(redis:get(key) and 'Refunded' or 'Confirmed', key) end)";

const RELAY: &str = "bus:register('relay')
    bus:add_event_listener('Placed', function(_, key, _, data) bus:send('Approved', key, true, nil, data) end)";

/// The relay is down when the second order is placed.
const WORKLOAD: &str = "bus:publisher('front')
    bus:faults({ { at = 0.9, lasting = 2.6, crash = 'relay-0' }, { at = 0.9, lasting = 2.6, crash = 'relay-1' } })
    bus:workload(function()
      local function placed(at, key) return { at = at, event = { type = 'Placed', key = key, data = { note = 'confidential' } } } end
      return { placed(0.2, 'order-1'), placed(1, 'order-2') }
    end)";

#[test]
fn variants_do_not_depend_on_the_workers_hold_no_data_and_can_be_replayed() {
    let scratch = Scratch::new("variants");
    for (name, text) in [("services/shop.lua", SHOP), ("services/relay.lua", RELAY), ("workload.lua", WORKLOAD)] {
        write(&scratch, name, text);
    }
    let [one, two] = [1, 2].map(|jobs| {
        prints(0, &scratch, &format!("sim --profile calm --lasting 4s --engine event --seeds 2 --jobs {jobs}"));
        fs::read_to_string(scratch.join(".dacapo").join(ReachedVariants::FILE)).expect("is written")
    });
    assert_eq!(one, two);
    assert!(!one.contains("confidential") && !one.contains("order-1"), "{one}");
    let variants = ReachedVariants::from_json(&one).expect("is read").variants;
    for step in ["Refunded", "Confirmed"] {
        let reached = variants.iter().find(|it| it.variant.steps.contains(step)).expect("was reached");
        let command = &reached.replay[reached.replay.find("replay ").expect("is a replay")..];
        assert!(prints(0, &scratch, &format!("{} --trace -", command.replace('\'', ""))).contains(step));
    }
}
