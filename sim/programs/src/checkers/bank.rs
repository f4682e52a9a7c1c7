//! The bank checker: all reads have the same total, and no negative balance.
//! An operation's `succeeded()` is the step at which it succeeded, or else `None`, which is less than any step. The outcome
//! `Info` is an unknown one.

use dacapo_core::trace::history::{EntryType, Operation};

use super::{
    Flaw, Key,
    amount::Amount,
    value::{self, Decimal},
};

/// At most this many transfers are reported with a wrong read.
const TRANSFERS_MAX: usize = 4;

pub(super) fn judge(key: &Key<'_>) -> Result<u64, Flaw> {
    // The last correct read, with its total.
    let mut last: Option<(&Operation, Amount)> = None;
    let (mut checks, mut is_rounded) = (0, false);
    // A read counts as a check only from the first transfer that may take effect after the first read.
    let first_read = key.succeeded("read").next().map(|read| read.began.step);
    let is_watched = |it: &&Operation| it.outcome() == EntryType::Info || it.succeeded() > first_read;
    let watched_from = key.all("transfer").find(is_watched).map_or(u64::MAX, |it| it.began.step);
    for read in key.succeeded("read").filter(|_| key.has("transfer")) {
        let Balances { accounts, total, seem_rounded } =
            Balances::parse(read).ok_or_else(|| Flaw::malformed(read, "a list or a map of balances"))?;
        is_rounded |= seem_rounded;
        let slack = if is_rounded { total.tolerance() } else { Amount::default() };
        let is_below = |one: Amount, other: Amount| one.checked_add(slack).is_some_and(|one| one < other);
        let message = match (accounts.iter().find(|(_, balance)| is_below(*balance, Amount::default())), last) {
            (Some((account, balance)), _) => format!("the account {account:?}{} holds {balance}", key.label),
            (None, Some((_, before))) if is_below(before, total) || is_below(total, before) => {
                format!("the total{} was {before}, and then {total}", key.label)
            }
            _ => {
                let could_have_failed = last.is_some() && !accounts.is_empty() && read.succeeded() > Some(watched_from);
                checks += u64::from(could_have_failed);
                last = Some((read, total));
                continue;
            }
        };
        // The read is wrong. Report it with the last correct one, and with transfers that may lie between them.
        let since = last.map_or(0, |(before, _)| before.began.step);
        let lies_between = |it: &&Operation| match it.outcome() {
            EntryType::Fail => false,
            _ => Some(it.began.step) < read.succeeded() && it.steps().last().is_some_and(|step| step > since),
        };
        let transfers = likely_culprits(&key.all("transfer").filter(lies_between).collect::<Vec<_>>());
        return Err(Flaw::violated(message, transfers.chain(last.map(|(before, _)| before)).chain([read])));
    }
    Ok(checks)
}

/// Picks the few transfers that are most likely at fault: first those that overlap another or have an unknown outcome.
fn likely_culprits<'a>(transfers: &[&'a Operation]) -> impl Iterator<Item = &'a Operation> + use<'a> {
    let overlap = |one: &Operation, next: &Operation| one.succeeded().is_none_or(|end| end > next.began.step);
    let is_alone = |n: usize| {
        let around = &transfers[n.saturating_sub(1)..transfers.len().min(n + 2)];
        transfers[n].succeeded().is_some() && !around.windows(2).any(|pair| overlap(pair[0], pair[1]))
    };
    let mut ranked: Vec<(bool, &Operation)> = transfers.iter().enumerate().map(|(n, it)| (is_alone(n), *it)).collect();
    ranked.sort_by_key(|(is_alone, _)| *is_alone);
    ranked.into_iter().take(TRANSFERS_MAX).map(|(_, transfer)| transfer)
}

/// What a read has returned.
#[derive(Default)]
struct Balances {
    accounts: Vec<(String, Amount)>,
    total: Amount,
    seem_rounded: bool,
}

impl Balances {
    fn parse(read: &Operation) -> Option<Self> {
        // The accounts of a list are named by their indices.
        let numbered = || Some((0_u64..).map(|n| n.to_string()).zip(value::list(read.result())?).collect());
        let mut all = Self::default();
        for (account, balance) in value::members(read.result()).or_else(numbered)? {
            // Drivers return decimals as strings.
            let number = Decimal::parse(balance.trim_matches('"'))?;
            let balance = Amount::from_decimal(&number)?;
            all.total = all.total.checked_add(balance)?;
            all.seem_rounded |= Amount::seems_rounded(&number);
            all.accounts.push((account, balance));
        }
        Some(all)
    }
}
