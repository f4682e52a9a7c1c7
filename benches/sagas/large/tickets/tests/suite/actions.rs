//! What organisers, buyers and staff can do. Each sequence sets up one small show, and several buyers compete for it.
//! Their carts are `{guest}`, `{family}`, `{rival}`, `{idler}` and `{patient}`. An order has the id of its cart.

use std::time::Duration;

use dacapo_sim::typed::prelude::*;
use serde_json::{Value, json};
use tickets::events::{AccountEvent::*, OrderEvent::*, PaymentEvent::*, StockEvent::*, TicketEvent::*};

const TIERS: &[&str] = &["floor", "floor", "balcony"];
const ALL_TIERS: &[&str] = &["floor", "balcony", "box"];
/// Odd prices make every division round.
const PRICES: &[i64] = &[999, 999, 1_015, 1_015, 333, 333, 2_507, 7, 1, 0, 1_000_000];
const PEOPLE: &[&str] = &["ann", "bob", "cy"];
const SEATS: &[&[usize]] = &[&[1], &[1], &[2], &[2], &[2, 1], &[3], &[1, 3], &[3, 1, 2]];

pub fn add(simulation: Simulation) -> Simulation {
    let visits = [
        setting_up(),
        a_guest_buys(),
        a_family_buys(),
        a_rival_hesitates(),
        people_wait(),
        seats_come_free(),
        offers_are_taken(),
        at_the_door(),
        money_goes_out(),
        mistakes(),
        sales_pause(),
        the_show_is_over(),
        reading(),
    ];
    let actions = Actions::of("sales", visits.into_iter().flatten())
        .ids("organiser", 1)
        .ids("show", 1)
        .ids("code", 1)
        .ids_among("tier", ["floor", "balcony", "box"])
        .ids_among("entry", ["first", "second", "third", "fourth"])
        .ids_among("ending", ["end", "cancel"])
        .ids_among("seat", ["1", "2"])
        .ids_among("refund", ["1", "2"]);
    simulation.actions(actions).operations(750)
}

// Bodies

fn organiser(draw: &mut dyn Draw) -> Value {
    json!({ "fee_percent": draw.pick(&[0, 7, 15, 15, 30]), "bank": draw.pick(&["north", "south", "east", "frozen"]) })
}

fn show(draw: &mut dyn Draw) -> Value {
    json!({ "organiser": "{organiser}", "capacity": draw.pick(&[6, 8, 10, 12, 14, 18, 10_000, 10_000]) })
}

fn tier(quotas: &'static [i64]) -> impl Fn(&mut dyn Draw) -> Value {
    move |draw| json!({ "price": draw.pick(PRICES), "quota": draw.pick(quotas) })
}

fn code(draw: &mut dyn Draw) -> Value {
    let percent = json!({ "percent": draw.pick(&[1, 15, 33, 50, 100]) });
    let cents = json!({ "cents": draw.pick(&[1, 250, 500, 1_000, 1_000_000]) });
    json!({
        "show": "{show}",
        "off": draw.pick(&[percent, cents]),
        "max_uses": draw.pick(&[1, 1, 2, 10_000]),
        "tier": draw.pick(&[None, None, Some("floor"), Some("balcony")]),
    })
}

/// A body with one field, which has one of these values.
fn one_of<T: Serialize>(field: &'static str, values: &'static [T]) -> impl Fn(&mut dyn Draw) -> Value {
    move |draw| json!({ field: draw.pick(values) })
}

// Requests that several visits share

fn open_cart(cart: &str, buyers: &'static [&str]) -> Action {
    let body = move |draw: &mut dyn Draw| json!({ "show": "{show}", "buyer": draw.pick(buyers) });
    Action::post(&format!("/carts/{{{cart}}}")).body_with(body).after("open").makes(cart)
}

fn seats(path: &str, tiers: &'static [&str], counts: &'static [i64]) -> Action {
    Action::post(path).body_with(move |draw| json!({ "tier": draw.pick(tiers), "count": draw.pick(counts) }))
}

fn choose_code(path: &str) -> Action {
    Action::put(path).body(&json!({ "code": "{code}" }))
}

fn pay(path: &str, cards: &'static [&str]) -> Action {
    Action::post(path).body_with(one_of("card", cards))
}

fn refund(path: &str) -> Action {
    Action::post(path).body_with(one_of("seats", SEATS))
}

fn join(entry: &str, buyers: &'static [&str], tiers: &'static [&str], counts: &'static [i64]) -> Action {
    let body = move |draw: &mut dyn Draw| json!({ "buyer": draw.pick(buyers), "tier": draw.pick(tiers), "count": draw.pick(counts) });
    Action::post(&format!("/shows/{{show}}/waiting/{entry}")).body_with(body).after("open")
}

fn set_price(tier: &str) -> Action {
    Action::put(&format!("/shows/{{show}}/tiers/{tier}/price")).body_with(one_of("price", PRICES)).service("catalog")
}

fn set_quota(tier: &str, quotas: &'static [i64]) -> Action {
    Action::put(&format!("/shows/{{show}}/tiers/{tier}/quota")).body_with(one_of("quota", quotas)).service("catalog")
}

fn catalog(path: &str) -> Action {
    Action::post(path).service("catalog")
}

fn door(path: &str) -> Action {
    Action::post(path).service("door")
}

fn transfer(people: &'static [&str]) -> Action {
    door("/tickets/{guest}.{seat}/transfer").body_with(one_of("to", people))
}

fn accept(people: &'static [&str]) -> Action {
    door("/tickets/{guest}.{seat}/accept").body_with(one_of("by", people))
}

fn check_in(path: &str, ticket: &'static str, barcodes: &'static [u32]) -> Action {
    door(path).body_with(move |draw| json!({ "ticket": ticket, "barcode": draw.pick(barcodes) }))
}

/// All shows use the same ids for their payouts.
fn payout(id: &str) -> Action {
    Action::post(&format!("/shows/{{show}}/payouts/{id}")).service("payouts")
}

// Visits

fn setting_up() -> Vec<Action> {
    let change_organiser = || Action::put("/organisers/{organiser}").body_with(organiser).service("catalog");
    vec![
        catalog("/organisers/{organiser}").body_with(organiser).makes("organiser").weight(0.1),
        change_organiser().weight(0.2),
        catalog("/shows/{show}").body_with(show).makes("show").weight(0.1),
        catalog("/shows/{show}/tiers/floor").body_with(tier(&[4, 6, 8, 10, 12, 10_000])).name("floor").weight(0.1),
        catalog("/shows/{show}/tiers/balcony")
            .body_with(tier(&[3, 4, 6, 8]))
            .after("floor")
            .name("balcony")
            .weight(0.1),
        catalog("/shows/{show}/tiers/box").body_with(tier(&[0, 0, 1])).after("balcony").name("box").weight(0.1),
        catalog("/shows/{show}/open").after("box").name("open").weight(0.1),
        catalog("/codes/{code}").body_with(code).after("open").makes("code").weight(0.3),
        catalog("/codes/{voucher}").body_with(code).after("open").makes("voucher").weight(0.1),
        // Rules 1 and 38: the show keeps its fee, but not its bank.
        change_organiser().after("open").weight(0.7),
    ]
}

/// Ann buys the tickets that go to the door.
fn a_guest_buys() -> Vec<Action> {
    vec![
        open_cart("guest", &["ann"]).weight(0.1),
        seats("/carts/{guest}/add", TIERS, &[2, 2, 3]).name("guest adds").weight(0.3),
        seats("/carts/{guest}/add", &["balcony"], &[1]).weight(0.4),
        choose_code("/carts/{guest}/code").weight(0.2),
        Action::post("/carts/{guest}/checkout").after("guest adds").name("guest orders").weight(0.3),
        pay("/orders/{guest}/pay", &["good", "flaky"]).after("guest orders").name("guest pays"),
    ]
}

/// Rules 9, 14 and 17: one cart with several tiers and prices, and a card that may be declined.
fn a_family_buys() -> Vec<Action> {
    vec![
        open_cart("family", PEOPLE).weight(0.1),
        seats("/carts/{family}/add", &["floor"], &[1, 2]).name("family adds"),
        set_price("floor").after("family adds").name("price changes"),
        seats("/carts/{family}/add", &["balcony"], &[1, 1, 2]),
        seats("/carts/{family}/add", &["floor"], &[1, 1, 2]).after("price changes").name("family adds more"),
        seats("/carts/{family}/remove", &["floor"], &[1, 1, 2]).after("family adds more"),
        seats("/carts/{family}/remove", TIERS, &[1, 1, 2]).after("family adds").weight(0.3),
        choose_code("/carts/{family}/code").after("family adds").name("family chooses"),
        Action::post("/carts/{family}/checkout").after("family chooses").weight(0.3),
        Action::put("/carts/{family}/code").body(&json!({ "code": "{voucher}" })).after("family chooses").weight(0.2),
        Action::get("/carts/{family}").weight(0.5),
        Action::post("/carts/{family}/checkout").after("family adds").name("family orders"),
        pay("/orders/{family}/pay", &["good", "flaky", "flaky", "declined"]).after("family orders").name("family pays"),
        pay("/orders/{family}/pay", &["good", "flaky", "declined"])
            .after("family pays")
            .after_event(variant!(PaymentDeclined).of("{family}")),
        Action::post("/orders/{family}/cancel").after("family orders").weight(0.2),
    ]
}

/// Rules 13, 15, 20 and 21: a rival wants the same code, and cancels while paying. An idler never checks out.
fn a_rival_hesitates() -> Vec<Action> {
    vec![
        open_cart("rival", PEOPLE).weight(0.1),
        seats("/carts/{rival}/add", TIERS, &[1, 1, 2]).name("rival adds"),
        seats("/carts/{rival}/add", ALL_TIERS, &[1]).weight(0.6),
        choose_code("/carts/{rival}/code").after("rival adds").name("rival chooses"),
        Action::put("/carts/{rival}/code").body(&json!({ "code": null })).after("rival chooses").weight(0.2),
        catalog("/codes/{code}/disable").after("rival chooses").weight(0.3),
        Action::post("/carts/{rival}/checkout").after("rival chooses").weight(0.4),
        Action::post("/carts/{rival}/checkout").after("rival adds").name("rival orders"),
        pay("/orders/{rival}/pay", &["good", "good", "flaky", "declined"])
            .after("rival orders")
            .name("rival pays")
            .weight(0.7),
        Action::post("/orders/{rival}/cancel").after("rival orders").weight(0.4),
        Action::post("/orders/{rival}/cancel").after("rival pays"),
        open_cart("idler", PEOPLE).weight(0.1),
        seats("/carts/{idler}/add", TIERS, &[1, 2, 3, 5, 6]).name("idler adds"),
        seats("/carts/{idler}/add", ALL_TIERS, &[1, 1, 2, 4]).weight(0.7),
        choose_code("/carts/{idler}/code").weight(0.6),
    ]
}

/// Rule 27. The box is nearly always too small. All shows use the same ids for their entries.
fn people_wait() -> Vec<Action> {
    vec![
        join("first", &["cy"], &["box"], &[2, 2, 3]).name("cy waits"),
        join("second", PEOPLE, &["box"], &[1, 1, 2]),
        join("third", PEOPLE, TIERS, &[1, 2, 3, 4, 6]),
        join("fourth", PEOPLE, ALL_TIERS, &[1, 1, 2, 5]),
        Action::get("/shows/{show}/waiting/{entry}").weight(0.5),
    ]
}

/// Rule 28: each of these may lead to an offer.
fn seats_come_free() -> Vec<Action> {
    vec![
        set_quota("box", &[2, 3, 3, 4, 6]).after("cy waits").name("box grows"),
        set_quota("{tier}", &[0, 1, 2, 3, 4, 5, 6, 9, 10_000]).after("open"),
        seats("/carts/{idler}/remove", TIERS, &[1, 1, 2, 6]).after("idler adds").weight(0.5),
        Action::post("/shows/{show}/waiting/{entry}/leave").after("open").weight(0.7),
        set_price("{tier}").after("open").weight(0.7),
    ]
}

/// Rules 29 and 30.
fn offers_are_taken() -> Vec<Action> {
    let offered = |entry| variant!(OfferMade).of("{show}").field("entry", entry);
    let claim = |entry| Action::post("/carts/{patient}/claim").body(&json!({ "entry": entry }));
    vec![
        open_cart("patient", &["cy", "cy", "cy", "bob"]).weight(0.1),
        seats("/carts/{patient}/add", ALL_TIERS, &[1, 1, 4, 5]).weight(0.7),
        join("again", &["cy"], &["box"], &[1, 4, 6]).after_event(offered("first")).weight(0.4),
        claim("first").after("box grows").after_event(offered("first")).name("claims"),
        claim("{entry}").weight(0.6),
        Action::post("/carts/{patient}/checkout").after("claims").weight(0.4),
        Action::post("/shows/{show}/waiting/{entry}/leave").after_event(offered("{entry}")).weight(0.3),
        Action::get("/shows/{show}").service("catalog").weight(0.5),
    ]
}

/// Rules 23 and 33 to 35: tickets change hands, come in and go out, and refunds meet all that.
fn at_the_door() -> Vec<Action> {
    let issued = || variant!(TicketIssued).of("{guest}.{seat}");
    let scan = |barcodes| check_in("/shows/{show}/check-in", "{guest}.{seat}", barcodes);
    let mut actions = vec![
        transfer(&["bob"]).after("guest pays").after_event(issued()).name("offers").weight(1.5),
        transfer(PEOPLE).after("guest pays").after_event(issued()).weight(0.4),
        accept(&["ann", "cy"]).after("offers").weight(0.3),
        door("/tickets/{guest}.{seat}/withdraw").after("offers").weight(0.5),
        scan(&[1]).after("offers").weight(0.3),
        accept(&["bob"]).after("offers").name("accepts").weight(1.5),
        transfer(&["ann", "ann", "ann", "bob"]).after("accepts").name("offers back"),
        accept(&["ann"]).after("offers back").name("takes back"),
        refund("/orders/{guest}/refunds").after("takes back").weight(0.7),
        scan(&[1, 2, 2, 3]).after("accepts").weight(0.5),
        scan(&[1, 1, 1, 1, 2]).after("guest pays").after_event(issued()).name("enters"),
        door("/tickets/{guest}.{seat}/check-out").after("enters").name("leaves").weight(0.7),
        transfer(PEOPLE).after("leaves").weight(0.4),
        scan(&[1]).after("leaves").weight(0.4),
        scan(&[1]).after("enters").weight(0.3),
        refund("/orders/{guest}/refunds").after("guest pays").after_event(issued()).name("guest refunds"),
        refund("/orders/{guest}/refunds").after("leaves").weight(0.4),
        refund("/orders/{guest}/refunds").after("accepts").weight(0.5),
        refund("/orders/{guest}/refunds").after_event(variant!(RefundDenied).of("{guest}")).weight(0.5),
        Action::get("/tickets/{guest}.{seat}").after("offers").service("door").weight(0.3),
    ];
    let voided = || variant!(TicketVoided).of("{guest}.{seat}");
    actions.extend(with_the_ticket().map(|it| it.after_event(voided()).weight(0.3)));
    actions
}

/// All that can be done with a ticket.
fn with_the_ticket() -> [Action; 5] {
    [
        accept(&["bob"]),
        door("/tickets/{guest}.{seat}/withdraw"),
        transfer(&["cy"]),
        check_in("/shows/{show}/check-in", "{guest}.{seat}", &[1, 1, 2]),
        door("/tickets/{guest}.{seat}/check-out"),
    ]
}

/// Rules 22 to 26, 37 and 38.
fn money_goes_out() -> Vec<Action> {
    let paid = || variant!(OrderPaid).of("{family}");
    let retry = |order: &str| {
        let failed = variant!(RefundFailed).of(order);
        let path = format!("/payments/{order}/refunds/${{event.data.refund}}/retry");
        Action::post(&path).after_event(failed).service("payments")
    };
    vec![
        payout("first").after_event(variant!(SaleBooked).of("{show}")),
        refund("/orders/{family}/refunds").after("family pays").after_event(paid()).name("family refunds"),
        refund("/orders/{family}/refunds").after("family refunds").weight(0.7),
        Action::post("/payments/{family}/refunds/{refund}/retry")
            .after("family refunds")
            .service("payments")
            .weight(0.4),
        retry("{family}").after("family refunds"),
        retry("{guest}").after("guest refunds").name("guest retries"),
        retry("{rival}").weight(0.2),
        Action::post("/payments/{guest}/refunds/1/retry").after("guest retries").service("payments").weight(0.5),
        payout("second").after_event(variant!(RefundBooked).of("{show}")).weight(0.5),
        payout("first").after_event(variant!(PayoutFailed).of("{show}")).weight(0.3),
        payout("third").after_event(variant!(PayoutFailed).of("{show}")).weight(0.3),
    ]
}

/// What needs a show on sale, or one that is not over, and what does not.
fn while_nothing_is_sold(step: &str, weight: f64) -> Vec<Action> {
    let actions = [
        open_cart("latecomer", PEOPLE),
        seats("/carts/{idler}/add", TIERS, &[1]),
        seats("/carts/{idler}/remove", TIERS, &[1]),
        choose_code("/carts/{idler}/code"),
        Action::post("/carts/{idler}/checkout"),
        Action::post("/carts/{patient}/claim").body(&json!({ "entry": "first" })),
        pay("/orders/{rival}/pay", &["good"]),
        Action::post("/orders/{rival}/cancel"),
        refund("/orders/{guest}/refunds"),
        join("late", PEOPLE, &["box"], &[6]),
        set_price("{tier}"),
        set_quota("{tier}", &[6, 12]),
        catalog("/shows/{show}/tiers/lawn").body_with(tier(&[1])),
        catalog("/codes/late-{n}").body_with(code),
        catalog("/shows/{show}/pause"),
    ];
    actions.into_iter().chain(with_the_ticket()).map(|it| it.after(step).weight(weight)).collect()
}

/// Rules 2, 7 and 28.
fn sales_pause() -> Vec<Action> {
    let mut actions = vec![catalog("/shows/{show}/pause").after("guest pays").name("pause").weight(0.1)];
    actions.extend(while_nothing_is_sold("pause", 0.07));
    actions.push(set_quota("box", &[6, 12]).after("pause").weight(0.3));
    actions.push(catalog("/shows/{show}/open").after("pause"));
    actions
}

/// Rules 2, 3, 31, 37, 39 and 40.
fn the_show_is_over() -> Vec<Action> {
    // The delay leaves time for the door and for refunds.
    let later = variant!(SaleBooked).of("{show}").delay(Duration::from_secs(4));
    let mut actions = vec![
        catalog("/shows/{show}/cancel").after("rival orders").weight(0.15),
        catalog("/shows/{show}/cancel").after("enters").weight(0.15),
        catalog("/shows/{show}/{ending}").after("guest pays").after_event(later).name("over").weight(0.5),
        payout("last").after("over"),
        catalog("/shows/{show}/open").after("over").weight(0.15),
        catalog("/shows/{show}/end").after("over").weight(0.15),
        catalog("/shows/{show}/cancel").after("over").weight(0.15),
    ];
    actions.extend(while_nothing_is_sold("over", 0.15));
    actions
}

fn reading() -> Vec<Action> {
    vec![
        Action::get("/codes/{code}").service("catalog"),
        Action::get("/carts/{idler}"),
        Action::get("/orders/{family}").after("family refunds").weight(0.3),
        Action::get("/orders/{guest}").after("guest orders"),
        Action::get("/orders/{rival}").after("rival orders"),
        Action::get("/payments/{family}").after("family refunds").service("payments").weight(0.3),
        Action::get("/payments/{guest}").after("guest refunds").service("payments"),
        Action::get("/payments/{rival}").service("payments"),
        Action::get("/shows/{show}/account").service("payouts").weight(0.5),
    ]
}

/// A valid body, with one of these fields in the place of its own.
fn spoilt(action: Action, valid: Value, flaws: Value) -> Action {
    let flaws = flaws.as_array().cloned().unwrap_or_default();
    action.body_with(move |draw| {
        let (mut body, flaw) = (valid.clone(), draw.pick(&flaws));
        body[flaw[0].as_str().unwrap_or_default()] = flaw[1].clone();
        body
    })
}

/// Values just out of bounds, things that do not exist, and things of another show.
fn mistakes() -> Vec<Action> {
    let long = "x".repeat(41);
    let organiser = |action| {
        let flaws = json!([["fee_percent", 31], ["fee_percent", -1], ["bank", ""], ["bank", long]]);
        spoilt(action, json!({ "fee_percent": 5, "bank": "north" }), flaws)
    };
    let seats = |path| {
        let flaws = json!([["count", 0], ["count", 7], ["count", -1], ["tier", "roof"]]);
        spoilt(Action::post(path), json!({ "buyer": "dee", "tier": "floor", "count": 1 }), flaws)
    };
    let actions = [
        organiser(catalog("/organisers/new-{n}")),
        organiser(Action::put("/organisers/{organiser}").service("catalog")),
        spoilt(
            catalog("/shows/new-{n}"),
            json!({ "organiser": "{organiser}", "capacity": 1 }),
            json!([["capacity", 0], ["capacity", 1], ["capacity", 10_001], ["organiser", "nobody"]]),
        ),
        spoilt(
            catalog("/shows/{show}/tiers/roof-{n}"),
            json!({ "price": 1, "quota": 1 }),
            json!([["price", -1], ["price", 1_000_001], ["quota", -1], ["quota", 10_001]]),
        ),
        set_price("floor").body_with(one_of("price", &[-1, 1_000_001])),
        set_price("roof"),
        set_quota("floor", &[-1, 10_001]),
        set_quota("roof", &[1]),
        spoilt(
            catalog("/codes/new-{n}"),
            json!({ "show": "{show}", "off": { "percent": 10 }, "max_uses": 1 }),
            json!([
                ["off", { "percent": 0 }], ["off", { "percent": 101 }], ["off", { "cents": 0 }],
                ["off", { "cents": 1_000_001 }], ["max_uses", 0], ["max_uses", 10_001], ["tier", "roof"],
                ["show", "nothing"],
            ]),
        ),
        spoilt(
            Action::post("/carts/new-{n}"),
            json!({ "show": "{show}", "buyer": "ann" }),
            json!([["show", "nothing"], ["buyer", "a b"], ["buyer", long], ["buyer", "x".repeat(40)]]),
        ),
        Action::post("/carts/no.dots").body(&json!({ "show": "{show}", "buyer": "ann" })),
        seats("/carts/{idler}/add"),
        seats("/carts/{idler}/remove"),
        seats("/shows/{show}/waiting/new-{n}"),
        Action::post("/carts/{patient}/checkout"),
        catalog("/codes/{code}/disable"),
        // The first show that asks gets this code.
        catalog("/codes/promo").body_with(code).after("open"),
        Action::put("/carts/{idler}/code").body_with(one_of("code", &["promo", "promo", "nothing"])),
        Action::put("/carts/{patient}/code").body(&json!({ "code": "promo" })),
        pay("/orders/{rival}/pay", &["", "a b"]),
        refund("/orders/{rival}/refunds").after("rival orders"),
        Action::post("/orders/{guest}/refunds")
            .body_with(one_of::<&[u8]>("seats", &[&[], &[1, 1], &[2, 1, 2], &[0], &[7], &[1, 2, 3, 4, 5, 6, 7]]))
            .after_event(variant!(OrderPaid).of("{guest}")),
        transfer(&["", "a b"]),
        catalog("/shows/{elsewhere}").body_with(show).makes("elsewhere"),
        check_in("/shows/{elsewhere}/check-in", "{guest}.1", &[1]).after_event(variant!(TicketIssued).of("{guest}.1")),
        check_in("/shows/nothing/check-in", "{guest}.1", &[1]),
        payout("no.dots"),
    ];
    actions.map(|it| it.weight(0.08)).into()
}
