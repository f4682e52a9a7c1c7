//! What a Lua step may read before it sends, and the numbers that its state keeps.

use dacapo_core::Data;
use dacapo_service::{
    Response,
    fixture::{Fact, Fixture},
    lua::LuaService,
};
use serde_json::json;

use crate::wide_scripts::fixture_of;

/// Each user's event writes the name that `place` gives. The route reads the name `read`, and signs a user up.
fn users(place: &str, read: &str) -> Fixture<LuaService> {
    fixture_of(&format!(
        "bus:register('users')
        bus:add_rebuild_handler('SignedUp', function(_, key, _, data) redis:set({place}, true) end)
        bus:add_route('/users/{{id}}', POST, function(_, _, args, data)
          local key = args.id
          local was_there = {read}
          if was_there and data.refuses then return HTTP_CONFLICT end
          bus:send(data.type or 'SignedUp', key, true, nil, {{ email = data.email }})
          return HTTP_CREATED
        end)"
    ))
}

fn sign_up(fixture: &mut Fixture<LuaService>, user: &str, body: &serde_json::Value) -> Response {
    fixture.when_request("POST", &format!("/users/{user}"), body).response().clone()
}

#[track_caller]
fn assert_cannot_be_guarded(response: &Response, name: &str) {
    let words = [&format!("redis:get of {name}"), "redis:get_unguarded", "shelf.lua:7"];
    assert!(response.status == 500 && words.iter().all(|it| response.body.contains(it)), "{response:?}");
}

const EMAIL: &str = "'email:' .. data.email";

#[test]
fn a_gathered_name_fails_the_first_step_whose_event_would_write_it() {
    let mut fixture = users(EMAIL, &format!("redis:get({EMAIL})"));
    assert_cannot_be_guarded(&sign_up(&mut fixture, "ann", &json!({"email": "ann@b"})), "email:ann@b");
    assert_eq!(fixture.emitted(), []);
}

#[test]
fn a_gathered_name_fails_a_step_that_sends_and_no_other() {
    let mut fixture = users(EMAIL, &format!("redis:get({EMAIL})"));
    fixture.given([Fact::new("SignedUp", "ann", &json!({"email": "a@b"}))]);
    assert_cannot_be_guarded(&sign_up(&mut fixture, "bob", &json!({"email": "a@b", "type": "Asked"})), "email:a@b");
    assert_eq!(sign_up(&mut fixture, "bob", &json!({"email": "a@b", "refuses": true})).status, 409);
}

#[test]
fn a_key_s_state_fails_the_first_step_whose_event_would_write_it_from_another_key() {
    let mut fixture = users("data.email or key", "redis:get(data.email or key)");
    assert_eq!(sign_up(&mut fixture, "ann", &json!({})).status, 201);
    assert_cannot_be_guarded(&sign_up(&mut fixture, "bob", &json!({"email": "ann"})), "ann");
}

#[test]
fn any_name_can_be_read_without_a_guard() {
    let mut fixture = users(EMAIL, &format!("redis:get_unguarded({EMAIL})"));
    for user in ["ann", "bob"] {
        assert_eq!(sign_up(&mut fixture, user, &json!({"email": "a@b"})).status, 201);
    }
}

#[test]
fn a_name_that_one_key_writes_is_guarded_until_another_key_writes_it() {
    let mut fixture = users("'known:' .. (data.email or key)", "redis:get('known:' .. key)");
    for _ in 0..2 {
        assert_eq!(sign_up(&mut fixture, "ann", &json!({})).status, 201);
    }
    fixture.given([Fact::new("SignedUp", "bob", &json!({"email": "ann"}))]);
    assert_cannot_be_guarded(&sign_up(&mut fixture, "ann", &json!({})), "known:ann");
}

#[test]
fn a_state_gives_an_amount_back_with_all_its_digits() {
    const AMOUNT: &str = "1.234567890123456789";
    let mut fixture = fixture_of(
        "bus:register('escrow')
        bus:add_rebuild_handler('Deposited', function(_, key, _, amount)
          local deal = redis:get(key) or { amounts = {} }
          table.insert(deal.amounts, amount)
          redis:set(key, deal)
        end)
        bus:add_route('/deal', GET, function() return HTTP_OK, redis:get('deal').amounts end)",
    );
    fixture.given([AMOUNT, "0.5"].map(|it| Fact::new("Deposited", "deal", &Data::from_text(it).expect("is JSON"))));
    assert_eq!(fixture.when_request("GET", "/deal", &()).response().body, format!("[{AMOUNT},0.5]"));
}
