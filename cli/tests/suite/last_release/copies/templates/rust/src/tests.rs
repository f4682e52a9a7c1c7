//! A unit test of one order, and a simulation of many.

use dacapo_sim::typed::prelude::*;

use super::{
    events::{Items, OrderEvent, OrderEvent::*, ShelfEvent, ShelfEvent::*},
    shop::{COLLECT_WITHIN, shop},
};

#[test]
fn an_order_that_nobody_collects_releases_its_items() {
    Fixture::of(shop())
        .given([fact("tea", Added(3))])
        .when_request("POST", "/orders/1", &Items { shelf: Id::of("tea"), count: 2 })
        .then_status(202)
        .when_settled()
        .then([fact("tea", Reserved { order: Id::of("1"), count: 2 }), fact("1", Accepted)])
        .when_time_passes(COLLECT_WITHIN)
        .then([fact("1", Expired), fact("tea", Released { order: Id::of("1"), count: 2 })]);
}

#[test]
fn the_invariants_hold_under_faults() {
    Simulation::of([service(shop(), 2)])
        .actions(what_customers_do())
        .operations(30)
        .declare(Workflow::new("order", types![Placed], types![Rejected, Collected, Expired]))
        .declare(no_shelf_is_below_zero())
        .declare(only_collected_orders_keep_items())
        .declare(what_requests_get())
        .strict()
        .parallel()
        .check(seeds(25));
}

fn what_customers_do() -> Actions {
    let items = |draw: &mut dyn Draw| Items { shelf: Id::of("{shelf}"), count: *draw.pick(&[1, 2, 3]) };
    let actions = [
        Action::post("/shelves/{shelf}/add").body(&3).makes("shelf"),
        Action::post("/orders/{order}").body_with(items).makes("order"),
        Action::post("/orders/{order}/collect").after_event(variant!(Accepted).of("{order}")),
        Action::get("/orders/{order}"),
    ];
    Actions::of("shop", actions).ids("shelf", 2)
}

/// It counts by itself, so that it shares no mistake with the service.
fn no_shelf_is_below_zero() -> Invariant<i64> {
    Invariant::new("no_shelf_is_below_zero", 0).on_events(|free, event| {
        match event {
            Added(count) | Released { count, .. } => *free += i64::from(count),
            Reserved { count, .. } => *free -= i64::from(count),
        }
        ensure(*free >= 0, format!("it holds {free}"))
    })
}

#[derive(Default, Serialize, Deserialize)]
struct Kept {
    items: i64,
    is_collected: bool,
}

/// It has a state for each order, which the events of shelves reach too.
fn only_collected_orders_keep_items() -> Invariant<Kept> {
    Invariant::new("only_collected_orders_keep_items", Kept::default())
        .by_id::<OrderEvent>()
        .by_event(|event| match event {
            Reserved { order, .. } | Released { order, .. } => Some(order),
            Added(_) => None,
        })
        .on_events(|kept, event| {
            kept.is_collected |= matches!(event, Collected);
            Ok(())
        })
        .on_events(|kept, event| {
            match event {
                Reserved { count, .. } => kept.items += i64::from(count),
                Released { count, .. } => kept.items -= i64::from(count),
                Added(_) => {}
            }
            Ok(())
        })
        .except(types![Added])
        .at_rest(|kept, _| ensure(kept.is_collected || kept.items == 0, format!("it keeps {} items", kept.items)))
}

#[derive(Default, Serialize, Deserialize)]
struct KnownOrder {
    items: Option<Items>,
    is_ready: bool,
}

/// Each rule says what a request needs, and what it must emit or show if it has that.
fn what_requests_get() -> Invariant<KnownOrder> {
    let is_count = |count| (1..=1_000_000).contains(&count);
    Invariant::new("api", KnownOrder::default())
        .on_events(|order, event| {
            match event {
                Placed(items) => order.items = Some(items),
                Accepted => order.is_ready = true,
                Collected | Expired => order.is_ready = false,
                Rejected | PickupDue => {}
            }
            Ok(())
        })
        .route("POST /shelves/{id}/add", move |_, request, (id, Json(count)): (Id<ShelfEvent>, Json<u32>)| {
            request.needs_or(400, is_count(count), "the count is wrong")?;
            request.emits(&id, Added(count))
        })
        .route("POST /orders/{id}", move |orders, request, (id, Json(items)): (Id<OrderEvent>, Json<Items>)| {
            request.needs_or(400, is_count(items.count), "the count is wrong")?;
            request.needs_or(409, orders.get(&id).is_err(), "the order exists")?;
            request.emits(&id, Placed(items))
        })
        .route("POST /orders/{id}/collect", |orders, request, id: Id<OrderEvent>| {
            request.needs_or(409, orders.get(&id).is_ok_and(|order| order.is_ready), "nothing is ready")?;
            request.emits(&id, Collected)
        })
        .route("GET /orders/{id}", |orders, request, id: Id<OrderEvent>| {
            let order = request.needs_or(404, orders.get(&id), "there is no such order")?;
            request.shows(json!({ "items": order.items, "is_ready": order.is_ready }))
        })
}
