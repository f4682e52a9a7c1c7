//! Numbers are given once, however a script counts.

use std::{collections::BTreeSet, fs};

use serde_json::{Value, json};

use crate::support::{
    Scratch, prints,
    process::{bus, impatient_bus, service},
};

const DESK: &str = "bus:register('desk')
local ways = {
  Both = function(_, key) local n = redis:incr('both') redis:set(key, { n = n }) return n end,
  Own = function(_, key) return redis:incr(key) end,
  Hand = function() local n = (redis:get('hand') or 0) + 1 redis:set('hand', n) return n end,
  Mixed = function() return redis:incr('mixed') end,
  Alone = function() return redis:incr('alone') end,
}
for way, count in pairs(ways) do
  if way ~= 'Alone' then bus:add_rebuild_handler(way, count) end
  bus:add_event_listener(way, function(_, key, _, data)
    local n = count(way, key)
    assert(not data.waits or #bus:query('gate') > 0)
    bus:send('Given', 'given-' .. way, true, nil, { n = n, to = key })
  end)
end
bus:add_route('/mixed', POST, function()
  bus:send('Given', 'given-Mixed', true, nil, { n = redis:incr('mixed') })
  return HTTP_OK
end)
bus:add_route('/{key}', GET, function(_, _, args) return HTTP_OK, redis:get(args.key) end)";

fn numbers(events: &[Value]) -> BTreeSet<u64> {
    events.iter().filter_map(|event| event["data"]["n"].as_u64()).collect()
}

#[test]
fn forty_events_at_once_get_forty_numbers_which_the_state_has_too() {
    let scratch = Scratch::new("numbers");
    let directory = scratch.path();
    fs::write(directory.join("desk.lua"), DESK).expect("can be written");
    let bus = bus(directory);
    let desks = ["one", "two"].map(|name| service(directory, &bus, "desk.lua", &["--instance", name]));
    for (way, keys) in [("Both", 40), ("Own", 1), ("Hand", 40), ("Alone", 40)] {
        bus.publish(way, &(0..40).map(|n| format!("{way}-{}", n % keys)).collect::<Vec<_>>(), &json!({}));
        let given = bus.until(&format!("given-{way}"), |given| given.len() == 40);
        assert_eq!(numbers(&given), (1..=40).collect(), "{way}");
    }
    for given in bus.events("given-Both") {
        let path = format!("/{}", given["data"]["to"].as_str().expect("is a key"));
        assert_eq!(desks[0].ask("GET", &path, "").1["n"], given["data"]["n"]);
    }
}

#[test]
fn a_handling_that_is_repeated_after_a_restart_gets_its_number_again() {
    let scratch = Scratch::new("numbers-again");
    let directory = scratch.path();
    fs::write(directory.join("desk.lua"), DESK).expect("can be written");
    let bus = impatient_bus(directory);
    let mut desk = service(directory, &bus, "desk.lua", &[]);
    bus.publish("Both", &["first"], &json!({"waits": true}));
    bus.publish("Both", &["second", "third"], &json!({}));
    bus.parked("desk");
    assert_eq!(numbers(&bus.until("given-Both", |given| given.len() == 2)), [2, 3].into());
    desk.running.end();
    bus.publish("Opened", &["gate"], &json!({}));
    let _desk = service(directory, &bus, "desk.lua", &[]);
    assert_eq!(bus.ask("POST", "/v1/services/desk/lanes/first/retry", "").0, 200);
    assert_eq!(bus.until("given-Both", |given| given.len() == 3)[2]["data"], json!({"n": 1, "to": "first"}));
}

#[test]
fn a_count_that_is_in_no_log_is_refused_by_name() {
    let scratch = Scratch::new("numbers-refused");
    let directory = scratch.path();
    fs::write(directory.join("desk.lua"), DESK.replace("~= 'Alone'", "~= 'Hand'")).expect("can be written");
    let bus = impatient_bus(directory);
    let _desk = service(directory, &bus, "desk.lua", &[]);
    bus.publish("Hand", &["ann"], &json!({}));
    let parked = bus.parked("desk");
    assert!(parked.contains("desk.lua:5: the listener for Hand changes hand"), "{parked}");
    assert!(bus.events("given-Hand").is_empty());
}

#[test]
fn no_fault_gives_a_number_twice() {
    const WORKLOAD: &str = "bus:publisher('door')
bus:workload(function(customers, operations, seconds)
  local list = {}
  for place = 1, 36 do
    local way = ({ 'Both', 'Own', 'Hand', 'Mixed', 'Alone' })[place % 6]
    list[place] = way and { event = { type = way, key = way == 'Own' and 'own' or way .. math.random(4) } }
      or { service = 'desk', path = '/mixed' }
    list[place].customer, list[place].at = math.random(0, customers - 1), math.random(3) * seconds / 4
  end
  return list
end)
local given = {}
bus:invariant('given_once', function(event)
  if event.type ~= 'Given' then return true end
  local name = event.key .. event.data.n
  given[name] = not given[name]
  return given[name], name
end)";
    let scratch = Scratch::new("numbers-sim");
    let directory = scratch.path();
    fs::write(directory.join("desk.lua"), DESK).expect("can be written");
    fs::write(directory.join("w.lua"), WORKLOAD).expect("can be written");
    prints(0, directory, "sim --strict --services . --workload w.lua -n 12 --no-shrink");
}
