//! What a script's routes make of odd requests.

use std::fs;

use crate::support::{
    Scratch,
    process::{bus, service},
};

const CART: &str = r#"
bus:register("cart")
bus:add_route("/carts/{id}", GET, function() return HTTP_OK, {} end)
bus:add_route("/carts/{id}", POST, function(_, _, args, data)
  redis:get(args.id)
  bus:send("Added", data and data.cart or args.id, false, nil, {})
  return HTTP_OK
end)
bus:add_route("/broken/{id}", POST, function() bus:send("Added", "$counter-1", true, nil, {}) end)
bus:add_route("/long/{id}", POST, function(_, _, args) bus:send("Added", ("x"):rep(300) .. args.id, true, nil, {}) end)
bus:add_route("/tab/{id}", POST, function(_, _, args) bus:send("Added", "x\t" .. args.id, true, nil, {}) end)"#;

#[test]
fn a_route_serves_head_and_refuses_what_it_cannot_take_whole() {
    let scratch = Scratch::new("lua-routes");
    let bus = bus(scratch.path());
    fs::write(scratch.join("cart.lua"), CART).expect("can be written");
    let cart = service(scratch.path(), &bus, "cart.lua", &[]);
    let too_long = format!("/carts/{}", "7".repeat(300));
    for (method, path, body, status) in [
        ("POST", "/carts/7", "", 200),
        ("HEAD", "/carts/7", "", 200),
        ("POST", "/carts/7?item=a&item=b", "", 400),
        ("POST", &too_long, "", 400),
        ("POST", "/carts/a%0Ab", "", 400),
        ("POST", "/carts/$7", "", 400),
        ("POST", "/carts/7", r#"{"cart":""}"#, 400),
        ("POST", "/broken/7?page=1", "", 500),
        ("POST", "/long/7", "", 500),
        ("POST", "/tab/7", "", 500),
        ("GET", "/carts/7?id=8", "", 200),
    ] {
        let answer = cart.ask(method, path, body);
        assert_eq!(answer.0, status, "{method} {path} {body}: {answer:?}");
    }
    assert_eq!(bus.events("7").len(), 1);
}
