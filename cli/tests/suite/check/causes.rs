//! Why ids are stuck: `check`, the overview and the page of an id say the same.

use serde_json::json;

use super::{OF_STORE, place_old, report, says, viewed};
use crate::support::{
    Scratch,
    process::{impatient_bus, service},
    write,
};

const ORDER: &str = "bus:workflow('order', { begins = 'Placed', ends = 'Shipped', within = 3600 })";
const SHOP: &str = "bus:register('shop')
    bus:add_event_listener('Placed', function(_, key)
        bus:schedule('PaymentDue', key, {}, { after = 86400 })
        if key:find('^mug') then bus:send('Asked', 'shelf-mug', false, nil, {}) end
        if key == 'declined' then bus:send('CardDeclined', key, false, nil, {}) end
        if key == 'packed' then bus:send('Packed', key, false, nil, {}) end
    end)
    bus:add_event_listener('Asked', function() error('no count\\nfor this shelf') end)
    bus:add_event_listener('CardDeclined', function() end)
    bus:add_event_listener('PaymentDue', function() end)";
const POST: &str = "bus:register('post') bus:add_event_listener('Packed', function() end)";

#[test]
fn each_stuck_id_has_one_cause_and_a_timer_is_the_last_resort() {
    let scratch = Scratch::new("check-causes");
    let (here, bus) = (scratch.path(), impatient_bus(scratch.path()));
    for (file, text) in [("invariants.lua", ORDER), ("shop.lua", SHOP), ("post.lua", POST)] {
        write(here, file, text);
    }
    service(here, &bus, "post.lua", &[]).running.end();
    let _shop = service(here, &bus, "shop.lua", &[]);
    for id in ["mug-1", "mug-2", "declined", "packed", "unpaid"] {
        place_old(&bus, id);
    }
    bus.parked("shop");
    let causes = [
        ("mug-2", "behind shelf-mug, parked in shop"),
        ("declined", "shop emitted nothing for CardDeclined"),
        ("packed", "waits for post to handle Packed"),
        ("unpaid", "waits for the timer of PaymentDue"),
    ];
    for (id, words) in causes {
        let page = viewed(here, &format!("/workflow?key={id}"), words);
        assert!(page.split_once("What happened").is_some_and(|(verdict, _)| verdict.contains(words)), "{page}");
    }
    let overview = viewed(here, "/", "order: 5 stuck");
    assert!(causes.iter().all(|(_, words)| overview.matches(words).count() == 1), "{overview}");
    assert!(overview.contains("no count\nfor this shelf") && overview.matches("parked in shop").count() == 1);

    let of_mugs = "2 ids: behind shelf-mug, parked in shop (mug-1, mug-2)";
    says(here, OF_STORE, 1, &[&causes.map(|(_, words)| words)[..], &[of_mugs]].concat());
    assert_eq!(report(here, OF_STORE)["problems"][0]["cause"], json!(causes[0].1));
    // Only the bus knows who is connected.
    let of_bus = format!("check invariants.lua --bus {}", bus.url);
    says(here, &of_bus, 1, &[of_mugs, causes[1].1, "1 id: post has no instance (packed)", causes[3].1]);
}

#[test]
fn a_sample_has_each_of_the_causes_that_come_in_turns() {
    let scratch = Scratch::new("check-sample");
    let (here, bus) = (scratch.path(), impatient_bus(scratch.path()));
    write(here, "invariants.lua", ORDER);
    for number in 0..400 {
        let id = format!("order-{number:03}");
        place_old(&bus, &id);
        if number % 2 == 1 {
            bus.publish("Packed", &[&id], &json!({}));
        }
    }
    says(
        here,
        OF_STORE,
        1,
        &["ids: no service has taken Placed", "ids: no service has taken Packed", "200 of the 400"],
    );
}
