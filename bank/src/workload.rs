//! The requests of the bank's customers, generated before the run.
//!
//! First all customers sign up, open accounts and deposit money. Then they transfer it, between a few hot accounts that
//! all of them may use, and many cold ones. Some transfers are sent at the same moment, so that a hot account has
//! enough money for each of them, but not for all. Some savings are spent completely, and some requests are impossible.
//!
//! Names follow from the numbers of customers and operations, so that a plan is readable and can be repeated. The
//! generator does not see the answers of services: its balances are estimates that make the amounts interesting, not
//! expected values.

use dacapo_core::{ServiceName, details::RequestDetails};
use dacapo_properties::{Operation, scenario::Draw};
use dacapo_service::Method;
use serde_json::{Value, json};

use crate::{accounts, transactions, users};

const NAMES: [&str; 8] = ["alice", "bob", "carol", "dave", "erin", "frank", "grace", "heidi"];
/// The first account of each of this many users is hot.
const HOT_ACCOUNTS_MAX: usize = 2;
const ACCOUNTS_PER_USER_MAX: usize = 4;
/// The most transfers in a burst, which are ordered from a hot account at one moment.
const BURST_MAX: u64 = 6;
/// How far apart the transfers of a burst are at most: less than a round trip.
const BURST_SPREAD_US: u64 = 3_000;

/// Draws about `operations` operations over `duration_us` for `customers` customers, in order of their times.
pub(crate) fn draw(draw: &mut dyn Draw, customers: u32, operations: usize, duration_us: u64) -> Vec<Operation> {
    let mut plan = Plan { draw, operations: Vec::new(), accounts: Vec::new(), orders: Vec::new() };
    // Signing up takes at most a third of the operations: one for each user, and two for each account, so at least three
    // per user. A small plan has fewer users, rather than users without money.
    let users = (operations / 9).clamp(1, (customers as usize).max(1));
    let accounts_max = ((operations / 3 / users).saturating_sub(1) / 2).clamp(1, ACCOUNTS_PER_USER_MAX);
    let sign_up_us = duration_us / 6;
    for user in 0..users {
        plan.sign_up(user, accounts_max, sign_up_us);
    }
    // All other operations begin between 20 % and 95 % of the duration.
    let rest = operations.saturating_sub(plan.operations.len());
    let (first_us, last_us) = (duration_us / 5, duration_us / 20 * 19);
    let mut times: Vec<u64> = (0..rest).map(|_| first_us + plan.below(last_us - first_us + 1)).collect();
    times.sort_unstable();
    let mut done = 0;
    while let Some(&at_us) = times.get(done) {
        done += plan.add_action(at_us, rest - done);
    }
    plan.operations.sort_by_key(|operation| (operation.at_us, operation.id));
    plan.operations
}

/// An account of the plan.
struct Account {
    id: String,
    owner: usize,
    hot: bool,
    /// Only its owner moves its money, so that the expected balance is exact.
    savings: bool,
    /// Its balance, if everything so far has succeeded.
    expected: u64,
}

struct Plan<'a> {
    draw: &'a mut dyn Draw,
    operations: Vec<Operation>,
    accounts: Vec<Account>,
    /// The ids of the transactions that were ordered.
    orders: Vec<String>,
}

impl Plan<'_> {
    fn below(&mut self, n: u64) -> u64 {
        self.draw.below(n.max(1))
    }

    fn next_id(&self) -> u64 {
        self.operations.len() as u64 + 1
    }

    fn add(&mut self, customer: usize, at_us: u64, service: &str, request: (Method, String), body: &Value) -> u64 {
        let id = self.next_id();
        self.operations.push(Operation {
            id,
            customer: customer as u32,
            at_us,
            after: Vec::new(),
            service: ServiceName::of(service),
            method: request.0,
            path: request.1,
            body: if body.is_null() { String::new() } else { body.to_string() },
            details: RequestDetails::default(),
        });
        id
    }

    /// Makes the last operation wait for an earlier one.
    fn depend_on(&mut self, operation: u64) {
        if let Some(last) = self.operations.last_mut() {
            last.after.push(operation);
        }
    }

    /// Adds a user with accounts and a deposit in each, all within `within_us`.
    fn sign_up(&mut self, user: usize, accounts_max: usize, within_us: u64) {
        let name = user_name(user);
        // The owner of a hot account gets a second one, for savings, if there is room.
        let count = if user < HOT_ACCOUNTS_MAX && accounts_max > 1 {
            2 + self.below(accounts_max as u64 - 1)
        } else {
            1 + self.below(accounts_max as u64)
        };
        let step_us = within_us / (2 * count + 1);
        let mut at_us = self.below(step_us);
        let body = json!({"id": name, "name": format!("Customer {name}")});
        let created = self.add(user, at_us, users::NAME, (Method::Post, "/users".into()), &body);
        for number in 1..=count {
            let id = format!("{name}-{number}");
            at_us += self.below(step_us);
            let path = format!("/users/{name}/accounts");
            let body = json!({"account": id, "name": account_name(number)});
            let requested = self.add(user, at_us, users::NAME, (Method::Post, path), &body);
            self.depend_on(created);
            at_us += self.below(step_us);
            let pence = 1_000 + self.below(9_000);
            let path = format!("/accounts/{id}/deposit");
            self.add(user, at_us, accounts::NAME, (Method::Post, path), &json!({"pence": pence}));
            self.depend_on(requested);
            let hot = number == 1 && user < HOT_ACCOUNTS_MAX;
            self.accounts.push(Account { id, owner: user, hot, savings: number == 2, expected: pence });
        }
    }

    /// Adds a random action at this time. Returns how many operations it took, which is at most `room`.
    fn add_action(&mut self, at_us: u64, room: usize) -> usize {
        match self.below(100) {
            0..28 => self.transfer_cold(at_us),
            28..36 => return self.burst(at_us, room),
            36..46 => self.deposit(at_us),
            46..56 => self.withdraw(at_us),
            56..64 => self.spend_savings(at_us),
            64..86 => self.add_read(at_us),
            _ => self.add_invalid_request(at_us),
        }
        1
    }

    fn user_count(&self) -> u64 {
        self.accounts.iter().map(|account| account.owner as u64 + 1).max().unwrap_or(1)
    }

    /// Draws the index of an account for which `wanted` holds, or of any account if there is none.
    fn pick_account(&mut self, wanted: impl Fn(&Account) -> bool) -> usize {
        let found: Vec<usize> = (0..self.accounts.len()).filter(|&index| wanted(&self.accounts[index])).collect();
        if found.is_empty() {
            return self.below(self.accounts.len() as u64) as usize;
        }
        found[self.below(found.len() as u64) as usize]
    }

    /// Orders a transfer between accounts of the plan, and expects it to go well if the money is there.
    fn order(&mut self, customer: usize, at_us: u64, from: usize, to: usize, pence: u64) {
        let (sender, recipient) = (self.accounts[from].id.clone(), self.accounts[to].id.clone());
        self.order_between(customer, at_us, &sender, &recipient, &json!(pence));
        if from != to && pence <= self.accounts[from].expected {
            self.accounts[from].expected -= pence;
            self.accounts[to].expected += pence;
        }
    }

    fn order_between(&mut self, customer: usize, at_us: u64, from: &str, to: &str, pence: &Value) {
        let id = format!("t{}", self.next_id());
        let body = json!({"id": id, "from": from, "to": to, "pence": pence, "reference": format!("order {id}")});
        self.add(customer, at_us, transactions::NAME, (Method::Post, "/transactions".into()), &body);
        self.orders.push(id);
    }

    /// Transfers a part of a cold account's balance to another account.
    fn transfer_cold(&mut self, at_us: u64) {
        let from = self.pick_account(|account| !account.hot && !account.savings);
        let to = self.pick_recipient(from);
        let pence = 1 + self.below(self.accounts[from].expected / 2);
        self.order(self.accounts[from].owner, at_us, from, to, pence);
    }

    fn pick_recipient(&mut self, from: usize) -> usize {
        let sender = self.accounts[from].id.clone();
        self.pick_account(|account| account.id != sender && !account.savings)
    }

    /// Several customers draw on a hot account at one moment. It covers each of the transfers, but not all.
    fn burst(&mut self, at_us: u64, room: usize) -> usize {
        let from = self.pick_account(|account| account.hot);
        let count = (2 + self.below(BURST_MAX - 1)).min(room as u64).max(1);
        let balance = self.accounts[from].expected;
        let first = self.below(self.user_count());
        for number in 0..count {
            let customer = (first + number) % self.user_count();
            let to = self.pick_recipient(from);
            // More than half of the balance, so that no two of the transfers fit.
            let pence = (balance / 2 + 1 + self.below(balance / 4)).min(balance.max(1));
            let at_us = at_us + self.below(BURST_SPREAD_US);
            self.order(customer as usize, at_us, from, to, pence);
        }
        count as usize
    }

    fn deposit(&mut self, at_us: u64) {
        let index = self.pick_account(|account| !account.savings);
        let pence = 1 + self.below(5_000);
        let (owner, path) = (self.accounts[index].owner, format!("/accounts/{}/deposit", self.accounts[index].id));
        self.add(owner, at_us, accounts::NAME, (Method::Post, path), &json!({"pence": pence}));
        self.accounts[index].expected += pence;
    }

    fn withdraw(&mut self, at_us: u64) {
        let index = self.pick_account(|account| !account.savings);
        let pence = 1 + self.below(self.accounts[index].expected / 2);
        self.withdraw_from(index, at_us, pence);
    }

    fn withdraw_from(&mut self, index: usize, at_us: u64, pence: u64) {
        let (owner, path) = (self.accounts[index].owner, format!("/accounts/{}/withdraw", self.accounts[index].id));
        self.add(owner, at_us, accounts::NAME, (Method::Post, path), &json!({"pence": pence}));
        self.accounts[index].expected = self.accounts[index].expected.saturating_sub(pence);
    }

    /// Spends a savings account to the last penny, or refills it if it is empty.
    fn spend_savings(&mut self, at_us: u64) {
        let index = self.pick_account(|account| account.savings);
        let Account { owner, expected: balance, .. } = self.accounts[index];
        if balance == 0 {
            let pence = 1 + self.below(5_000);
            let path = format!("/accounts/{}/deposit", self.accounts[index].id);
            self.add(owner, at_us, accounts::NAME, (Method::Post, path), &json!({"pence": pence}));
            self.accounts[index].expected = pence;
        } else if self.below(3) == 0 {
            self.withdraw_from(index, at_us, balance);
        } else {
            let to = self.pick_recipient(index);
            self.order(owner, at_us, index, to, balance);
        }
    }

    fn add_read(&mut self, at_us: u64) {
        let customer = self.below(self.user_count()) as usize;
        let index = self.pick_account(|_| true);
        let account = self.accounts[index].id.clone();
        let orders = self.orders.len() as u64;
        let (service, path) = match self.below(4) {
            0 => (accounts::NAME, format!("/accounts/{account}")),
            1 => (accounts::NAME, format!("/accounts/{account}/statement")),
            2 if orders > 0 => {
                let order = self.below(orders) as usize;
                (transactions::NAME, format!("/transactions/{}", self.orders[order]))
            }
            _ => (users::NAME, format!("/users/{}/accounts", user_name(customer))),
        };
        self.add(customer, at_us, service, (Method::Get, path), &Value::Null);
    }

    /// Adds a request that must be refused or rejected, and must move no money.
    fn add_invalid_request(&mut self, at_us: u64) {
        let customer = self.below(self.user_count()) as usize;
        let (index, other) = (self.pick_account(|_| true), self.pick_account(|account| !account.savings));
        let (from, held) = (self.accounts[index].id.clone(), self.accounts[index].expected);
        let to = self.accounts[other].id.clone();
        let post = |path: &str| (Method::Post, path.to_owned());
        let deposit = post(&format!("/accounts/{from}/deposit"));
        let withdraw = post(&format!("/accounts/{from}/withdraw"));
        match self.below(16) {
            0 => self.order_between(customer, at_us, "nobody-1", &to, &json!(100)),
            1 => self.order_between(customer, at_us, &from, "nobody-1", &json!(1)),
            2 => self.order_between(customer, at_us, &from, &from, &json!(1)),
            3 => self.order_between(customer, at_us, &from, &to, &json!(0)),
            4 => self.order_between(customer, at_us, &from, &to, &json!(-100)),
            5 => self.order_between(customer, at_us, &from, &to, &json!("100")),
            6 => self.order_between(customer, at_us, &from, &to, &json!(u64::MAX)),
            7 => self.order_between(customer, at_us, &from, &to, &json!(1_000_000_000_000_000_u64)),
            8 => self.order_between(customer, at_us, &from, &to, &json!(held * 2 + 100_000)),
            9 => drop(self.add(customer, at_us, accounts::NAME, deposit, &json!({"pence": -5}))),
            10 => drop(self.add(customer, at_us, accounts::NAME, deposit, &json!({"pence": 0}))),
            11 => drop(self.add(customer, at_us, accounts::NAME, withdraw, &json!({"pence": held + 1_000_000}))),
            12 => {
                let nowhere = post("/accounts/nobody-1/deposit");
                self.add(customer, at_us, accounts::NAME, nowhere, &json!({"pence": 5}));
            }
            13 => {
                let body = json!({"id": user_name(customer), "name": "Somebody else"});
                self.add(customer, at_us, users::NAME, post("/users"), &body);
            }
            14 => {
                let path = post(&format!("/users/{}/accounts", user_name(customer)));
                self.add(customer, at_us, users::NAME, path, &json!({"account": from}));
            }
            _ => {
                let path = post("/users/nobody/accounts");
                self.add(customer, at_us, users::NAME, path, &json!({"account": "nobody-1"}));
            }
        }
    }
}

fn user_name(user: usize) -> String {
    match NAMES.get(user) {
        Some(name) => (*name).to_owned(),
        None => format!("{}{}", NAMES[user % NAMES.len()], user / NAMES.len() + 1),
    }
}

fn account_name(number: u64) -> &'static str {
    match number {
        1 => "Current",
        2 => "Savings",
        _ => "Other",
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use dacapo_core::digest::digest_of;

    use super::*;

    /// A deterministic source of random numbers.
    pub(crate) struct Counter {
        seed: u64,
        drawn: u64,
    }

    impl Counter {
        pub(crate) fn new(seed: u64) -> Self {
            Self { seed, drawn: 0 }
        }
    }

    impl Draw for Counter {
        fn below(&mut self, n: u64) -> u64 {
            assert!(n > 0, "there is nothing below 0");
            self.drawn += 1;
            digest_of(self.seed, &self.drawn) % n
        }
    }

    fn plan(seed: u64, customers: u32, operations: usize) -> Vec<Operation> {
        draw(&mut Counter::new(seed), customers, operations, 60_000_000)
    }

    #[test]
    fn the_same_chance_makes_the_same_plan() {
        assert_eq!(plan(7, 5, 200), plan(7, 5, 200));
        assert_ne!(plan(7, 5, 200), plan(8, 5, 200));
    }

    #[test]
    fn a_plan_is_well_formed_whatever_is_asked_for() {
        for (seed, customers, operations, duration_us) in
            [(1, 5, 200, 60_000_000), (2, 1, 1, 1), (3, 0, 0, 0), (4, 12, 40, 1_000), (5, 3, 1_000, 10_000_000)]
        {
            let plan = draw(&mut Counter::new(seed), customers, operations, duration_us);
            assert!(plan.len() >= 3 && plan.len() <= operations.max(3), "{} for {operations}", plan.len());
            let by_id: BTreeMap<u64, &Operation> = plan.iter().map(|operation| (operation.id, operation)).collect();
            assert_eq!(by_id.len(), plan.len(), "ids are unique");
            assert!(plan.is_sorted_by_key(|operation| operation.at_us));
            for operation in &plan {
                assert!(operation.customer < customers.max(1));
                assert!(operation.at_us <= duration_us + BURST_SPREAD_US);
                let body = serde_json::from_str::<Value>(&operation.body);
                assert_eq!(body.is_ok(), operation.method == Method::Post, "{}", operation.body);
                for before in &operation.after {
                    assert!(by_id[before].at_us <= operation.at_us && by_id[before].id < operation.id);
                    assert_eq!(by_id[before].customer, operation.customer);
                }
            }
        }
    }

    #[test]
    fn nothing_depends_on_what_is_expected_to_be_refused() {
        let plan = plan(11, 6, 400);
        let depended: BTreeSet<u64> = plan.iter().flat_map(|operation| operation.after.clone()).collect();
        let opened = plan.iter().filter(|operation| operation.at_us <= 60_000_000 / 6).map(|operation| operation.id);
        assert!(depended.is_subset(&opened.collect()), "only the opening of users and accounts is depended on");
        assert!(!depended.is_empty());
    }

    #[test]
    fn every_kind_of_impossible_thing_is_attempted_within_a_few_plans() {
        let bodies: String = (0..20).flat_map(|seed| plan(seed, 6, 300)).map(|o| o.path + &o.body + "\n").collect();
        for part in [
            "\"pence\":0,",
            "\"pence\":-100",
            "\"pence\":\"100\"",
            "\"pence\":18446744073709551615",
            "\"pence\":1000000000000000,",
            "\"to\":\"nobody-1\"",
            "\"from\":\"nobody-1\"",
            "deposit{\"pence\":-5}",
            "deposit{\"pence\":0}",
            "/accounts/nobody-1/deposit",
            "Somebody else",
            "/users/nobody/accounts",
        ] {
            assert!(bodies.contains(part), "{part}");
        }
    }

    #[test]
    fn hot_accounts_are_drawn_on_by_several_customers_at_once() {
        let orders = |plan: Vec<Operation>| {
            let mut by_sender: BTreeMap<String, Vec<(u64, u32)>> = BTreeMap::new();
            for operation in plan.iter().filter(|operation| operation.path == "/transactions") {
                let body: Value = serde_json::from_str(&operation.body).unwrap();
                let sender = body["from"].as_str().unwrap_or_default().to_owned();
                by_sender.entry(sender).or_default().push((operation.at_us, operation.customer));
            }
            by_sender
        };
        let by_sender = orders(plan(2, 6, 400));
        let hot = &by_sender["alice-1"];
        let meet = hot.windows(2).filter(|pair| pair[1].0 - pair[0].0 <= BURST_SPREAD_US && pair[0].1 != pair[1].1);
        assert!(meet.count() >= 5, "{hot:?}");
        assert!(by_sender.len() > 8, "there are cold ones too: {:?}", by_sender.keys());
    }
}
