//! The page of a logged-in user: accounts, forms, payments.

use dacapo_bank::{ids::AccountId, money::Pence};
use maud::{Html, html};

use super::{frame, parts};
use crate::{
    Outcome,
    actions::{Fields, REFERENCE_MAX},
    chaos::ChaosStatus,
    ledger::{AccountView, View},
    outcome::pounds,
    secrets::request_id,
    site::User,
    statement::Earlier,
};

/// What `bank/lua/nectar.lua` does.
const NECTAR_RULES: &str = "A point is worth a penny. If you pay somebody £25 or more, and the account's points cover a tenth of \
    it, they are spent and you get that tenth back. Otherwise a payment of £100 or more earns its tenth in points. Moving \
    money between your own accounts neither earns nor spends any.";

/// The data that the home page shows.
pub(crate) struct Home<'a> {
    pub(crate) user: &'a User,
    pub(crate) view: &'a View,
    /// The account whose statement is shown. `None` means the first one.
    pub(crate) account: Option<&'a AccountId>,
    /// Older entries, which are shown instead of the latest.
    pub(crate) earlier: Option<&'a Earlier>,
    /// The CSRF token of forms.
    pub(crate) token: &'a str,
    /// The URL of the operator's viewer.
    pub(crate) viewer: Option<&'a str>,
    /// The outcome of the last form, for a page that runs without its script.
    pub(crate) outcome: Option<&'a Outcome>,
    /// What was typed into that form, if it was rejected, by the ids of the inputs.
    pub(crate) typed: &'a Fields,
    pub(crate) chaos: Option<&'a ChaosStatus>,
}

impl Home<'_> {
    fn current_account(&self) -> Option<&AccountView> {
        let chosen = self.account.and_then(|id| self.view.accounts.iter().find(|account| account.id == *id));
        chosen.or_else(|| self.view.accounts.first())
    }
}

/// The page.
pub(crate) fn page(home: &Home<'_>) -> Html {
    let is_empty = home.view.accounts.is_empty();
    let total = pounds(Pence::new(home.view.total()).unwrap_or(Pence::MAX));
    let body = html! {
        div #outcome .outcome role="status" aria-live="polite" data-outcome=[home.outcome.map(Outcome::word)] {
            @if let Some(outcome) = home.outcome { (outcome.sentence()) }
        }
        div #home .columns data-user=(home.user.id) data-account=[home.account] data-empty=(is_empty) {
            div.left {
                section.sum aria-label="Total balance" {
                    h1 { "Welcome, " (home.user.name) }
                    p.total { span.label { "Total" } span data-f="total" { (total) } }
                }
                nav aria-label="Your accounts" {
                    ul #accounts .accounts {
                        @for account in &home.view.accounts {
                            (parts::account(Some(account), home.current_account().is_some_and(|current| current.id == account.id)))
                        }
                    }
                    p.empty data-when="empty" { "You have no account yet. Enter a name, and open one." }
                }
                (statement(home))
            }
            div.right {
                (action_forms(home))
                section.card.orders aria-labelledby="orders-title" {
                    h2 #orders-title { "Payments and requests" }
                    ol #orders .list reversed aria-live="polite" {
                        @for payment in &home.view.payments { (parts::order(Some(payment))) }
                    }
                    p.hint data-when="no-orders" hidden[!home.view.payments.is_empty()] { "Your payments and requests appear here, with their outcome." }
                }
                section.card.nectar aria-labelledby="nectar-title" {
                    h2 #nectar-title { "Nectar points" }
                    p.hint { (NECTAR_RULES) }
                }
            }
        }
        template #t-account { (parts::account(None, false)) }
        template #t-entry { (parts::entry(None)) }
        template #t-order { (parts::order(None)) }
        (shortcuts_dialog())
    };
    frame::page(
        "Accounts",
        &frame::Head { user: Some(home.user), token: home.token, chaos: home.chaos, viewer: home.viewer },
        &body,
    )
}

fn statement(home: &Home<'_>) -> Html {
    let current = home.current_account();
    let (entries, more) = match (home.earlier, current) {
        (Some(earlier), _) => (&earlier.entries[..], earlier.more),
        (None, Some(account)) => (&account.entries[..], account.more),
        (None, None) => (&[][..], false),
    };
    let earlier_url = current
        .zip(entries.last())
        .map(|(account, last)| format!("/accounts/{}/earlier?before={}", account.id, last.position));
    html! {
        section #statement .card.statement aria-labelledby="statement-title" hidden[current.is_none()] {
            header {
                h2 #statement-title { (current.map_or("", |account| &account.name)) }
                p.hint { "Others pay to " code data-f="id" { (current.map_or("", |account| account.id.as_str())) }
                    " " button.small type="button" data-do="copy" hidden { "Copy" } }
            }
            ol #entries .list reversed {
                @for entry in entries { (parts::entry(Some(entry))) }
            }
            p.hint data-when="no-entries" hidden[current.is_none_or(|account| !account.entries.is_empty())] {
                "Nothing has happened here yet. Pay something in."
            }
            p.back data-when="more" hidden[!more] { a.button data-f="back" href=[earlier_url] { "Earlier entries" } }
        }
    }
}

/// The forms for the four actions, as tabs.
fn action_forms(home: &Home<'_>) -> Html {
    let is_empty = home.view.accounts.is_empty();
    let tab = |action: &str, text: &str, key: &str| {
        // The id of an input begins with its form's action, as in `pay-to`. A rejected form stays the chosen tab.
        let rejected = home.typed.keys().find_map(|id| id.split('-').next());
        let chosen = rejected.unwrap_or(if is_empty { "open" } else { "pay" });
        html! {
            input.hidden type="radio" name="tab" id={ "tab-" (action) } value=(action) checked[action == chosen];
            label for={ "tab-" (action) } title={ "Key " (key) } { (text) }
        }
    };
    html! {
        section.card.deeds aria-labelledby="deeds-title" {
            h2 #deeds-title .hidden { "Move money" }
            fieldset.tabs {
                legend.hidden { "What would you like to do?" }
                (tab("pay", "Pay", "p")) (tab("deposit", "Deposit", "d")) (tab("withdraw", "Withdraw", "w")) (tab("open", "Open", "o"))
            }
            (form(home, "pay", "Send money", &html! {
                label for="pay-account" { "From" } (parts::dropdown("pay-account", &home.view.accounts, home.account))
                label for="pay-to" { "To" }
                input #pay-to name="to" value=[home.typed.get("pay-to")] required placeholder="c102-everyday" autocapitalize="none" spellcheck="false" autocomplete="off";
                (amount_input(home, "pay"))
                label for="pay-reference" { "Reference" span.optional { " (optional)" } }
                input #pay-reference name="reference" value=[home.typed.get("pay-reference")] maxlength=(REFERENCE_MAX) autocomplete="off";
            }))
            (form(home, "deposit", "Deposit", &html! {
                label for="deposit-account" { "Into" } (parts::dropdown("deposit-account", &home.view.accounts, home.account))
                (amount_input(home, "deposit"))
            }))
            (form(home, "withdraw", "Withdraw", &html! {
                label for="withdraw-account" { "From" } (parts::dropdown("withdraw-account", &home.view.accounts, home.account))
                (amount_input(home, "withdraw"))
            }))
            (form(home, "open", "Open the account", &html! {
                label for="open-name" { "Name" }
                input #open-name name="name" value=[home.typed.get("open-name")] required maxlength="24" placeholder="Everyday" autocomplete="off";
                p.hint { "Others will pay to " code { (home.user.id) "-" span data-f="slug" { "everyday" } } "." }
            }))
        }
    }
}

fn amount_input(home: &Home<'_>, action: &str) -> Html {
    html! {
        label for={ (action) "-amount" } { "Amount" }
        span.money { span aria-hidden="true" { "£" }
            input id={ (action) "-amount" } name="amount" value=[home.typed.get(&format!("{action}-amount"))] required inputmode="decimal" placeholder="0.00" autocomplete="off"; }
    }
}

fn form(home: &Home<'_>, action: &str, verb: &str, fields: &Html) -> Html {
    html! {
        form.deed id={ "deed-" (action) } action={ "/" (action) } method="post" data-deed=(action) {
            input type="hidden" name="token" value=(home.token);
            input type="hidden" name="request" value=(request_id());
            (fields)
            p.wrong role="alert" data-f="wrong" hidden {}
            button.primary type="submit" { (verb) }
        }
    }
}

fn shortcuts_dialog() -> Html {
    html! {
        dialog #keys aria-labelledby="keys-title" {
            h2 #keys-title { "Keys" }
            dl.keys {
                @for (key, what) in [
                    ("p", "pay somebody"), ("d", "deposit"), ("w", "withdraw"), ("o", "open an account"),
                    ("1–9", "choose an account"), ("y", "copy the account's id"), ("t", "light or dark"), ("?", "this list"),
                ] {
                    dt { kbd { (key) } } dd { (what) }
                }
            }
            form method="dialog" { button { "Close" } }
        }
    }
}
