//! Work for several buses, by our own clients: a bank with its customers, and a stream of payments that is audited.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use dacapo_core::{EventId, NewEvent, Source, Version};
use dacapo_service::{Client, ServiceClient, ServiceRunner, client::Call, prelude::*};
use serde_json::{Value, json};
use tokio::{
    sync::watch,
    time::{Instant, sleep},
};

use crate::support::{Running, Scratch, dacapo, traffic::Receipts};

const KEYS: u64 = 8;

/// Between two payments: how exactly an outage is measured.
const PACE: Duration = Duration::from_millis(10);

/// The moments at which something went on.
#[derive(Clone, Default)]
pub(crate) struct Pulse(Arc<Mutex<Vec<Instant>>>);

impl Pulse {
    pub(crate) fn beat(&self) {
        self.0.lock().expect("is whole").push(Instant::now());
    }

    pub(crate) fn count(&self) -> usize {
        self.0.lock().expect("is whole").len()
    }

    /// The longest silence since there were so many beats.
    pub(crate) fn silence_since(&self, count: usize) -> Duration {
        let beats = self.0.lock().expect("is whole");
        beats[count - 1..].windows(2).map(|pair| pair[1] - pair[0]).max().expect("it has gone on")
    }
}

/// Publishes payments that demand their versions, until it is told to stop.
pub(crate) async fn pay(buses: String, pulse: Pulse, stop: watch::Receiver<bool>) -> Receipts {
    let client = Client::connect(&buses).await.expect("a bus is there");
    let mut accepted = Receipts::new();
    while !*stop.borrow() {
        let number = accepted.len() as u64;
        let (id, key) = (EventId::of(format!("payment-{number}")), Key::of(format!("till-{}", number % KEYS)));
        let payment = NewEvent::new(id.clone(), EventType::of("Paid"), key, &number);
        let payment = payment.expecting(Version(number / KEYS)).with_source(Source::of("till"));
        let published = client.publish(payment).await.expect("nobody else writes its key, and nothing is lost");
        accepted.insert(id, (published.position, published.version));
        pulse.beat();
        sleep(PACE).await;
    }
    accepted
}

/// Completes each payment with an event that names its version.
pub(crate) async fn audit(buses: String, pulse: Pulse) {
    ServiceRunner::new(Auditor(pulse), &buses).shutdown(std::future::pending()).run().await.expect("is not refused");
}

#[derive(Clone)]
struct Auditor(Pulse);

impl Service for Auditor {
    type State = ();

    fn name(&self) -> ServiceName {
        ServiceName::of("auditor")
    }

    fn types(&self) -> Vec<EventType> {
        vec![EventType::of("Paid")]
    }

    fn apply(&self, _: &Key, (): &mut (), _: &Event) {}

    fn handle(&self, event: &Event, context: &mut Context<'_, ()>) -> Result<(), Interrupt> {
        context.emit(EventType::of("Audited"), Key::of(format!("audit-{}", event.key)), &event.version);
        self.0.beat();
        Ok(())
    }
}

/// The bank's three services, each a process.
pub(crate) struct Bank {
    services: [(Running, ServiceClient); 3],
    _directory: Scratch,
}

impl Bank {
    pub(crate) fn start(buses: &str) -> Self {
        let directory = Scratch::new("bank-at-work");
        let services = ["bank:users", "bank:accounts", "bank:transactions"].map(|service| {
            let arguments = ["service", service, "--bus", buses, "--listen", "127.0.0.1:0"];
            let mut process = Running::of(dacapo(directory.path()).args(arguments).env("RUST_LOG", "error"));
            let client =
                ServiceClient::new(process.line()["http"].as_str().expect("says where")).expect("is an address");
            (process, client)
        });
        Self { services, _directory: directory }
    }

    /// Deposits and transfers until it is told to stop, and checks both balances to the penny. Returns how often.
    pub(crate) async fn serve_a_customer(self, stop: watch::Receiver<bool>) -> u64 {
        let [(_, users), (_, accounts), (_, transactions)] = &self.services;
        let post = async |service, path: &str, key: &str, body: Value| {
            let answer = ask(service, Call::post(path, &body).idempotency_key(key)).await;
            assert!(answer.status < 300, "{path}: {answer:?}");
        };
        let holds = async |account: &str, pence: u64| loop {
            let answer = ask(accounts, Call::get(format!("/accounts/{account}"))).await;
            let balance = serde_json::from_str::<Value>(&answer.body).expect("is JSON")["balance"].as_u64();
            if balance >= Some(pence) {
                return assert_eq!(balance, Some(pence), "of {account}");
            }
            sleep(PACE * 5).await;
        };
        post(users, "/users", "ada", json!({ "id": "ada", "name": "Ada" })).await;
        for account in ["ada-1", "ada-2"] {
            post(users, "/users/ada/accounts", account, json!({ "account": account, "name": "everyday" })).await;
            holds(account, 0).await;
        }
        let mut count = 0;
        while !*stop.borrow() {
            count += 1;
            let id = format!("t{count}");
            post(accounts, "/accounts/ada-1/deposit", &id, json!({ "pence": 100 })).await;
            let order = json!({ "id": id, "from": "ada-1", "to": "ada-2", "pence": 70, "reference": "savings" });
            post(transactions, "/transactions", &id, order).await;
            sleep(PACE * 10).await;
        }
        holds("ada-2", count * 70).await;
        holds("ada-1", count * 30).await;
        count
    }
}

/// Repeats a request until its outcome is known.
async fn ask(service: &ServiceClient, call: Call) -> Response {
    let call = call.caller("ada");
    loop {
        match service.send(&call).await {
            Ok(answer) if answer.status < 500 => return answer,
            _ => sleep(PACE).await,
        }
    }
}
