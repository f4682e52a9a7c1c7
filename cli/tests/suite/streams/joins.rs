//! `dacapo join`.

use serde_json::json;

use super::{
    forks::{holds, log},
    site::{NEW, OLD, Site, V1, V2},
};

fn ids(site: &Site, store: &str) -> String {
    let log = log(site, store);
    log.iter().filter(|it| !it.key.is_reserved()).map(|it| it.id.as_str()).collect::<Vec<_>>().join(" ")
}

#[test]
fn events_come_by_time_the_longer_past_counts_and_conflicts_write_nothing() {
    let site = Site::new("join");
    let a = site.bus("a.db");
    a.publish("common", "Noted", "k", &json!(0));
    site.says("fork a.db b.db", 0, "");
    let b = site.bus("b.db");
    for (bus, id, key) in
        [(&a, "a1", "a"), (&b, "b1", "k"), (&b, "both", "s"), (&a, "a2", "a"), (&a, "both", "s"), (&b, "b2", "b")]
    {
        bus.publish(id, "Noted", key, &json!(0));
    }
    a.says("token new ops --read", 0, "");
    b.says("token new ops --read", 0, "");
    site.says("join a.db b.db -o c.db", 0, "void tokens: ops");
    site.says("join b.db a.db -o d.db", 0, "");
    site.says("join c.db b.db -o e.db", 0, "");
    for store in ["c.db", "d.db", "e.db"] {
        assert_eq!(ids(&site, store), "common a1 b1 both a2 b2");
        site.says(&format!("verify --db {store}"), 0, "");
    }

    a.publish("a3", "Noted", "k", &json!(0));
    a.publish("b2", "Noted", "other", &json!(1));
    let said = site.says("join a.db b.db -o none.db", 5, "key k: both have changed it; they differ at version 2");
    assert!(said.contains("id b2: different contents") && said.contains("1 key and 1 id"), "{said}");
    assert!(!holds(&site, "none.db", ""));
}

#[test]
fn completions_and_moves_come_along_so_that_nothing_is_done_twice() {
    let site = Site::new("join-work");
    for (store, shop) in [("a.db", 1), ("b.db", 2)] {
        let bus = site.bus(store);
        let (_v1, mut mailer) = (bus.service("v1", V1, ""), bus.service("old", OLD, ""));
        bus.check_out(shop, &[10 * shop]);
        bus.has_mailed(&[10 * shop]);
        mailer.kill();
        bus.check_out(shop, &[10 * shop + 1]);
        bus.has(2, "orders.v1.Placed");
        // It begins after one event of each store.
        bus.publish(&format!("before-{shop}"), "Noted", store, &json!(0));
        bus.says("types orders-v1 --add Noted", 0, "");
        bus.publish(&format!("after-{shop}"), "Noted", store, &json!(0));
        if shop == 1 {
            let _new = bus.service("new", NEW, "");
            bus.has(1, "$Moved");
        }
    }
    site.says("join a.db b.db -o c.db", 0, "2 deliveries are open");
    // What a fork has passed over is still to be done.
    site.says("fork c.db quiet.db", 0, "2 open deliveries");
    site.says("join quiet.db c.db -o d.db", 0, "2 deliveries are open");
    let bus = site.bus("d.db");
    let _running = [bus.service("v2", V2, ""), bus.service("new", NEW, "")];
    bus.has(4, "orders.v2.Placed");
    bus.has_mailed(&[10, 11, 20, 21]);
    assert!(site.viewed("d.db", "/overview").contains("Joined"));
}
