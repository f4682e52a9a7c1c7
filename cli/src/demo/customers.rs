//! Simulated customers: each opens two accounts, deposits money, and then makes payments until the demo ends.
//!
//! A request whose outcome is unknown is repeated with the same idempotency key, so that it takes effect once.

use std::{sync::Arc, time::Duration};

use dacapo_bank::{accounts, transactions, users};
use dacapo_core::hooks::World;
use dacapo_service::{ServiceClient, client::Call};
use serde_json::json;
use tokio::time::sleep;

use super::instances::Instances;
use crate::production;

/// The mean time between two requests of a customer: enough to watch, and little load for a laptop.
const PAUSE_MS: u64 = 600;
/// The pause after a request of unknown outcome.
const RETRY: Duration = Duration::from_millis(500);
const FIRST_DEPOSIT_PENCE: u64 = 50_000;
const TRANSFER_PENCE_MAX: u64 = 12_000;
/// Some payments are so large that the balance decides, and two of them at once would overdraw it.
const LARGE_PENCE_MAX: u64 = 2 * FIRST_DEPOSIT_PENCE;

/// The clients of the services.
#[derive(Debug, Clone)]
pub(super) struct ServiceClients {
    users: ServiceClient,
    accounts: ServiceClient,
    transactions: ServiceClient,
}

impl ServiceClients {
    /// Those of the demo's processes.
    pub(super) fn of(instances: &Instances) -> anyhow::Result<Arc<Self>> {
        let client = |service| anyhow::Ok(ServiceClient::new(&instances.address(service)?)?);
        Ok(Arc::new(Self {
            users: client(users::NAME)?,
            accounts: client(accounts::NAME)?,
            transactions: client(transactions::NAME)?,
        }))
    }
}

struct Customer {
    name: String,
    services: Arc<ServiceClients>,
    world: World,
    asked: u64,
}

/// Sends requests until it is dropped.
pub(super) async fn work(number: u32, services: Arc<ServiceClients>) {
    let world = production::world("customer");
    // Unlike those of any other demo on the same file.
    let run = world.entropy.next_u64() & 0xffff;
    let mut customer = Customer { name: format!("customer-{number}-{run:04x}"), services, world, asked: 0 };
    customer.open().await;
    loop {
        let pause = customer.below(2 * PAUSE_MS);
        sleep(Duration::from_millis(pause)).await;
        customer.act().await;
    }
}

impl Customer {
    fn below(&self, n: u64) -> u64 {
        self.world.entropy.next_u64() % n.max(1)
    }

    fn account(&self, number: u64) -> String {
        format!("{}-{number}", self.name)
    }

    async fn open(&mut self) {
        let (users, accounts) = (self.services.users.clone(), self.services.accounts.clone());
        let name = self.name.clone();
        self.ask(&users, Call::post("/users", &json!({ "id": name, "name": name }))).await;
        for number in 1..=2 {
            let account = self.account(number);
            let opening = json!({ "account": account, "name": "everyday" });
            self.ask(&users, Call::post(format!("/users/{name}/accounts"), &opening)).await;
            // The account opens when its request has gone through the log; until then a deposit is refused.
            while self.ask(&accounts, Call::get(format!("/accounts/{account}"))).await == 404 {
                sleep(RETRY).await;
            }
            let deposit = json!({ "pence": FIRST_DEPOSIT_PENCE });
            self.ask(&accounts, Call::post(format!("/accounts/{account}/deposit"), &deposit)).await;
        }
    }

    async fn act(&mut self) {
        let (accounts, transactions) = (self.services.accounts.clone(), self.services.transactions.clone());
        let from = 1 + self.below(2);
        let pence = 1 + self.below(TRANSFER_PENCE_MAX);
        match self.below(5) {
            0 => {
                self.ask(&accounts, Call::get(format!("/accounts/{}", self.account(from)))).await;
            }
            1 => {
                let path = format!("/accounts/{}/deposit", self.account(from));
                self.ask(&accounts, Call::post(path, &json!({ "pence": pence }))).await;
            }
            _ => {
                let pence = if self.below(3) == 0 { 1 + self.below(LARGE_PENCE_MAX) } else { pence };
                let id = format!("{}-t{}", self.name, self.asked);
                let order = json!({
                    "id": id, "from": self.account(from), "to": self.account(3 - from), "pence": pence,
                    "reference": "back and forth",
                });
                self.ask(&transactions, Call::post("/transactions", &order)).await;
            }
        }
    }

    /// Repeats a request with the same idempotency key until it is answered; returns the status.
    async fn ask(&mut self, service: &ServiceClient, call: Call) -> u16 {
        self.asked += 1;
        let call = call.idempotency_key(format!("ask-{}", self.asked)).caller(&self.name);
        loop {
            match service.send(&call).await {
                Ok(reply) if reply.status < 500 => return reply.status,
                Ok(reply) => tracing::debug!(status = reply.status, ?service, "repeating a request"),
                Err(error) => tracing::debug!(%error, "repeating a request"),
            }
            sleep(RETRY).await;
        }
    }
}
