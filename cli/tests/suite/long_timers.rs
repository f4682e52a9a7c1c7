//! A campaign warns of a `within` that is shorter than a timer for which its ids wait, and of no other.

use crate::support::{Scratch, ends, write};

/// Each case fills in what happens besides `Placed` and `Paid`.
const SHOP: &str = r#"bus:register("shop")
local function send(type, key) bus:send(type, key, true, nil, {}) end
local function set(type, key, after) bus:schedule(type, key, {}, { after = after }) end
local placed, paid, listeners = function() end, function() end, {}
CASE
for type, listener in pairs(listeners) do bus:add_event_listener(type, function(_, key) listener(key) end) end
bus:add_route("/place/{id}", POST, function(_, _, args) send("Placed", args.id) placed(args.id) return 202 end)
bus:add_route("/pay/{id}", POST, function(_, _, args) send("Paid", args.id) paid(args.id) return 202 end)
"#;

const EXPIRES: &str = "placed = function(key) set('Due', key, 900) end
    listeners.Due = function(key) if key:find('unpaid') then send('Expired', key) end end";
const IS_CANCELLED: &str = "placed = function(key) set('Due', key, 900) end
    paid = function(key) bus:cancel(key, 'Due') end";

const ORDER: &str = "bus:workflow('order', { begins = 'Placed', ends = { 'Paid', 'Expired' }, within = 600 })";
const FOLD: &str = "local function ends(state) state.has_ended = true end
    bus:invariant('order', { on = { Placed = function() end, Paid = ends, Expired = ends },
      start = { has_ended = false }, at_rest = function(state) assert(state.has_ended) end, within = 600 })";

const WARNING: &str = "`order` has a `within` of 600 s, but its ids may wait 900 s for the timer Due";

/// Two customers place an order each. If `kind` is `paid`, they pay after a second.
const WORKLOAD: &str = "bus:untested('Paid', 'Expired', 'Due', '/pay/*')
bus:workload(function()
  local list = {}
  for customer = 0, 1 do
    local order = kind .. '-' .. customer
    table.insert(list, { customer = customer, at = 0, service = 'shop', path = '/place/' .. order })
    if kind == 'paid' then table.insert(list, { customer = customer, at = 1, service = 'shop', path = '/pay/' .. order }) end
  end
  return list
end)";

/// What a strict campaign prints, which must pass.
fn campaign(case: &str, declaration: &str, kind: &str) -> String {
    let scratch = Scratch::new("long-timers");
    let workload = format!("local kind = '{kind}'\n{WORKLOAD}\n{declaration}");
    write(&scratch, "services/shop.lua", &SHOP.replace("CASE", case));
    write(&scratch, "workload.lua", &workload);
    ends(0, &scratch, "sim --profile calm --lasting 2s --seeds 2 --no-shrink -j1 --strict")
}

#[test]
fn a_timer_that_an_id_waits_for_beyond_within_is_a_warning() {
    let is_the_ending = "placed = function(key) set('Due', key, 900) end";
    let has_fixed_time = "listeners.Due = function(key) send('Expired', key) end
        placed = function(key) bus:schedule('Due', key, {}, { at = os.time() + 900 }) end";
    for (case, declaration, kind) in [
        (EXPIRES, ORDER, "unpaid"),
        (EXPIRES, FOLD, "unpaid"),
        (is_the_ending, &ORDER.replace("Expired", "Due"), "unpaid"),
        (IS_CANCELLED, ORDER, "paid"),
        (IS_CANCELLED, FOLD, "paid"),
    ] {
        let text = campaign(case, declaration, kind);
        assert!(text.contains(WARNING), "{case} {declaration}: {text}");
    }
    let text = campaign(has_fixed_time, ORDER, "unpaid");
    assert!(text.contains("`within` of 600 s"), "{text}");
}

#[test]
fn a_timer_that_holds_no_id_up_beyond_within_is_no_warning() {
    let with_the_ending = "paid = function(key) set('Due', key, 900) end listeners.Due = function() end";
    let is_offered = "listeners.Placed = function(key) send('Offered', key) end";
    let beside_a_shorter = "placed = function(key) set('Due', key, 900) set('Soon', key, 300) end
        paid = function(key) bus:cancel(key, 'Due') bus:cancel(key, 'Soon') end";
    // The order may be open only because this handler has not succeeded yet.
    let is_behind = "bus:add_rebuild_handler('Paid', function(_, key) redis:set(key, 1) end)
        listeners.Placed = function(key) if not redis:get(key) then bus:retry('it is not paid') end end";
    let waits = ORDER.replace("within", "waits_after = 'Offered', within");
    for (case, declaration, kind) in [
        (EXPIRES, ORDER.replace("600", "1200").as_str(), "unpaid"),
        (EXPIRES, ORDER, "paid"),
        (with_the_ending, ORDER, "paid"),
        (beside_a_shorter, ORDER, "paid"),
        (&format!("{EXPIRES} {is_offered}"), &waits, "unpaid"),
        (&format!("{IS_CANCELLED} {is_offered}"), &waits, "paid"),
        (&format!("{IS_CANCELLED} {is_behind}"), ORDER, "paid"),
    ] {
        let text = campaign(case, declaration, kind);
        assert!(!text.contains("`within`"), "{case} {declaration}: {text}");
    }
}
