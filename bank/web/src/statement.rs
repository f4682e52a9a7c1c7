//! Entries of an account that are too old for the ledger: read from the event log, newest first.
//!
//! The balance after each entry is computed backwards from the ledger. So an old page needs all newer ones, and there
//! is a limit to how far it goes back.

use dacapo_bank::{
    events::{ConfirmedCredit, ConfirmedDebit, Fact as _},
    ids::{AccountId, UserId},
    money::Pence,
};
use dacapo_core::{Event, Position, store::Query};
use serde::Serialize;

use crate::{
    ledger::{Direction, ENTRIES_MAX, Entry, Ledger, Move},
    service_client,
    shared_ledger::SharedLedger,
};

/// The most events in one query, which is also the bus's limit.
const QUERY_EVENTS: usize = 1_000;
/// The most queries that are sent to the bus for one page of a statement.
const QUERIES_MAX: usize = 10;

/// Earlier entries, newest first.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub(crate) struct Earlier {
    pub(crate) entries: Vec<Entry>,
    /// Whether there are still earlier ones.
    pub(crate) more: bool,
}

/// Why earlier entries cannot be returned.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum NoStatement {
    /// The user has no such account.
    NotTheirs,
    /// The bus does not answer, or the ledger is being rebuilt.
    Unavailable,
    /// It is too long ago.
    TooOld,
}

/// The entries of a user's account before a position.
pub(crate) async fn earlier_entries(
    bus: &str,
    ledger: &SharedLedger,
    user: &UserId,
    id: &AccountId,
    before: Position,
) -> Result<Earlier, NoStatement> {
    let (mut cursor, mut balance) = ledger
        .read(|_, ledger| oldest_known(ledger, user, id))
        .ok_or(NoStatement::Unavailable)?
        .ok_or(NoStatement::NotTheirs)?;
    let mut entries = Vec::new();
    for _ in 0..QUERIES_MAX {
        let of_account = Query { key: Some(id.key()), newest_first: true, limit: QUERY_EVENTS, ..Query::default() };
        let query = Query { cursor: Some(cursor), ..of_account };
        let page = service_client::query(bus, &query).await.ok_or(NoStatement::Unavailable)?;
        for event in &page.events {
            let Some(money) = parse_move(event) else { continue };
            let balance_after = balance;
            balance = money.direction.undo(balance, money.pence);
            if event.position >= before {
                continue;
            }
            if entries.len() == ENTRIES_MAX {
                return Ok(Earlier { entries, more: true });
            }
            let entry = ledger.read(|_, ledger| {
                let order = money.transaction.clone().and_then(|transaction| ledger.payment(&transaction));
                let mut entry = Entry::new(event, money, balance_after, order);
                ledger.name_payer(&mut entry);
                entry
            });
            entries.push(entry.ok_or(NoStatement::Unavailable)?);
        }
        match page.next {
            Some(next) => cursor = next,
            None => return Ok(Earlier { entries, more: false }),
        }
    }
    Err(NoStatement::TooOld)
}

/// The position of the oldest entry in the ledger, and the balance before it.
fn oldest_known(ledger: &Ledger, user: &UserId, id: &AccountId) -> Option<(Position, Pence)> {
    let account = ledger.account(id).filter(|account| account.owner == *user)?;
    Some(match account.entries.front() {
        Some(first) => {
            let Entry { direction, pence, balance, position, .. } = first;
            (*position, direction.undo(*balance, *pence))
        }
        None => (ledger.position().next(), account.balance),
    })
}

fn parse_move(event: &Event) -> Option<Move> {
    match event.event_type.as_str() {
        ConfirmedDebit::TYPE => {
            let ConfirmedDebit { transaction, why, pence, request } = ConfirmedDebit::read(event).ok()?;
            Some(Move { direction: Direction::Debit, transaction, why, pence, request })
        }
        ConfirmedCredit::TYPE => {
            let ConfirmedCredit { transaction, why, pence, request } = ConfirmedCredit::read(event).ok()?;
            Some(Move { direction: Direction::Credit, transaction, why, pence, request })
        }
        _ => None,
    }
}
