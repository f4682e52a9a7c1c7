//! Simulated customers: each opens two accounts, deposits money, and then makes payments until the demo ends.
//!
//! A request whose outcome is unknown is repeated with the same idempotency key, so that it takes effect once.

use std::{
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use dacapo_bank::{accounts, transactions, users};
use dacapo_service::{Response, ServiceClient, client::Call};
use serde_json::{Value, json};
use tokio::time::sleep;

use super::instances::Instances;
use crate::production;

/// The mean time between two requests of a customer: enough to watch, and little load for a laptop.
const PAUSE_MS: u64 = 600;
/// The pause after a request of unknown outcome.
const RETRY_PAUSE: Duration = Duration::from_millis(500);
/// The pause while a customer waits for the bank.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
const FIRST_DEPOSIT_PENCE: u64 = 50_000;
const TRANSFER_PENCE_MAX: u64 = 12_000;
/// Some payments are so large that the balance decides, and two of them at once would overdraw it.
const LARGE_PENCE_MAX: u64 = 2 * FIRST_DEPOSIT_PENCE;

/// Ids and names. An id becomes part of keys, which cannot be forgotten, so it says nothing of the name.
const PEOPLE: [(&str, &str); 12] = [
    ("heron", "Ada Okafor"),
    ("otter", "Ben Lindqvist"),
    ("lynx", "Carmen Ruiz"),
    ("badger", "Dev Malhotra"),
    ("finch", "Eleni Pappas"),
    ("ibex", "Farid Haddad"),
    ("crane", "Grace Whitlock"),
    ("seal", "Hiro Tanabe"),
    ("dove", "Inès Moreau"),
    ("newt", "Jonas Keller"),
    ("tern", "Kasia Nowak"),
    ("yak", "Liam Byrne"),
];
const ACCOUNTS: [&str; 2] = ["everyday", "savings"];
const REFERENCES: [&str; 8] = ["rent", "dinner", "tickets", "groceries", "bicycle", "holiday", "lessons", "repairs"];

/// The bank as customers see it.
#[derive(Debug)]
pub(super) struct Bank {
    users: ServiceClient,
    accounts: ServiceClient,
    transactions: ServiceClient,
    /// The accounts that can be paid.
    payees: Mutex<Vec<String>>,
}

impl Bank {
    /// Creates clients for the demo's service processes.
    pub(super) fn new(instances: &Instances) -> anyhow::Result<Arc<Self>> {
        let client = |service| anyhow::Ok(ServiceClient::new(&instances.address(service)?)?);
        Ok(Arc::new(Self {
            users: client(users::NAME)?,
            accounts: client(accounts::NAME)?,
            transactions: client(transactions::NAME)?,
            payees: Mutex::default(),
        }))
    }

    fn payees(&self) -> MutexGuard<'_, Vec<String>> {
        self.payees.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Acts as one customer until the future is dropped. The next demo on the same log has the same customers.
pub(super) async fn run(number: u32, bank: Arc<Bank>) {
    let world = production::world("customer");
    let below = |n: u64| world.entropy.next_u64() % n;
    // With more customers than people, the ids get a number from the second round on.
    let (round, (id, name)) = (number as usize / PEOPLE.len(), PEOPLE[number as usize % PEOPLE.len()]);
    let id = if round == 0 { id.to_owned() } else { format!("{id}{}", round + 1) };
    let customer = Customer::sign_up(&bank, &id, name).await;
    let own =
        [customer.open(ACCOUNTS[0], FIRST_DEPOSIT_PENCE).await, customer.open(ACCOUNTS[1], FIRST_DEPOSIT_PENCE).await];
    bank.payees().extend(own.clone());
    loop {
        sleep(Duration::from_millis(below(2 * PAUSE_MS))).await;
        let (from, pence) = (&own[below(2) as usize], 1 + below(TRANSFER_PENCE_MAX));
        let key = format!("{:010x}", below(1 << 40));
        // Of five requests, one reads an account, one deposits, and three pay. A third of the payments may be large.
        match below(5) {
            0 => drop(customer.send(&bank.accounts, Call::get(format!("/accounts/{from}"))).await),
            1 => customer.book(&key, from, "deposit", pence).await,
            _ => {
                let pence = if below(3) == 0 { 1 + below(LARGE_PENCE_MAX) } else { pence };
                let first = below(bank.payees().len() as u64) as usize;
                // The payee that was drawn, or the next one if that is the paying account.
                let to = bank
                    .payees()
                    .iter()
                    .cycle()
                    .skip(first)
                    .take(2)
                    .find(|to| *to != from)
                    .cloned()
                    .expect("it has two accounts");
                let reference =
                    if own.contains(&to) { "" } else { REFERENCES[below(REFERENCES.len() as u64) as usize] };
                customer.pay(&key, from, &to, pence, reference).await;
            }
        }
    }
}

/// A customer who has signed up.
pub(super) struct Customer<'a> {
    bank: &'a Bank,
    id: &'a str,
}

impl<'a> Customer<'a> {
    /// The name is sent only once, so that it does not come back into a log that has forgotten it.
    pub(super) async fn sign_up(bank: &'a Bank, id: &'a str, name: &str) -> Self {
        let customer = Self { bank, id };
        if customer.send(&bank.users, Call::get(format!("/users/{id}"))).await.status == 404 {
            let call = Call::post("/users", &json!({ "id": id, "name": name }));
            customer.send(&bank.users, call.idempotency_key("sign-up")).await;
        }
        customer
    }

    /// Opens an account with a first deposit, and returns its id.
    pub(super) async fn open(&self, name: &str, pence: u64) -> String {
        let account = format!("{}-{name}", self.id);
        let call = Call::post(format!("/users/{}/accounts", self.id), &json!({ "account": account, "name": name }));
        self.send(&self.bank.users, call.idempotency_key(format!("open-{name}"))).await;
        // The account opens when its request has gone through the log; until then a deposit is refused.
        while self.send(&self.bank.accounts, Call::get(format!("/accounts/{account}"))).await.status == 404 {
            sleep(POLL_INTERVAL).await;
        }
        self.book(&format!("first-{name}"), &account, "deposit", pence).await;
        account
    }

    /// Does a `deposit` or a `withdraw`.
    pub(super) async fn book(&self, key: &str, account: &str, verb: &str, pence: u64) {
        let call = Call::post(format!("/accounts/{account}/{verb}"), &json!({ "pence": pence }));
        self.send(&self.bank.accounts, call.idempotency_key(key)).await;
    }

    /// Orders a transfer.
    pub(super) async fn pay(&self, id: &str, from: &str, to: &str, pence: u64, reference: &str) {
        let order = json!({ "id": id, "from": from, "to": to, "pence": pence, "reference": reference });
        self.send(&self.bank.transactions, Call::post("/transactions", &order).idempotency_key(id)).await;
    }

    /// Waits until a transfer is accepted or rejected.
    pub(super) async fn await_decision(&self, id: &str) {
        loop {
            let response = self.send(&self.bank.transactions, Call::get(format!("/transactions/{id}"))).await;
            let transfer: Value = serde_json::from_str(&response.body).unwrap_or_default();
            if response.status == 200 && transfer["status"] != "pending" {
                return;
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Repeats a request until it gets a response that is not a server error.
    async fn send(&self, service: &ServiceClient, call: Call) -> Response {
        let call = call.caller(self.id);
        loop {
            match service.send(&call).await {
                Ok(reply) if reply.status < 500 => return reply,
                Ok(reply) => tracing::debug!(status = reply.status, ?service, "repeating a request"),
                Err(error) => tracing::debug!(%error, "repeating a request"),
            }
            sleep(RETRY_PAUSE).await;
        }
    }
}
