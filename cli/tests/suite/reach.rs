//! What a default campaign of a user's services reaches, and what it says of that.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
};

use dacapo_engines::lua::LuaScenario;
use dacapo_harness::{Family, Plan, Profile, Trigger, campaigns::mix::Mix, plans::plan::StoreKind};

use crate::support::{Scratch, code, run, stderr, stdout, write};

/// A handler bills each order, with an id and an amount that only its event tells.
const BILLING: &str = r#"bus:register("shop")
bus:add_route("/orders/{id}", POST, function(_, _, args)
  bus:send("Placed", args.id, true, nil, {})
  return 202
end)
bus:add_event_listener("Placed", function(_, key)
  bus:send("Billed", "bill-" .. math.random(1 << 40), true, nil, { order = key, due = math.random(1 << 20) })
end)
bus:add_rebuild_handler("Billed", function(_, key, _, data) redis:set(key, data) end)
bus:add_rebuild_handler("Paid", function(_, key, _, data) redis:set(key, { due = data.amount, is_paid = true }) end)
bus:add_route("/bills/{id}/pay", POST, function(_, _, args, data)
  local key = "bill-" .. args.id
  bus:guard(key)
  local bill = redis:get(key)
  if not bill or bill.due ~= data.amount then return 400 end
  if bill.is_paid then return 409 end
  bus:send("Paid", key, true, nil, data)
  return 200
end)
bus:add_route("/bills/{id}/file", POST, function(_, _, args) return redis:get("bill-" .. args.id) and 200 or 400 end)
"#;

const PAYING: &str = r#"bus:actions({ service = "shop",
  { "POST /orders/{order}", makes = "order" },
  { "POST /bills/{bill}/pay", { amount = "${event.data.due}" }, makes = "bill", id = "${event.key#bill-}",
    after_event = { type = "Billed", data = { order = "{order}" } } },
  "POST /bills/{bill}/file",
})
"#;

fn project(name: &str, service: &str, workload: &str) -> Scratch {
    let scratch = Scratch::new(name);
    write(&scratch, "services/shop.lua", service);
    write(&scratch, "workload.lua", workload);
    scratch
}

/// The output with single spaces.
#[track_caller]
fn printed(project: &Scratch, line: &str, exit: i32) -> String {
    let output = run(project, &line.split(' ').collect::<Vec<_>>());
    let text = stderr(&output) + &stdout(&output);
    assert_eq!(code(&output), exit, "{text}");
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[test]
fn a_request_pays_the_bill_of_its_event_and_a_guard_lets_it_do_that_once() {
    let once =
        "bus:invariant('paid_once', { on = { Paid = function(state) assert(not state.paid) state.paid = true end } })";
    let shop = project("reach-event", BILLING, &[PAYING, once].concat());
    let text = printed(&shop, "sim --seeds 10 --operations 40 --stats --verify", 0);
    assert!(text.contains("/pay 200:") && text.contains("/file 200:") && !text.contains(" 400:"), "{text}");
}

#[test]
fn a_guarded_implicit_send_is_not_left_to_a_receipt_listener() {
    let service = "bus:register('shop')
        bus:add_receipt_listener('Paid', function() end)
        bus:add_route('/pay', POST, function() bus:guard('till') bus:send('Paid', 'till', true, nil, {}) return 200 end)";
    let workload = "bus:actions({ service = 'shop', 'POST /pay' })
        bus:at_the_end('none_is_lost', function(events, responses)
          local paid = 0
          for _, event in ipairs(events) do if event.type == 'Paid' then paid = paid + 1 end end
          assert(paid == #responses, paid .. ' of ' .. #responses)
        end)";
    printed(&project("reach-receipts", service, workload), "sim --seeds 2 --lasting 2s --profile calm --no-shrink", 0);
}

#[test]
fn a_route_does_not_fail_on_two_keys_that_it_has_read_around_one_commit() {
    let service = "bus:register('shop')
        bus:add_rebuild_handler('Set', function(_, key) redis:set(key, true) end)
        local function load(key) bus:guard(key) return redis:get(key) end
        bus:add_route('/pairs/{id}', POST, function(_, _, args)
          if load('left-' .. args.id) then return 409 end
          assert(not load('right-' .. args.id), 'half of a commit')
          for _, side in ipairs({ 'left-', 'right-' }) do bus:send('Set', side .. args.id, false, nil, {}) end
          return 201
        end)";
    let workload = "bus:workload(function()
          local all = {}
          for id = 1, 30 do
            for customer = 0, 1 do
              all[#all + 1] = { service = 'shop', path = '/pairs/' .. id, customer = customer, at = id / 4 + customer * id / 1000 }
            end
          end
          return all
        end)";
    printed(&project("reach-torn", service, workload), "sim --seeds 3 --profile calm --no-shrink", 0);
}

#[test]
fn a_listener_with_its_own_key_and_a_refusal_with_a_gathered_value_read_at_one_position() {
    let service = "bus:register('shop')
        bus:add_rebuild_handler('Moved', function(_, key, _, n)
          redis:set(key, (redis:get(key) or 0) + n)
          if key == 'b' then redis:set('copy', redis:get(key)) end
        end)
        local function sum(one, other) return { sum = (redis:get(one) or 0) + (redis:get(other) or 0) } end
        bus:add_event_listener('Moved', function() end)
        bus:add_event_listener('AuditDue', function(_, key) bus:send('Audited', 'audits', true, nil, sum(key, 'b')) end)
        bus:add_route('/moves', POST, function()
          bus:send('AuditDue', 'a', true, nil, {})
          bus:send('Moved', 'a', true, nil, -1)
          bus:send('Moved', 'b', true, nil, 1)
          return 200
        end)
        bus:add_route('/refusals', POST, function() return 409, sum('a', 'copy') end)";
    let workload = "bus:actions({ service = 'shop', 'POST /moves', 'POST /refusals' })
        bus:invariant('sum_is_zero', {
          on = { Audited = function(_, event) assert(event.data.sum == 0, 'a listener has seen half a commit') end },
          rules = { ['POST /refusals'] = function(_, request) assert(request.response.sum == 0, 'a refusal has') end },
        })";
    let line = "sim --seeds 3 --profile calm --lasting 1s --operations 40 --no-shrink";
    printed(&project("reach-position", service, workload), line, 0);
}

#[test]
fn a_decision_reads_at_one_position_when_a_name_gets_its_first_write_from_another_key() {
    let service = "bus:register('shop')
        bus:add_rebuild_handler('Moved', function(_, key, _, data)
          redis:set(key, data.n)
          if data.copy then redis:set(data.copy, data.n) end
        end)
        local function audit(id)
          local sum = (redis:get('a' .. id) or 0) + (redis:get_unguarded('copy' .. id) or 0)
          bus:send('Audited', 'audits', true, nil, { sum = sum })
        end
        bus:add_event_listener('AuditDue', function(_, _, _, data) audit(data.id) end)
        bus:add_route('/audits/{id}', POST, function(_, _, args) audit(args.id) return 200 end)
        bus:add_route('/moves/{id}', POST, function(_, _, args)
          bus:send('AuditDue', 'due' .. args.id, true, nil, { id = args.id })
          bus:send('Moved', 'a' .. args.id, true, nil, { n = -1 })
          bus:send('Moved', 'b' .. args.id, true, nil, { n = 1, copy = 'copy' .. args.id })
          return 200
        end)";
    let workload = "bus:workload(function()
          local all = {}
          for id = 1, 30 do
            all[#all + 1] = { service = 'shop', method = 'POST', path = '/moves/' .. id, customer = 0, at = id / 8 }
            local at = id / 8 + math.random() * 0.02
            all[#all + 1] = { service = 'shop', method = 'POST', path = '/audits/' .. id, customer = 1, at = at }
          end
          return all
        end)
        bus:invariant('sum_is_zero', function(event) return event.type ~= 'Audited' or event.data.sum == 0 end)";
    printed(&project("reach-first-write", service, workload), "sim --seeds 4 --lasting 4s --no-shrink", 0);
}

#[test]
fn a_campaign_that_lacks_a_fault_of_the_bus_makes_up_for_its_light_seeds() {
    let service = "bus:register('shop')
        bus:add_route('/often', POST, function() bus:send('Done', 'all', true, nil, {}) return 200 end)
        bus:add_route('/never', POST, function() return 200 end)";
    let shop = project("reach-making-up", service, "bus:actions({ service = 'shop', 'POST /often' })");
    assert!(printed(&shop, "sim --seeds 3 --operations 8", 0).contains(" in 3 seeds"));
    let text = printed(&shop, "sim --seeds 3 --operations 8 --strict --json", 3);
    let seeds: Vec<&str> =
        text.split(r#""kind":"seed","seed":"#).skip(1).map(|it| it.split(',').next().unwrap()).collect();
    assert_eq!(seeds, ["1", "2", "3", "16", "18", "19", "5", "6", "7", "8"]);
}

#[test]
fn two_of_the_first_four_seeds_disturb_bus_disk_and_network() {
    let scenario = scenario(&long_list("reach-early", ""));
    let disturbs_all = |seed: &u64| {
        let draw = |profile: &Profile| Plan::try_draw(&scenario, *seed, profile);
        let plan = Mix::SizedByActions.draw(&scenario, *seed, &Profile::swarm(), draw).unwrap();
        let has_any = |kinds: &[Family]| plan.faults.iter().any(|fault| kinds.contains(&fault.family));
        plan.settings.store == StoreKind::Disk
            && has_any(&[Family::CrashBus, Family::CrashAtPoint, Family::CommitAnswerLost])
            && has_any(&[Family::PowerCut, Family::FsyncFails, Family::DiskFull])
            && has_any(&[Family::Partition, Family::Reset, Family::Refuse])
    };
    assert_eq!((1..=4).filter(disturbs_all).count(), 2);
}

#[test]
fn a_short_campaign_of_only_light_seeds_warns_of_that() {
    const WARNING: &str = "neither the bus nor its disk failed";
    let shop = project("reach-only-light", BILLING, PAYING);
    assert!(printed(&shop, "sim --seed 5 --seeds 4 --operations 20", 0).contains(WARNING));
    assert!(!printed(&shop, "sim --seeds 4 --operations 20", 0).contains(WARNING));
}

#[test]
fn services_in_lua_leave_out_a_kind_of_fault_by_a_flag_or_in_their_workload() {
    let service = "bus:register('shop')
        bus:outside('bank', { key_lifetime = 1e10 })
        bus:add_route('/pay', POST, function() bus:call('bank', 'till', { path = '/pay', answer = 'Paid' }) return 202 end)
        bus:add_event_listener('Paid', function() end)";
    let workload = "bus:actions({ service = 'shop', 'POST /pay' }) bus:outside('bank', function() return 201, {} end)";
    let kinds = |line: &str, flags: &str| {
        let shop = project("reach-without", service, &format!("-- sim: --strict{line}\n{workload}"));
        let text = printed(&shop, &format!("sim --seeds 4 --operations 12 --stats{flags}"), 0);
        // The name of the profile has the kinds that are left out, but without a count behind them.
        ["crash-bus", "outside-breaks-off", "reset"].map(|kind| text.contains(&format!(" {kind} ")))
    };
    assert_eq!(kinds("", ""), [true, true, true]);
    assert_eq!(kinds("", " --without crash-bus,outside-breaks-off"), [false, false, true]);
    assert_eq!(kinds(" --without outside-breaks-off", " --without=reset"), [true, false, false]);
    assert_eq!(kinds(" --without reset", " --faults reset"), [false, false, true]);
    assert_eq!(kinds(" --without reset", " --profile swarm:faults=reset"), [false, false, true]);
    let shop = project("reach-without-name", service, workload);
    assert!(printed(&shop, "sim --faults reset --without reset", 2).contains("reset is in --faults and in --without"));
    assert!(printed(&shop, "sim --without shop:reset", 2).contains("only programs can be named"));
}

#[test]
fn light_seeds_without_a_fault_leave_a_strict_campaign_conclusive() {
    let service = "bus:register('shop') bus:add_route('/do', POST, function() bus:send('Done', 'all', true, nil, {}) return 200 end)";
    let shop = project("reach-quiet", service, "bus:actions({ service = 'shop', 'POST /do' })");
    assert!(printed(&shop, "sim --seed 3 --operations 12 --strict", 0).contains("no fault met a running client"));
}

#[test]
fn a_reference_that_a_function_draws_belongs_to_one_order() {
    let workload = "local reference = function() return math.random(1 << 40) end
        local list = { service = 'shop', ids = { item = 1, order = 3 }, { 'PUT /items/{item}', makes = 'item' },
          { 'POST /orders/{order}', makes = 'order' } }
        for step = 1, 12 do list[#list + 1] = { 'POST /orders/{order}/{item}/' .. step, { reference = reference } } end
        bus:actions(list)";
    let scenario = scenario(&project("reach-unique", BILLING, workload));
    for seed in 1..=10 {
        let mut paths = BTreeMap::new();
        for operation in
            Plan::draw(&scenario, seed, &Profile::calm()).operations.iter().filter(|it| it.body.contains("reference"))
        {
            let path = operation.path.clone();
            assert_eq!(*paths.entry(operation.body.clone()).or_insert_with(|| path.clone()), path);
        }
        assert!(paths.len() > 20);
    }
}

#[test]
fn a_misspelt_field_of_an_event_is_named_and_so_are_the_routes_that_it_starves() {
    let shop = project("reach-misspelt", BILLING, &PAYING.replace("data.due", "data.dew"));
    let text = printed(&shop, "sim --seeds 1", 0);
    for part in ["`${event.data.dew}` was sent as it stands", "% were sent", "seldom ok POST /bills/{id}/file (0 of"] {
        assert!(text.contains(part), "{part}: {text}");
    }
}

#[test]
fn seeds_differ_in_the_random_numbers_of_a_service_and_each_repeats_its_own() {
    let workload = "bus:workload(function() return { { service = 'shop', path = '/orders/1' } } end)
        bus:invariant('tells', function(event) return event.type ~= 'Billed', 'drew ' .. event.key .. ' now' end)";
    let shop = project("reach-salt", BILLING, workload);
    let drawn =
        |line: &str| printed(&shop, line, 1).split("drew ").nth(1).unwrap().split(' ').next().unwrap().to_owned();
    let first = drawn("sim --profile calm --no-shrink --seed 1");
    assert_eq!(first, drawn("replay 1 --profile calm"));
    assert_ne!(first, drawn("replay 2 --profile calm"));
}

#[test]
fn a_drawn_integer_in_lua_repeats_one_of_another_field() {
    let workload = "bus:actions({ service = 'shop', { 'POST /orders/a', { paid = 123456 }, name = 'pay' },
        { 'POST /orders/b', { back = bus:int(1, 999999), small = bus:int(1, 9) }, after = 'pay' } })";
    let shop = project("reach-echo", BILLING, workload);
    let plan = Plan::draw(&scenario(&shop), 1, &Profile::calm());
    let has = |part: &str| plan.operations.iter().any(|it| it.body.contains(part));
    assert!(has(r#""back":123456"#) && !has(r#""small":123456"#));
}

fn scenario(project: &Scratch) -> LuaScenario {
    LuaScenario::read(&project.join("services"), &project.join("workload.lua")).expect("loads")
}

const LETTERS: &str = "abcdefghijklmnopqrst";

/// A service with a route for each letter.
fn long_list(name: &str, flags: &str) -> Scratch {
    let each = format!("for letter in ('{LETTERS}'):gmatch('.') do");
    let service = format!(
        "bus:register('shop') bus:outside('bank', {{ key_lifetime = 1e10 }}) {each} bus:add_route('/do/' .. letter, POST, function() return 200 end) end"
    );
    let workload = format!(
        "-- sim: {flags}\nlocal list = {{ service = 'shop' }} {each} list[#list + 1] = 'POST /do/' .. letter end bus:actions(list)"
    );
    project(name, &service, &workload)
}

#[test]
fn a_longer_list_gets_more_operations_unless_the_user_says_otherwise_and_stats_have_every_route() {
    let shop = long_list("reach-sizes", "");
    let text = printed(&shop, "sim --seeds 1 --stats", 0);
    assert!(text.contains("tested 140 operations"), "{text}");
    assert!(LETTERS.chars().all(|letter| text.contains(&format!("POST /do/{letter} "))), "{text}");
    for flags in ["--operations 80", "--profile swarm", "--faults reset"] {
        assert!(printed(&shop, &format!("sim --seeds 1 {flags}"), 0).contains("tested 80 operations"), "{flags}");
    }
    let shop = long_list("reach-sized", "--operations 30");
    assert!(printed(&shop, "sim --seeds 1", 0).contains("tested 30 operations"));
    assert!(printed(&shop, "sim --seeds 1 --operations 20", 0).contains("tested 20 operations"));
    assert!(printed(&long_list("reach-unsized", "--operations=many"), "sim", 2).contains("has \"many\""));
}

#[test]
fn most_seeds_are_light_and_the_others_are_as_their_profile_says() {
    let scenario = scenario(&long_list("reach-mix", ""));
    let swarm = Profile::swarm();
    let mut light = Vec::new();
    // All seeds may have their jumps moved.
    let without_jumps = |mut plan: Plan| {
        plan.faults.retain(|fault| !fault.family.is_of_deadlines());
        plan
    };
    for seed in 1..=100 {
        let draw = |profile: &Profile| Plan::try_draw(&scenario, seed, profile);
        let plan = Mix::SizedByUser.draw(&scenario, seed, &swarm, draw).unwrap();
        light.extend((without_jumps(plan.clone()) != without_jumps(draw(&swarm).unwrap())).then_some(plan));
    }
    assert_eq!((light.len(), light[6].seed), (83, 9));
    let mut with_early_jumps = BTreeSet::new();
    for plan in &light {
        assert_eq!(plan.settings.store, StoreKind::Memory);
        for fault in &plan.faults {
            assert_ne!(fault.family, Family::CrashBus);
            let Trigger::At { us } = fault.trigger else { continue };
            if fault.family == Family::OutsideErrorStored {
                assert_eq!((us, fault.duration_us), (0, plan.settings.duration_us));
            }
            let later = plan.operations.iter().filter(|it| it.at_us > us).count();
            with_early_jumps.extend((fault.family.is_of_deadlines() && later > 8).then_some(plan.seed));
        }
    }
    assert!((5..light.len() / 2).contains(&with_early_jumps.len()), "{with_early_jumps:?}");
}

/// Makes three calls in a row, and takes an unknown effect of the last for a success.
const CARELESS: &str = r#"bus:register("shop", { START })
bus:outside("bank", { key_lifetime = 1e10 })
local function call(key, step) bus:call("bank", key, { path = "/" .. step, about = step, answer = "Answered" }) end
bus:add_route("/orders/{id}", POST, function(_, _, args) bus:send("Placed", "order-" .. args.id, true, nil, {}) return 202 end)
bus:add_event_listener("Placed", function(_, key) call(key, 1) end)
bus:add_event_listener("Answered", function(_, key, _, outcome)
  if outcome.about == 3 then return bus:send("Done", key, true, nil, { effect = bus:effect(outcome) }) end
  if bus:effect(outcome) ~= "done" then return bus:send("Failed", key, true, nil, {}) end
  call(key, outcome.about + 1)
end)"#;

const ORDERING: &str = r#"bus:actions({ service = "shop", { "POST /orders/{order}", makes = "order" } })
bus:outside("bank", function() return 201, {} end)
"#;

#[test]
fn a_short_campaign_leaves_the_effect_of_the_last_call_of_a_workflow_unknown() {
    let known =
        "bus:invariant('known', function(event) return event.type ~= 'Done' or event.data.effect ~= 'unknown' end)";
    let shop = project("reach-unknown", &CARELESS.replace("START", ""), &[ORDERING, known].concat());
    let text = printed(&shop, "sim --strict --seeds 20 --operations 10 --no-shrink --keep-going --json", 1);
    assert!(text.matches(r#""property":"known""#).count() >= 3, "{text}");
}

#[test]
fn a_service_that_first_registers_after_an_event_is_named_with_its_line() {
    let workload = r#"bus:outside("bank", function() return 201, {} end)
        bus:publisher("web")
        bus:workload(function() return { { at = 0.5, service = "web", path = "/events", body = { type = "Placed", key = "order-1" } } } end)
        bus:faults({ { at = 0, lasting = 2, pause = "shop-0" }, { at = 0, lasting = 2, pause = "shop-1" } })
        bus:workflow("order", { begins = "Placed", ends = { "Done", "Failed" } })"#;
    let shop = project("reach-now", &CARELESS.replace("START", "start = 'now'"), workload);
    let text = printed(&shop, "sim --profile calm --seeds 1", 1);
    assert!(text.contains("shop first registers for Placed") && !text.contains("No service takes"), "{text}");
    assert!(text.contains("look at services/shop.lua:1, which lets the service start after the event"), "{text}");
}

/// Takes the one seat of a slot, without a guard.
const SEATS: &str = r#"bus:register("shop")
bus:add_rebuild_handler("Taken", function(_, key) redis:set(key, true) end)
bus:add_route("/parcels/{id}", POST, function(_, _, args) bus:send("Made", "parcel-" .. args.id, true, nil, {}) return 201 end)
bus:add_route("/parcels/{id}/book", POST, function(_, _, args, data)
  if redis:get_unguarded("slot-" .. data.slot) then return 409 end
  bus:send("Taken", "slot-" .. data.slot, true, nil, {}) return 200
end)"#;

#[test]
fn a_pass_names_a_route_whose_shared_key_no_two_ids_have_raced_for() {
    let passed = |name: &str, second_at: u32| {
        let workload = format!(
            "local function book(n, at)
               return {{ service = 'shop', path = '/parcels/p' .. n .. '/book', body = {{ slot = 's1' }}, customer = n, at = at }}
             end
             local function make(n) return {{ service = 'shop', path = '/parcels/p' .. n, customer = n, at = 0.5 }} end
             bus:workload(function() return {{ book(0, 1), book(1, {second_at}), make(0), make(1) }} end)"
        );
        printed(&project(name, SEATS, &workload), "sim --seeds 2 --profile calm --strict", 0)
    };
    let apart = passed("reach-apart", 3);
    assert!(apart.contains("not raced POST /parcels/{id}/book for slot-s1"), "{apart}");
    let together = passed("reach-together", 1);
    assert!(!together.contains("not raced"), "{together}");
}

#[test]
fn a_story_in_lua_brings_two_parcels_to_one_seat_and_its_mistakes_are_named() {
    let workload = |stories: &str| {
        format!(
            "bus:actions({{ service = 'shop', ids = {{ slot = 1 }}, stories = {stories},
               {{ 'POST /parcels/{{parcel}}', makes = 'parcel' }}, {{ 'POST /parcels/{{parcel}}/book', {{ slot = '{{slot}}' }}, name = 'book' }} }})
             bus:invariant('one_seat', {{ on = {{ Taken = function(slot) assert(not slot.is_taken, 'is overbooked') slot.is_taken = true end }} }})"
        )
    };
    let shop = |stories: &str| project("reach-story", SEATS, &workload(stories));
    let text = printed(&shop("{ { 'POST /parcels/{parcel}', 'book' } }"), "sim --seeds 5 --no-shrink", 1);
    assert!(text.contains("is overbooked"), "{text}");
    for (stories, mistake) in [
        ("{ { 'boook' } }", "story 1 has \"boook\", but no action has that `name`"),
        ("{ 'book' }", "`stories` must be a list of tables"),
        ("{ { 'book', weight = 2 } }", "story 1 must be a list of strings"),
    ] {
        let text = printed(&shop(stories), "sim --seeds 1", 2);
        assert!(text.contains(mistake), "{text}");
    }
}

#[test]
fn a_run_with_many_requests_has_more_customers_unless_their_number_is_given() {
    let scenario = scenario(&long_list("reach-customers", ""));
    let customers = |operations, adds_customers| {
        let profile = Profile { operations, adds_customers, ..Profile::swarm() };
        Plan::try_draw(&scenario, 1, &profile).unwrap().settings.customers
    };
    assert_eq!(
        [customers(80, true), customers(300, true), customers(1_000, true), customers(300, false)],
        [4, 15, 32, 4]
    );
}

#[test]
fn stats_count_by_action_and_give_the_commonest_reason() {
    let workload =
        "bus:actions({ service = 'shop', { 'POST /orders/{order}', makes = 'order' }, 'POST /bills/none/file' })";
    let text = printed(&project("reach-actions", BILLING, workload), "sim --seeds 1 --operations 20 --stats", 0);
    let second = text.split(" 2. POST /bills/none/file 0 of ").nth(1).unwrap_or_else(|| panic!("{text}"));
    assert!(second.contains(" refused with 400"), "{text}");
}

#[test]
fn a_violation_in_a_light_seed_is_judged_and_saved_with_all_promises_of_the_bus() {
    let workload = format!("{PAYING}bus:invariant('never', function(event) return event.type ~= 'Billed' end)");
    let shop = project("reach-trust", BILLING, &workload);
    let scenario = scenario(&shop);
    let draw = |profile: &Profile| Plan::try_draw(&scenario, 5, profile);
    assert!(Mix::SizedByActions.draw(&scenario, 5, &Profile::swarm(), draw).unwrap().details.trusts_bus);
    printed(&shop, "sim --seed 5 --no-shrink", 1);
    let bug = fs::read_dir(shop.join(".dacapo/bugs")).unwrap().next().expect("is saved").unwrap();
    assert!(!fs::read_to_string(bug.path()).unwrap().contains("trusts_bus"));
}

#[test]
fn checks_at_the_end_see_no_change_by_another() {
    let check = "function(events) calls = (calls or 0) + 1
        assert(calls == 1 and events[1].type == 'Placed' and not events[1].data.mark, 'another check has been here')
        events[1].data.mark, events[1].type = true, 'Changed' table.remove(events) end";
    let workload = format!("{PAYING}bus:at_the_end('one', {check}) bus:at_the_end('two', {check})");
    printed(&project("reach-checks", BILLING, &workload), "sim --seeds 2 --operations 10 --profile calm", 0);
}
