//! A Lua step that needs many keys runs a few times, and not once for each.

use dacapo_service::{
    fixture::{Fact, Fixture},
    lua::{LuaService, LuaSettings, Script},
};
use serde_json::{Value, json};

const KEYS: u64 = 300;

pub(crate) fn fixture_of(text: &str) -> Fixture<LuaService> {
    Fixture::of(LuaService::load(&Script::of("shelf.lua", text), &LuaSettings::default()).expect("it loads"))
}

/// The script counts its runs in a variable, which only a simulation would refuse.
fn shelf(step: &str) -> Fixture<LuaService> {
    let text = format!(
        "bus:register('shelf')
        bus:add_rebuild_handler('Added', function(_, key, _, data) redis:set(key, data.count + 0) end)
        local runs = 0
        local function route()
          runs = runs + 1
          local sum = 0
          for n = 1, {KEYS} do
            local key = 'book-' .. n
            {step}
          end
          return HTTP_OK, {{ sum = sum, runs = runs }}
        end
        bus:add_route('/books', GET, route)
        bus:add_route('/books', POST, route)"
    );
    let mut fixture = fixture_of(&text);
    fixture.given((1..=KEYS).map(|n| Fact::new("Added", &format!("book-{n}"), &json!({ "count": 1 }))));
    fixture
}

#[test]
fn reads_guards_and_sends_of_keys_that_are_not_in_memory_cost_a_few_runs() {
    for (method, step, sum) in [
        ("GET", "sum = sum + redis:get(key)", KEYS),
        ("GET", "if n == 1 then for _, it in ipairs(redis:keys('book-*')) do sum = sum + redis:get(it) end end", KEYS),
        ("POST", "sum = sum + redis:get(key)", KEYS),
        ("POST", "sum = sum + redis:get_unguarded(key)", KEYS),
        ("POST", "bus:guard(key) if n == 1 then bus:send('Counted', 'all', true, nil, {}) end", 0),
        ("POST", "bus:send('Added', 'new-' .. key, false, nil, { count = 1 })", 0),
    ] {
        let mut fixture = shelf(step);
        let response = fixture.when_request(method, "/books", &()).response().clone();
        let body: Value = serde_json::from_str(&response.body).expect("is JSON");
        assert_eq!((response.status, &body["sum"]), (200, &json!(sum)), "{step}: {body}");
        assert!(body["runs"].as_u64() <= Some(3), "{step}: {body}");
    }
}

#[test]
fn a_total_fails_if_a_rebuild_handler_has_failed_on_one_of_its_keys() {
    let mut fixture = shelf("sum = sum + redis:get(key)");
    fixture.given([Fact::new("Added", "book-7", &json!({}))]);
    let response = fixture.when_request("GET", "/books", &()).response();
    assert!(response.status == 500 && response.body.contains("the state of book-7 cannot be used"), "{response:?}");
}

#[test]
fn several_keys_show_their_own_states_although_only_the_view_shows_other_keys_to_a_rebuild_handler() {
    let mut fixture = fixture_of(
        "bus:register('shelf')
        bus:add_rebuild_handler('Added', function(_, key, _, n) redis:set(key, n * (redis:get('rate') or 1)) end)
        bus:add_route('/books', GET, function() return HTTP_OK, { redis:get('rate'), redis:get('book') } end)",
    );
    fixture.given([Fact::new("Added", "rate", &3), Fact::new("Added", "book", &10)]);
    fixture.when_request("GET", "/books", &()).then_body(&[3, 10]);
}
