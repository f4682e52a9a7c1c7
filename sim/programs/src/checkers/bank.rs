//! All reads of a bank have the same total, and no negative balance.

use dacapo_core::trace::history::{EntryType, Operation};
use serde_json::Value;

use super::{Flaw, Key};

/// Amounts are counted in millionths, so that sums of decimal fractions are exact.
const UNIT: i128 = 1_000_000;

/// Transfers that are told with a wrong read.
const TRANSFERS_MAX: usize = 4;

pub(super) fn judge(key: &Key<'_>) -> Result<u64, Flaw> {
    let (mut last, mut checks) = (None::<(&Operation, i128)>, 0);
    for read in key.succeeded("read").filter(|_| key.has("transfer")) {
        let balances = balances(read).ok_or_else(|| Flaw::malformed(read, "a list or a map of balances"))?;
        let total = balances.iter().map(|(_, balance)| balance).sum();
        let message = match (balances.iter().find(|(_, balance)| *balance < 0), last) {
            (Some((account, balance)), _) => format!("the account {account:?}{} holds {}", key.of, told(*balance)),
            (None, Some((_, before))) if before != total => {
                format!("the total{} was {}, and then {}", key.of, told(before), told(total))
            }
            _ => {
                checks += u64::from(last.replace((read, total)).is_some());
                continue;
            }
        };
        let since = last.map_or(0, |(before, _)| before.began.step);
        let lies_between = |it: &&Operation| match it.outcome() {
            EntryType::Fail => false,
            _ => Some(it.began.step) < read.succeeded() && it.steps().last().is_some_and(|step| step > since),
        };
        let transfers = likeliest(&key.all("transfer").filter(lies_between).collect::<Vec<_>>());
        return Err(Flaw::violated(message, transfers.chain(last.map(|(before, _)| before)).chain([read])));
    }
    Ok(checks)
}

/// A few of these transfers: first those that met another or have no certain outcome.
fn likeliest<'a>(transfers: &[&'a Operation]) -> impl Iterator<Item = &'a Operation> + use<'a> {
    let meet = |one: &Operation, next: &Operation| one.succeeded().is_none_or(|end| end > next.began.step);
    let is_alone = |n: usize| {
        let around = &transfers[n.saturating_sub(1)..transfers.len().min(n + 2)];
        transfers[n].succeeded().is_some() && !around.windows(2).any(|pair| meet(pair[0], pair[1]))
    };
    let mut ranked: Vec<(bool, &Operation)> = transfers.iter().enumerate().map(|(n, it)| (is_alone(n), *it)).collect();
    ranked.sort_by_key(|(is_alone, _)| *is_alone);
    ranked.into_iter().take(TRANSFERS_MAX).map(|(_, transfer)| transfer)
}

/// Each account with its balance.
fn balances(read: &Operation) -> Option<Vec<(String, i128)>> {
    let accounts: Vec<(String, Value)> = match serde_json::from_str(read.result()).ok()? {
        Value::Object(accounts) => accounts.into_iter().collect(),
        Value::Array(accounts) => accounts.into_iter().enumerate().map(|(n, it)| (n.to_string(), it)).collect(),
        _ => return None,
    };
    accounts.into_iter().map(|(account, balance)| Some((account, amount(&balance)?))).collect()
}

/// Drivers return decimals as texts.
fn amount(value: &Value) -> Option<i128> {
    let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    let fraction =
        || text.parse::<f64>().ok().filter(|it| it.abs() < 1e19).map(|it| (it * UNIT as f64).round() as i128);
    text.parse::<i64>().map(|whole| i128::from(whole) * UNIT).ok().or_else(fraction)
}

fn told(amount: i128) -> String {
    if amount % UNIT == 0 { (amount / UNIT).to_string() } else { (amount as f64 / UNIT as f64).to_string() }
}
