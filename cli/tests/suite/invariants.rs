//! Declared workflows and invariants in campaigns: what they see, what they find, and what they say they have not judged.

use std::{fs, path::Path};

use crate::support::{Scratch, code, run, stderr, stdout, write};

/// Charges each order. Order 1 is shipped after a day, and order 2 is reminded for ever. Order 3 is forgotten.
const SHOP: &str = r#"bus:register("shop")
bus:outside("bank", { key_lifetime = 1e10 })
bus:add_route("/orders/{id}", POST, function(_, _, args)
  bus:send("Placed", "order-" .. args.id, true, nil, { cents = 5 })
  return 202
end)
bus:add_route("/hours", GET, function() return 200, { open = 9 } end)
bus:add_route("/closed", GET, function() return 404 end)
bus:add_event_listener("Placed", function(_, key, _, data)
  bus:call("bank", key, { path = "/charges", json = data, answer = "Charged" })
  if key ~= "order-3" then bus:schedule("Due", key, {}, { after = 86400 }) end
end)
bus:add_event_listener("Due", function(_, key)
  if key == "order-2" then bus:schedule("Due", key, {}, { after = 86400 }) else bus:send("Shipped", key, true, nil, {}) end
end)
"#;

const ORDER: &str = "bus:workflow('order', { begins = 'Placed', ends = 'Shipped' })\n";
/// It fails for a state that a violation has left half changed.
const FOLLOWS: &str = "Shipped = function(state) return state.count > 0 end";
const SIM: &str = "sim --profile calm --lasting 2s --seeds 2 --no-shrink -j1";

fn shop(name: &str, orders: u32, invariants: &str) -> Scratch {
    let scratch = Scratch::new(name);
    let workload = format!(
        "local charges = 0
        bus:outside('bank', function() charges = charges + 1 return 201, {{ charge = charges }} end)
        bus:workload(function()
          local list = {{}}
          for id = 1, {orders} do list[id] = {{ customer = id % 2, service = 'shop', path = '/orders/' .. id }} end
          return list
        end)\n{invariants}"
    );
    write(&scratch, "services/shop.lua", SHOP);
    write(&scratch, "workload.lua", &workload);
    scratch
}

/// Returns the exit code, and the output with single spaces.
fn output_of(project: &Path, line: &str) -> (i32, String) {
    let output = run(project, &line.split_whitespace().collect::<Vec<_>>());
    (code(&output), (stderr(&output) + &stdout(&output)).split_whitespace().collect::<Vec<_>>().join(" "))
}

#[track_caller]
fn says(project: &Path, line: &str, exit: i32, parts: &[&str]) {
    let (code, text) = output_of(project, line);
    assert!(code == exit && parts.iter().all(|part| text.contains(part)), "{code} for {parts:?}: {text}");
}

#[test]
fn an_id_is_stuck_only_if_nothing_waits_for_it_also_where_time_passes() {
    let invariants = format!("{ORDER}bus:time_passes(1, 60)");
    let rows = "order 2 ids judged, 2 undecided unjudged refusals of POST /orders/{id}; a 2xx without events of POST /orders/{id} \
                events Charged, Due; see docs/guides/invariants.md";
    says(&shop("invariants-undecided", 2, &invariants), SIM, 0, &[rows]);
    says(&shop("invariants-stuck", 3, &invariants), SIM, 1, &["order-3: stuck after Placed"]);
}

#[test]
fn a_wrong_invariant_hides_no_other_even_if_it_is_accepted() {
    let both = format!(
        "{ORDER}bus:invariant('wrong', {{ on = {{ Placed = function() error('is placed') end, {FOLLOWS} }} }})\n"
    );
    says(&shop("invariants-both", 3, &both), SIM, 1, &["VIOLATED wrong", "also broken order: order-3: stuck"]);
    let accepted = both + r#"-- accept: { "property": "wrong", "message": "order-*: is placed", "reason": "known" }"#;
    let project = shop("invariants-accepted", 3, &accepted);
    says(&project, SIM, 1, &["VIOLATED order"]);
    says(&project, "bugs rerun", 1, &["order"]);
}

#[test]
fn invariants_see_calls_mocks_and_final_reads_and_a_replay_shows_their_prints() {
    let invariants = "bus:invariant('calls', { on = { Charged = function(_, event)
          print(event.call.to .. event.call.path .. ' ' .. event.call.sent.cents .. ' ' .. event.call.effect) end } })
        bus:inspect(function() return { { service = 'shop', path = '/hours' } } end)
        bus:at_the_end('truth', function(_, responses, mocks)
          print('charge ' .. mocks.bank[1].body.charge .. ' ' .. mocks.bank[1].effect .. ' at ' .. responses[2].body.open) end)";
    let project = shop("invariants-sight", 1, invariants);
    says(&project, "replay 1 --profile calm", 0, &["bank/charges 5 done", "charge 1 done at 9"]);
}

#[test]
fn what_judges_nothing_is_named_and_only_some_of_it_keeps_a_campaign_from_passing() {
    let misspelt = "bus:workflow('order', { begins = 'Placed', ends = { 'Shipped', 'Shiped' } })";
    let closed =
        "bus:inspect(function() local it = { service = 'shop', path = '/closed' } return { it, it, it, it, it } end)";
    let each_for_itself = "local counts = {}
        for name, counted in pairs({ placed = 'Placed', lost = 'Lost' }) do
          bus:invariant(name, function(event)
            if event.type == counted then counts[counted] = (counts[counted] or 0) + 1 end
          end)
        end";
    for (invariants, exits, words) in [
        (each_for_itself, [0, 0], "`lost` has never changed its own copy of `counts`"),
        (misspelt, [0, 3], "the ending Shiped, which no run had (the nearest is Shipped)"),
        (&format!("{misspelt} bus:untested('Lost', 'Shiped')"), [0, 0], "every property held"),
        ("bus:workflow('order', { begins = 'Placed', ends = 'Shipped', by = function() end })", [3, 3], "judged no id"),
        ("bus:invariant('f', function(event) return event.type ~= 'Shiped' end)", [0, 0], "`f` names Shiped"),
        ("bus:at_the_end('f', function() assert(charges == 0) end)", [0, 3], "own copy of `charges`"),
        ("bus:at_the_end('f', function(_, _, mocks) print(mocks.bank[1].efect) end)", [0, 0], "mocks.bank[].efect"),
        (closed, [0, 0], "GET /closed of shop never succeeded"),
    ] {
        let project = shop("invariants-in-vain", 2, invariants);
        says(&project, SIM, exits[0], &[words]);
        says(&project, &format!("{SIM} --strict"), exits[1], &[words]);
    }
}

#[test]
fn partitions_add_up_what_was_judged() {
    let project = shop("invariants-parts", 2, ORDER);
    for part in 1..=2 {
        says(&project, &format!("{SIM} --partition {part}/2 --report part-{part}"), 0, &[]);
    }
    says(&project, "bugs merge part-1 part-2", 0, &["order 2 ids judged, 2 undecided"]);
}

#[test]
fn no_misspelt_name_in_the_template_passes_in_silence() {
    let scratch = Scratch::new("invariants-template");
    says(&scratch, "new service shop", 0, &[]);
    let (project, file) = (scratch.join("shop"), scratch.join("shop/invariants.lua"));
    let right = fs::read_to_string(&file).unwrap();
    for name in ["Added", "Taken", ".data", ".count", "{ count"] {
        for (at, _) in right.match_indices(name).take(dacapo_testkit::repeats(1, usize::MAX)) {
            let mut wrong = right.clone();
            wrong.insert(at + name.len(), 'x');
            fs::write(&file, &wrong).unwrap();
            let (code, text) = output_of(&project, SIM);
            assert!(code != 0 || text.contains("countx"), "{wrong}\n{text}");
        }
    }
}

#[test]
fn the_invariants_of_the_guide_load_and_judge() {
    let blocks = include_str!("../../../docs/guides/invariants.md").split("```lua").skip(1);
    let text: String = blocks.filter_map(|block| block.split("```").next()).collect();
    let project =
        shop("invariants-guide", 2, &text.replace("mocks.payments", "mocks.bank").replace("ChargeAnswered", "Charged"));
    says(&project, SIM, 3, &["charged_once 4 ids judged", "`index_has_the_price` has judged no id"]);
}
