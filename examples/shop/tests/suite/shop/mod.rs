//! The shop and its payment provider as their customers see them: two programs that answer HTTP.

mod programs;
mod provider;

use programs::Program;
use reqwest::Client;
use serde_json::{Value, json};
use tempfile::TempDir;

#[tokio::test]
async fn an_order_is_taken_charged_and_confirmed_once() {
    let (folder, client) = (folder(), client());
    let payments = Program::payments(folder.path()).await;
    let shop = Program::shop(folder.path(), &payments.url, &[]).await;
    let confirmed = json!({"id": "ann-1", "item": 2, "quantity": 3, "state": "confirmed"});
    for _ in 0..2 {
        assert_eq!(order(&client, &shop, "ann-1", 2, 3).await, (201, confirmed.clone()));
    }
    assert_eq!(get(&client, &shop, "orders/ann-1").await, (200, confirmed));
    assert_eq!(get(&client, &shop, "stock/2").await, (200, json!({"item": 2, "pieces": 7})));
    let charges = json!([{"id": 1, "order": "ann-1", "amount": 1500}]);
    assert_eq!(get(&client, &payments, "charges/ann-1").await, (200, charges));
    assert_eq!(shop.terminate().await, Some(0));
    assert_eq!(payments.terminate().await, Some(0));
}

#[tokio::test]
async fn what_cannot_be_ordered_is_refused_and_not_charged() {
    let (folder, client) = (folder(), client());
    let payments = Program::payments(folder.path()).await;
    let shop = Program::shop(folder.path(), &payments.url, &[("SHOP_PIECES", "2")]).await;
    for _ in 0..2 {
        assert_eq!(order(&client, &shop, "ann-1", 1, 3).await.0, 409, "there are two");
    }
    assert_eq!(order(&client, &shop, "ann-1", 1, 2).await.0, 422, "the id is in use");
    assert_eq!(order(&client, &shop, "ann-2", 9, 1).await.0, 404, "there is no such item");
    assert_eq!(order(&client, &shop, "ann-2", 1, 0).await.0, 422, "that is no order");
    assert_eq!(order(&client, &shop, "ann%0A2", 1, 1).await.0, 422, "that is no id");
    assert_eq!(get(&client, &shop, "orders/ann-2").await.0, 404);
    assert_eq!(get(&client, &shop, "stock/1").await, (200, json!({"item": 1, "pieces": 2})));
    assert_eq!(get(&client, &payments, "charges/ann-1").await, (200, json!([])));
}

#[tokio::test]
async fn an_order_whose_charge_had_no_answer_is_charged_once_if_charges_have_keys() {
    for (keys, charges) in [("on", 1), ("off", 2)] {
        let (folder, client) = (folder(), client());
        let payments = Program::payments(folder.path()).await;
        let (provider, come_back) = provider::losing_the_first_answer(client.clone(), &payments.url).await;
        let mut shop = Program::shop(folder.path(), &provider, &[("SHOP_CHARGE_KEYS", keys)]).await;
        assert_eq!(order(&client, &shop, "ann-1", 1, 1).await.0, 202);
        come_back();
        shop.logged("ann-1 is confirmed").await;
        assert_eq!(order(&client, &shop, "ann-1", 1, 1).await.0, 201);
        assert_eq!(count(&get(&client, &payments, "charges/ann-1").await.1), charges, "keys are {keys}");
    }
}

#[tokio::test]
async fn what_a_killed_instance_has_left_is_finished_by_another() {
    let (folder, client) = (folder(), client());
    let payments = Program::payments(folder.path()).await;
    let (provider, come_back) = provider::losing_the_first_answer(client.clone(), &payments.url).await;
    let shop = Program::shop(folder.path(), &provider, &[("SHOP_RETRY_MS", "1000000")]).await;
    assert_eq!(order(&client, &shop, "ann-1", 1, 1).await.0, 202);
    shop.kill().await;
    come_back();
    let mut shop = Program::shop(folder.path(), &provider, &[]).await;
    shop.logged("ann-1 is confirmed").await;
    assert_eq!(get(&client, &shop, "stock/1").await, (200, json!({"item": 1, "pieces": 9})));
    assert_eq!(count(&get(&client, &payments, "charges/ann-1").await.1), 1);
}

#[tokio::test]
async fn two_instances_sell_each_piece_once() {
    let (folder, client) = (folder(), client());
    let payments = Program::payments(folder.path()).await;
    let start = || Program::shop(folder.path(), &payments.url, &[]);
    let (one, other) = tokio::join!(start(), start());
    let mut orders = tokio::task::JoinSet::new();
    for number in 0..30 {
        let url = if number % 2 == 0 { &one.url } else { &other.url };
        let request = client.put(format!("{url}/orders/ann-{number}")).json(&json!({"item": 1, "quantity": 1}));
        orders.spawn(async move { request.send().await.expect("answers").status().as_u16() });
    }
    let answers = orders.join_all().await;
    let with = |status| answers.iter().filter(|answer| **answer == status).count();
    assert_eq!((with(201), with(409)), (10, 20), "{answers:?}");
    assert_eq!(get(&client, &other, "stock/1").await, (200, json!({"item": 1, "pieces": 0})));
}

#[tokio::test]
async fn a_wrong_setting_is_named() {
    let folder = folder();
    let ended = programs::shop(folder.path()).env("SHOP_STOCK", "none").output().await.expect("starts");
    assert_eq!(ended.status.code(), Some(1));
    let log = String::from_utf8_lossy(&ended.stderr);
    assert!(log.contains(r#"SHOP_STOCK cannot be "none"; use "in-transaction" or "read-then-write""#), "{log}");
}

#[test]
fn the_readme_has_every_setting() {
    let readme = include_str!("../../../README.md");
    let sources = [include_str!("../../../src/lib.rs"), include_str!("../../../src/payments.rs")];
    let rows = sources.into_iter().flat_map(str::lines).filter_map(|line| line.strip_prefix("//! "));
    let missing: Vec<_> = rows.filter(|row| row.starts_with("| `") && !readme.contains(row)).collect();
    assert!(missing.is_empty(), "{missing:#?}");
}

fn folder() -> TempDir {
    tempfile::tempdir().expect("can be made")
}

fn client() -> Client {
    Client::builder().no_proxy().build().expect("is a client")
}

async fn order(client: &Client, shop: &Program, id: &str, item: u32, quantity: u32) -> (u16, Value) {
    let wish = json!({"item": item, "quantity": quantity});
    answer(client.put(format!("{}/orders/{id}", shop.url)).json(&wish)).await
}

async fn get(client: &Client, program: &Program, path: &str) -> (u16, Value) {
    answer(client.get(format!("{}/{path}", program.url))).await
}

async fn answer(request: reqwest::RequestBuilder) -> (u16, Value) {
    let answer = request.send().await.expect("answers");
    (answer.status().as_u16(), answer.json().await.expect("is JSON"))
}

fn count(list: &Value) -> usize {
    list.as_array().expect("is a list").len()
}
