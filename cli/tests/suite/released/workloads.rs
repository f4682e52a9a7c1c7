//! The workloads that the examples in Rust had in 0.6.0, on today's services. [`super::declared`] has those in Lua.

#[path = "../../../../examples/orders/src/lib.rs"]
#[allow(warnings, reason = "it is linted as the library that it is")]
mod orders;
#[path = "../../../../examples/seats/src/lib.rs"]
#[allow(warnings, reason = "it is linted as the library that it is")]
mod seats;

use dacapo_sim::prelude::*;
use serde_json::json;

fn fight(draw: &mut dyn Draw, shape: Shape) -> Vec<Operation> {
    const STORIES: &[&[&str]] =
        &[&["book"], &["hold", "book"], &["book", "cancel"], &["hold", "release"], &["hold"], &["expire"]];
    shape.stories(draw, |draw, customer| {
        let (seat, name) = (draw.below(3), ["ann", "bob", "cleo", "dan"][customer as usize]);
        let ask = |what| Operation::post("seats", format!("/seats/{seat}/{what}")).body(&json!({"by": name}));
        draw.pick(STORIES).iter().map(ask).collect()
    })
}

fn order(draw: &mut dyn Draw, shape: Shape) -> Vec<Operation> {
    shape.stories(draw, |draw, _| {
        let order = format!("/orders/{}", draw.below(100));
        let place = Operation::put("orders", &order).body(&(1 + draw.below(6_000)));
        let address = Operation::patch("orders", &order).body(&json!({"address": "Mill Lane"}));
        vec![place, if draw.chance(70) { Operation::post("orders", order + "/pay") } else { address }]
    })
}

#[test]
fn each_sale_of_a_seat_is_settled() {
    let hall = Simulation::of([service(seats::seats(), 3), service(seats::payments(), 2)]).workload(fight);
    let settled = followed_by("settled", "SeatSold", &["PaymentTaken", "PaymentWaived"]);
    assert!(hall.operations(30).eventually(settled).check(seeds(3)).checks["settled"] > 0);
}

#[test]
fn an_order_has_at_most_one_ending() {
    let shop = Simulation::of([service(orders::orders(orders::Settings::default()), 2)]).workload(order);
    let shop = shop.outside(outside("payments", (), |(), _| Response::json(201, "charged"))).operations(30);
    let one_ending = at_most_one("one_ending", &["OrderPaid", "OrderCancelled"]);
    assert!(shop.always(one_ending).check(seeds(3)).checks["one_ending"] > 0);
}
