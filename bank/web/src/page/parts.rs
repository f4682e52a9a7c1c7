//! The markup of accounts, entries and payments, for the page and for the script's templates.
//!
//! The script writes only into elements with `data-f`, which names their content.

use dacapo_bank::ids::AccountId;
use dacapo_core::WallTime;
use dacapo_picture::{calendar, words};
use maud::{Html, html};

use crate::{
    ledger::{AccountView, Direction, Entry, Payment, Status},
    outcome::pounds,
};

/// A point in time. The script converts it to the reader's time zone.
fn time(us: u64) -> Html {
    let text = calendar::show(WallTime(us));
    let (day, clock) = text.split_once('T').unwrap_or((&text, ""));
    html! { time data-f="time" datetime=(text) { (day) " " (clock.get(..5).unwrap_or_default()) } }
}

/// The card of an account. With `None`, it is the script's template.
pub(super) fn account(account: Option<&AccountView>, is_current: bool) -> Html {
    let id = account.map(|account| account.id.as_str());
    let points = account.map_or(0, |account| account.points);
    html! {
        li data-id=[id] {
            a.account data-f="link" href=[id.map(|id| format!("/accounts/{id}"))] aria-current=[is_current.then_some("page")] {
                span.name data-f="name" { (account.map_or("", |account| &account.name)) }
                span.id.mono data-f="id" { (id.unwrap_or_default()) }
                span.balance data-f="balance" { @if let Some(account) = account { (pounds(account.balance)) } }
                span.under {
                    span.points data-f="points" hidden[points == 0] { (points_text(points)) }
                    span.pending data-f="pending" hidden {}
                }
            }
        }
    }
}

fn points_text(points: u64) -> String {
    format!("{} nectar {}", words::grouped(points), if points == 1 { "point" } else { "points" })
}

/// A line of a statement. With `None`, it is the script's template.
pub(super) fn entry(entry: Option<&Entry>) -> Html {
    let tone = match entry.map(|entry| entry.direction) {
        Some(Direction::Credit) => "in",
        Some(Direction::Debit) => "out",
        None => "",
    };
    let title = entry.map_or("", |entry| &entry.title);
    html! {
        li.entry data-id=[entry.map(|entry| entry.position)] data-tone=(tone) {
            span.mark aria-hidden="true" {}
            span.what {
                span.title data-f="title" { (title) }
                span.reference data-f="reference" { (entry.map_or("", |entry| &entry.reference)) }
            }
            (time(entry.map_or(0, |entry| entry.time)))
            span.amount data-f="amount" { @if let Some(entry) = entry { (signed(entry)) } }
            span.holds { span.hidden { "balance " } span data-f="holds" { @if let Some(entry) = entry { (pounds(entry.balance)) } } }
        }
    }
}

fn signed(entry: &Entry) -> String {
    let sign = if entry.direction == Direction::Credit { "+" } else { "−" };
    format!("{sign}{}", pounds(entry.pence))
}

/// A line in the list of payments and requests. With `None`, it is the script's template.
pub(super) fn order(payment: Option<&Payment>) -> Html {
    let status = match payment.map(|payment| payment.status) {
        Some(Status::Accepted) => "accepted",
        Some(Status::Rejected) => "rejected",
        Some(Status::Pending) | None => "pending",
    };
    let title = payment.map_or_default(|payment| format!("{} to {}", pounds(payment.pence), payment.to));
    let sentence = payment.and_then(|payment| payment.sentence.as_deref());
    html! {
        li.order data-id=[payment.and_then(|payment| payment.request.as_deref()).or(payment.map(|payment| payment.id.as_str()))]
            data-status=(status) {
            span.what {
                span.title data-f="title" { (title) }
                span.reference data-f="reference" { (payment.map_or("", |payment| &payment.reference)) }
                span.sentence data-f="sentence" { (sentence.unwrap_or_default()) }
            }
            span.badge data-f="status" { (status) }
            (time(payment.map_or(0, |payment| payment.time)))
        }
    }
}

/// A drop-down list of the user's accounts.
pub(super) fn dropdown(id: &str, accounts: &[AccountView], chosen: Option<&AccountId>) -> Html {
    html! {
        select id=(id) name="account" data-accounts {
            @for account in accounts {
                option value=(account.id) selected[Some(&account.id) == chosen] { (account.name) " · " (pounds(account.balance)) }
            }
        }
    }
}
