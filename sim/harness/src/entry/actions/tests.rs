//! The requests that seeds draw from actions.

use std::{collections::BTreeSet, time::Duration};

use serde_json::json;

use super::*;
use crate::basics::draw::Stream;

const SHAPE: Shape = Shape { customers: 3, operations: 60, lasting: Duration::from_secs(9) };

fn runs(actions: &Actions) -> Vec<Vec<Operation>> {
    (1..=20).map(|seed| actions.draw(&mut Stream::new(seed, "test"), SHAPE)).collect()
}

fn shop() -> Actions {
    let approved = AwaitedEvent::of("Approved").key("order-{order}");
    let list = [
        Action::post("/{user}/{order}").makes("order"),
        Action::post("/{user}/{order}/pay").name("pay").after_event(approved),
        Action::post("/{user}/{order}/refund").after("pay").same_customer(),
    ];
    Actions::of("shop", list).ids("user", 2)
}

fn latest_before<'a>(run: &'a [Operation], operation: &Operation) -> &'a Operation {
    &run[*operation.after.last().expect("it needs another") as usize - 1]
}

#[test]
fn a_request_comes_after_what_it_needs_and_has_its_ids() {
    let mut refunds = 0;
    for run in runs(&shop()) {
        assert!((60..=62).contains(&run.len()), "{}", run.len());
        for operation in &run {
            assert!(operation.at_us <= 9_000_000 && operation.customer < 3);
            if let Some(order) = operation.path.strip_suffix("/pay") {
                assert_eq!(latest_before(&run, operation).path, order);
                let key = format!("order-{}", order.rsplit('/').next().unwrap());
                assert_eq!(operation.details.after_event.clone().unwrap().key, Some(key));
            }
            if let Some(order) = operation.path.strip_suffix("/refund") {
                let payment = latest_before(&run, operation);
                assert_eq!((payment.path.as_str(), payment.customer), (&*format!("{order}/pay"), operation.customer));
                refunds += 1;
            }
        }
    }
    assert!(refunds > 100, "{refunds}");
}

#[test]
fn seeds_draw_races_repeats_and_requests_after_timers() {
    let all = runs(&shop()).concat();
    assert_eq!(all, runs(&shop()).concat());
    let repeats: Vec<_> = all.windows(2).filter(|pair| pair[0].path == pair[1].path).collect();
    let races = repeats.iter().filter(|pair| pair[0].at_us == pair[1].at_us && pair[0].customer != pair[1].customer);
    let late = all.iter().filter(|operation| operation.details.after_timers.is_some()).count();
    assert!(races.count() >= 10);
    assert!((all.len() / 20..all.len() / 3).contains(&late), "{late} of {}", all.len());
}

#[test]
fn a_second_id_of_a_pool_is_another_one() {
    let moves = Action::post("/{wallet}").body("{wallet2}");
    for list in [vec![moves.clone()], vec![Action::put("/{wallet}").makes("wallet"), moves]] {
        let mut all = runs(&Actions::of("bank", list).ids("wallet", 2)).concat();
        all.retain(|operation| !operation.body.is_empty());
        assert!(all.len() > 100);
        assert!(all.iter().all(|operation| operation.path[1..] != *operation.body.trim_matches('"')));
    }
}

#[test]
fn an_id_that_the_service_chooses_is_taken_from_its_response() {
    let list = [Action::post("/orders").makes("order").id("order.id"), Action::delete("/orders/{order}")];
    let mut all = runs(&Actions::of("shop", list)).concat();
    all.retain(|operation| operation.path != "/orders");
    assert!(all.len() > 100);
    for operation in all {
        assert_eq!(operation.path, format!("/orders/${{{}.order.id}}", operation.after[0]));
    }
}

#[test]
fn ids_keep_their_kind_and_other_braces_stay() {
    let body = json!({ "seat": "{seat}", "{row}": "{{seat}} ${seat} { {seat}}", "n": "{n}" });
    let actions = Actions::of("hall", [Action::post("/{row}").body(&body)]);
    let first = &runs(&actions.ids_among("seat", [7]).ids_among("row", ["a b"]))[0][0];
    assert_eq!(&first.path, "/a%20b");
    assert_eq!(first.body, json!({ "seat": 7, "a b": "{seat} ${seat} { 7}", "n": 1 }).to_string());

    let drawn = runs(&Actions::of("hall", [Action::post("/").body_with(|_| "{any}")])).concat();
    assert_eq!(drawn.iter().map(|it| it.body.as_str()).collect::<BTreeSet<_>>(), ["\"{any}\""].into());
}

/// Orders of one item, in a list with twenty further steps.
fn long_shop(orders: usize) -> Actions {
    let mut list = vec![
        Action::put("/items/{item}").makes("item"),
        Action::post("/{user}/{order}").makes("order"),
        Action::post("/{user}/{order}/buy").body("{item}").name("buy").same_customer(),
    ];
    list.extend((1..=20).map(|step| Action::post(&format!("/{{user}}/{{order}}/{step}")).after("buy")));
    Actions::of("shop", list).ids("item", 1).ids("user", 2).ids("order", orders)
}

fn has_race_for_an_item(run: &[Operation]) -> bool {
    let buys: Vec<&Operation> = run.iter().filter(|it| it.path.ends_with("/buy")).collect();
    let are_rivals = |one: &Operation, other: &Operation| one.body == other.body && one.path != other.path;
    buys.iter().any(|one| buys.iter().any(|other| are_rivals(one, other) && one.at_us.abs_diff(other.at_us) <= 30_000))
}

#[test]
fn two_orders_race_for_one_item_if_their_pool_has_room() {
    let races = |orders| runs(&long_shop(orders)).iter().filter(|run| has_race_for_an_item(run)).count();
    assert!(races(3) >= 5, "{}", races(3));
    assert_eq!(races(1), 0);
}

#[test]
fn a_rival_keeps_its_owner_its_customer_and_what_it_comes_after() {
    let order_of = |it: &Operation| it.path.split('/').take(3).collect::<Vec<_>>().join("/");
    for run in runs(&long_shop(3)) {
        for operation in run.iter().filter(|it| it.path.matches('/').count() == 3) {
            let needed: Vec<&Operation> = operation.after.iter().map(|id| &run[*id as usize - 1]).collect();
            assert!(needed.iter().any(|it| it.path == order_of(operation)), "{operation:?}");
            if operation.path.ends_with("/buy") {
                assert_eq!(operation.customer, latest_before(&run, operation).customer);
            } else {
                assert!(needed.iter().any(|it| it.path == order_of(operation) + "/buy"), "{operation:?}");
            }
        }
    }
}

#[test]
fn most_runs_take_one_id_through_half_of_a_long_list() {
    let is_deep = |run: &&Vec<Operation>| {
        let paths: BTreeSet<&str> = run.iter().map(|it| it.path.as_str()).collect();
        paths.iter().any(|order| paths.iter().filter(|it| it.starts_with(&format!("{order}/"))).count() > 10)
    };
    assert!(runs(&long_shop(3)).iter().filter(is_deep).count() > 10);
}

/// A parcel uses up a quote, and takes ten steps. Its second one asks for a slot.
fn post() -> Actions {
    let mut list = vec![
        Action::post("/slots/{slot}").makes("slot"),
        Action::post("/quotes/{quote}").makes("quote"),
        Action::post("/parcels/{parcel}").body("{quote}").makes("parcel").name("0"),
    ];
    for step in 1..=10 {
        let action = Action::post(&format!("/parcels/{{parcel}}/{step}")).name(&step.to_string());
        let action = action.after(&(step - 1).to_string());
        list.push(if step == 2 { action.body("{slot}") } else { action });
    }
    list.extend((1..=25).map(|note| Action::post(&format!("/parcels/{{parcel}}/note{note}"))));
    Actions::of("post", list).ids("slot", 2)
}

fn long_runs(actions: &Actions) -> Vec<Vec<Operation>> {
    let shape = Shape { customers: 12, operations: 250, ..SHAPE };
    (1..=20).map(|seed| actions.draw(&mut Stream::new(seed, "test"), shape)).collect()
}

#[test]
fn most_parcels_get_a_quote_of_their_own_and_most_runs_take_one_to_its_last_step() {
    let (mut parcels, mut quotes, mut deep_runs) = (0, 0, 0);
    for run in long_runs(&post()) {
        let makings: Vec<_> = run.iter().filter(|it| it.body.contains("quote")).collect();
        parcels += makings.iter().map(|it| &it.path).collect::<BTreeSet<_>>().len();
        quotes += makings.iter().map(|it| &it.body).collect::<BTreeSet<_>>().len();
        deep_runs += usize::from(run.iter().any(|it| it.path.ends_with("/10")));
    }
    assert!(quotes * 4 > parcels * 3 && quotes < parcels, "{quotes} quotes for {parcels} parcels");
    assert!(deep_runs >= 18, "{deep_runs}");
}

#[test]
fn two_parcels_ask_for_one_slot_at_the_same_moment_when_both_are_ready() {
    let has_contest = |run: &&Vec<Operation>| {
        let bookings: Vec<_> = run.iter().filter(|it| it.body.contains("slot")).collect();
        let needs = |it: &Operation| it.after.iter().copied().collect::<BTreeSet<_>>();
        let compete = |one: &Operation, other: &Operation| {
            let is_together = one.at_us.abs_diff(other.at_us) <= 30_000 && needs(one) == needs(other);
            is_together && one.body == other.body && one.path != other.path && one.customer != other.customer
        };
        bookings.iter().any(|one| bookings.iter().any(|other| compete(one, other)))
    };
    let contests = long_runs(&post()).iter().filter(has_contest).count();
    assert!(contests >= 12, "{contests}");
}

#[test]
fn most_runs_follow_a_story_without_a_twist_in_order_and_on_one_id() {
    let notes = ["note9", "note3", "note7", "note3"];
    let story = notes.map(|note| format!("POST /parcels/{{parcel}}/{note}"));
    let mut plain_runs = 0;
    for run in long_runs(&post().story(["2".to_owned()].into_iter().chain(story))) {
        let is_story = |requests: &[Operation]| {
            let parcel = requests[0].path.strip_suffix("/2").unwrap_or("none");
            let is_in_order = requests.is_sorted_by_key(|it| it.at_us);
            let is_next = |(it, note): (&Operation, &str)| {
                it.path == format!("{parcel}/{note}") && it.customer == requests[0].customer
            };
            is_in_order && requests[1..].iter().zip(notes).all(is_next)
        };
        plain_runs += usize::from(run.windows(5).any(is_story));
    }
    assert!(plain_runs > 10, "{plain_runs}");
}

#[test]
fn a_story_goes_on_with_the_id_that_it_has_made_last() {
    let list = [
        Action::post("/{order}").makes("order").name("order"),
        Action::post("/{order}/pay").name("pay"),
        Action::post("/{order}/refund").after("pay").name("refund"),
    ];
    let is_story = |requests: &[Operation]| {
        let [first, second] = [&requests[0].path, &requests[2].path];
        let paths = [format!("{first}/pay"), second.clone(), format!("{second}/pay"), format!("{second}/refund")];
        first != second && requests[1..].iter().map(|it| &it.path).eq(&paths)
    };
    let all = runs(&Actions::of("shop", list).story(["order", "pay", "order", "refund"])).concat();
    assert!(all.windows(5).filter(|requests| is_story(requests)).count() >= 20);
}

#[test]
fn the_rest_of_a_story_waits_for_a_request_that_waits_for_an_event() {
    let list = [
        Action::post("/{order}").makes("order"),
        Action::post("/{order}/pay").name("pay").after_event(AwaitedEvent::of("Approved")),
        Action::post("/{order}/ship").body("${before.id}").name("ship"),
    ];
    let mut waiting = 0;
    for run in runs(&Actions::of("shop", list).story(["pay", "ship"])) {
        for ship in run.iter().filter(|it| it.path.ends_with("/ship")) {
            assert_eq!(latest_before(&run, ship).path.matches('/').count(), 1, "`before` stays the making");
            waiting += usize::from(run[ship.after[0] as usize - 1].path.ends_with("/pay"));
        }
    }
    assert!(waiting >= 60, "{waiting}");
}

#[test]
fn no_request_waits_for_itself_or_for_one_that_is_not_planned() {
    let told = post().story(["0", "2", "0", "2", "5"]).story(["POST /slots/{slot}", "2", "2"]);
    for run in [post(), told, long_shop(3).story(["buy", "buy"])].iter().flat_map(long_runs) {
        let mut done = BTreeSet::new();
        while let Some(next) =
            run.iter().find(|it| !done.contains(&it.id) && it.after.iter().all(|id| done.contains(id)))
        {
            done.insert(next.id);
        }
        assert_eq!(done.len(), run.len());
    }
}

#[test]
fn an_amount_often_equals_an_earlier_one_and_stays_in_its_range() {
    let list = [
        Action::post("/pay").body_with(|draw| draw.below(2_000_000)).name("pay"),
        Action::post("/refund").body_with(|draw| draw.below(1_000_000)).after("pay"),
    ];
    let mut equal = 0;
    for run in runs(&Actions::of("shop", list)) {
        for refund in run.iter().filter(|it| it.path == "/refund") {
            assert!(refund.body.parse::<u64>().unwrap() < 1_000_000);
            equal += usize::from(refund.body == latest_before(&run, refund).body);
        }
    }
    assert!(equal >= 10, "{equal}");
}

#[test]
fn a_mistake_in_the_list_is_named() {
    let of = |action: Action| Actions::of("shop", [action]);
    let plain = || Action::post("/");
    for (actions, words) in [
        (Actions::of("shop", []), "has no action"),
        (of(Action::post("/{oder}")), "{oder} is not in `ids`"),
        (of(Action::post("orders")), "slash"),
        (of(plain().after("Paid")), "no action has that `name`"),
        (of(plain().name("a").after("a")), "in a circle"),
        (of(Action::post("/{a}/{a2}").makes("a")), "in a circle"),
        (of(plain().makes("order")), "does not send it"),
        (of(Action::post("/{order}").makes("order").id("id")), "take `id` out"),
        (of(plain().id("id")), "add `makes`"),
        (of(plain().makes("bill").id("${event.key}")), "waits for none"),
        (of(plain().makes("bill").id("${event.key}").after_event(AwaitedEvent::of("A").key("{bill}"))), "another id"),
        (of(plain().weight(0.0)), "weight"),
        (of(plain()).ids("user", 0), "from 1 to 1000"),
        (of(plain()).ids("user", 1_001), "from 1 to 1000"),
        (of(plain()).ids("n", 2), "cannot be the name"),
        (of(Action::post("/{a}/{a2}")).ids("a", 1), "2 different ids of a"),
        (Actions::of("shop", [plain().name("a"), plain().name("a")]), "same name"),
        (of(plain()).story(["pay"]), "story 1 has \"pay\", but no action"),
        (of(plain()).story([""; 0]), "story 1 has no action"),
        (Actions::of("shop", [plain(), plain()]).story(["POST /"]), "fits several actions"),
    ] {
        let mistake = actions.draw_with(&mut Stream::new(1, "test"), SHAPE, 1, &|_, _, _| Ok(Value::Null)).unwrap_err();
        assert!(mistake.contains(words), "{mistake}");
    }
}

#[test]
fn an_echo_changes_no_stated_chance() {
    let small = Action::post("/small").body_with(|draw| draw.below(20));
    let rare = Action::post("/rare").body_with(|draw| draw.below(1_000) < 50);
    let actions = Actions::of("shop", [small, rare]);
    let all: Vec<Operation> = (1..=200).flat_map(|seed| actions.draw(&mut Stream::new(seed, "test"), SHAPE)).collect();
    let bodies: Vec<&str> = all.iter().filter(|it| it.path == "/rare").map(|it| it.body.as_str()).collect();
    let permille = bodies.iter().filter(|body| **body == "true").count() * 1_000 / bodies.len();
    assert!((35..=65).contains(&permille), "{permille} of 1000, in {}", bodies.len());
}

#[test]
fn a_value_that_is_listed_more_often_stays_favoured() {
    let actions = Actions::of("shop", [Action::post("/{card}")]).ids_among("card", ["good", "good", "good", "bad"]);
    let all = runs(&actions).concat();
    let good = all.iter().filter(|operation| operation.path == "/good").count();
    assert!(good * 3 > all.len() * 2, "{good} of {}", all.len());
}

#[test]
fn the_number_of_a_request_rises_for_each_id() {
    let list = [Action::post("/{offer}").makes("offer"), Action::post("/{offer}/revise").body("{n}")];
    for run in runs(&Actions::of("shop", list)) {
        let (mut latest, mut seen) = (BTreeMap::new(), BTreeSet::new());
        for operation in run.iter().filter(|operation| operation.path.ends_with("/revise")) {
            let revision: u64 = operation.body.parse().expect("is a number");
            let is_repeat = !seen.insert(revision);
            assert!(is_repeat || latest.insert(&operation.path, revision) < Some(revision), "{operation:?}");
        }
    }
}
