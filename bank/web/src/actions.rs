//! The actions of users: from the fields of a form to an outcome.
//!
//! Each request has an id that the page chose. It is the idempotency key, and part of the payment's id, so that a
//! repeated request returns the first outcome and takes effect once. The response waits for the outcome; after a time
//! limit it is `pending`, and the live connection sends the outcome later.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use dacapo_bank::{
    http::TEXT_BYTES_MAX,
    ids::{AccountId, TransactionId, UserId},
    money::Pence,
};
use dacapo_core::Position;
use serde_json::json;

use crate::{
    amount::amount,
    ledger::{Ledger, Status},
    outcome::{Outcome, pounds},
    service_client::{self, ServiceAddresses, ServiceRequest},
    shared_ledger::SharedLedger,
    typed,
};

/// How long a request waits for its deciding event: long enough for a lane that was moved to another owner.
const DECISION_WAIT_MAX: Duration = Duration::from_secs(3);
/// How long a request waits for a ledger that is being rebuilt.
const LEDGER_WAIT_MAX: Duration = Duration::from_secs(8);
/// The length of a request's id in hex digits: 128 random bits.
pub(crate) const REQUEST_DIGITS: usize = 32;
/// An account's id is its owner's id plus a slug of at most this many letters.
const SLUG_MAX: usize = 24;
/// The most letters in a payment's reference.
pub(crate) const REFERENCE_MAX: usize = 60;

/// The fields of a form.
pub(crate) type Fields = BTreeMap<String, String>;

/// What a user can do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Action {
    /// Open an account.
    Open,
    /// Deposit money.
    Deposit,
    /// Withdraw money.
    Withdraw,
    /// Pay somebody.
    Pay,
}

/// Carries out the actions of users.
#[derive(Debug, Clone)]
pub(crate) struct ActionHandler {
    ledger: Arc<SharedLedger>,
    services: ServiceAddresses,
}

/// A refused request; `?` returns it as the outcome.
type Refusal = Outcome;

impl ActionHandler {
    /// A handler for these services and this ledger.
    pub(crate) fn new(ledger: Arc<SharedLedger>, services: ServiceAddresses) -> Self {
        Self { ledger, services }
    }

    /// Carries out an action, and returns its outcome.
    pub(crate) async fn act(&self, action: Action, user: &UserId, fields: &Fields) -> Outcome {
        let result = match action {
            Action::Open => self.open_account(user, fields).await,
            Action::Deposit | Action::Withdraw => self.move_money(action, user, fields).await,
            Action::Pay => self.pay(user, fields).await,
        };
        result.unwrap_or_else(|refused| refused)
    }

    async fn open_account(&self, user: &UserId, fields: &Fields) -> Result<Outcome, Refusal> {
        let request_id = read_request_id(fields)?;
        let name = typed::text(field(fields, "name"));
        if name.is_empty() || name.chars().count() > SLUG_MAX {
            let sentence = format!("Enter a name of 1 to {SLUG_MAX} letters, such as Holidays.");
            return Err(Outcome::rejected("name", sentence));
        }
        let slug = slug(&name);
        if slug.is_empty() {
            let sentence =
                format!("“{name}” has no letter from a to z and no digit, which the account's id needs. Add one.");
            return Err(Outcome::rejected("name", sentence));
        }
        // A user's id contains no "-", so two users can never get the same account id.
        let account =
            AccountId::new(format!("{user}-{slug}")).map_err(|error| Outcome::rejected("name", error.to_string()))?;
        let call = ServiceRequest {
            address: &self.services.users,
            path: format!("/users/{user}/accounts"),
            body: json!({ "account": account, "name": name }),
            key: request_id,
            caller: user,
        };
        let Some(response) = service_client::send(&call).await else { return Err(no_response()) };
        match response.status {
            200..300 => {}
            409 => {
                return Err(Outcome::rejected(
                    "taken",
                    // Another name may lead to the same id.
                    format!("You have an account with the id {account} already. Choose another name."),
                ));
            }
            status => return Err(refused(status)),
        }
        let opened = |ledger: &Ledger| ledger.owns(user, &account).then(|| ledger.position());
        match self.ledger.until(DECISION_WAIT_MAX, opened).await {
            Some(position) => Ok(Outcome::Accepted {
                sentence: format!("{name} is open. Its id for payments is {account}."),
                position,
            }),
            None => Err(no_response()),
        }
    }

    async fn move_money(&self, action: Action, user: &UserId, fields: &Fields) -> Result<Outcome, Refusal> {
        let request_id = read_request_id(fields)?;
        let pence = amount(field(fields, "amount")).map_err(|sentence| Outcome::rejected("amount", sentence))?;
        let (account, name) = self.own_account(user, field(fields, "account")).await?;
        let (verb, sentence) = match action {
            Action::Withdraw => ("withdraw", format!("{} withdrawn from {name}.", pounds(pence))),
            _ => ("deposit", format!("{} deposited into {name}.", pounds(pence))),
        };
        let call = ServiceRequest {
            address: &self.services.accounts,
            path: format!("/accounts/{account}/{verb}"),
            body: json!({ "pence": pence }),
            key: request_id,
            caller: user,
        };
        let Some(response) = service_client::send(&call).await else { return Err(no_response()) };
        match (response.status, action) {
            (200..300, _) => {}
            (409, Action::Withdraw) => {
                let sentence = format!("There is not enough money in {name}. Withdraw less, or make a deposit first.");
                return Err(Outcome::rejected("insufficient_funds", sentence));
            }
            (409, _) => {
                return Err(Outcome::rejected(
                    "balance_too_large",
                    format!("{name} cannot hold that much. Deposit less."),
                ));
            }
            (status, _) => return Err(refused(status)),
        }
        // The response proves that it happened. Wait for the ledger too, or the next page might show the old balance.
        // The position in the response is that of the last event, whose type the ledger may not follow. So it is enough
        // that the ledger has the request's entry, or has passed that position.
        let position = response.position.unwrap_or(Position::ZERO);
        let entered = |ledger: &Ledger| {
            let entries = ledger.account(&account).map(|account| account.entries.iter().rev());
            let entry = entries.into_iter().flatten().find(|entry| entry.request.as_deref() == Some(request_id));
            entry.map(|entry| entry.position).or_else(|| (ledger.position() >= position).then_some(position))
        };
        let position = self.ledger.until(DECISION_WAIT_MAX, entered).await.unwrap_or(position);
        Ok(Outcome::Accepted { sentence, position })
    }

    async fn pay(&self, user: &UserId, fields: &Fields) -> Result<Outcome, Refusal> {
        let request_id = read_request_id(fields)?;
        let pence = amount(field(fields, "amount")).map_err(|sentence| Outcome::rejected("amount", sentence))?;
        let to = typed::account(field(fields, "to"));
        let to = AccountId::new(to.as_str()).map_err(|_| {
            Outcome::rejected(
                "recipient",
                format!("“{to}” is not the id of an account. An id looks like c101-everyday."),
            )
        })?;
        let reference = typed::text(field(fields, "reference"));
        // A letter may take several bytes, and an emoji many.
        if reference.chars().count() > REFERENCE_MAX || reference.len() > TEXT_BYTES_MAX {
            let sentence = format!("Write a reference of at most {REFERENCE_MAX} letters; emoji count as several.");
            return Err(Outcome::rejected("reference", sentence));
        }
        let (from, _) = self.own_account(user, field(fields, "account")).await?;
        let to = self.resolve_recipient(to);
        if from == to {
            return Err(Outcome::rejected("self_transfer", "An account cannot pay itself. Choose another recipient."));
        }
        let payment = payment_of(user, request_id);
        // A payment that was ordered before the account was closed keeps its outcome.
        if self.ledger.read(|_, ledger| ledger.is_closed(&to) && ledger.payment(&payment).is_none()) == Some(true) {
            return Err(Outcome::rejected(
                "recipient",
                format!("The account {to} is closed. Choose another recipient."),
            ));
        }
        let call = ServiceRequest {
            address: &self.services.transactions,
            path: "/transactions".to_owned(),
            body: json!({ "id": payment, "from": from, "to": to, "pence": pence, "reference": reference }),
            key: request_id,
            caller: user,
        };
        let Some(response) = service_client::send(&call).await else { return Err(no_response()) };
        if !(200..300).contains(&response.status) {
            return Err(refused(response.status));
        }
        let decided = |ledger: &Ledger| outcome_of(ledger, &payment, pence, &to);
        let pending = || Outcome::Pending {
            sentence: format!(
                "The payment of {} to {to} is being processed. The outcome will appear here.",
                pounds(pence)
            ),
            payment: Some(payment.clone()),
        };
        Ok(self.ledger.until(DECISION_WAIT_MAX, decided).await.unwrap_or_else(pending))
    }

    /// Falls back to the lower-case id if only that account exists. Phones capitalise the first letter, and the ids that
    /// the page creates have no capitals.
    fn resolve_recipient(&self, to: AccountId) -> AccountId {
        let lower = AccountId::new(to.as_str().to_ascii_lowercase()).expect("as long, and of the same letters");
        let use_lower = self.ledger.read(|_, ledger| ledger.account(&to).is_none() && ledger.account(&lower).is_some());
        if use_lower == Some(true) { lower } else { to }
    }

    /// Returns the account's id and name, if it is the user's. It waits for a ledger that is being rebuilt.
    async fn own_account(&self, user: &UserId, account: &str) -> Result<(AccountId, String), Refusal> {
        let not_yours = || Outcome::rejected("account", "This is not your account. Choose one of yours.");
        let id = AccountId::new(account).map_err(|_| not_yours())?;
        // It always returns `Some`, so `until` waits only for the ledger. The inner option is `None` for a foreign account.
        let owned_name = |ledger: &Ledger| {
            let account = ledger.account(&id).filter(|account| account.owner == *user);
            Some(account.map(|account| account.name.clone()))
        };
        let name = self.ledger.until(LEDGER_WAIT_MAX, owned_name).await.ok_or_else(no_response)?;
        Ok((id, name.ok_or_else(not_yours)?))
    }
}

fn outcome_of(ledger: &Ledger, id: &TransactionId, pence: Pence, to: &AccountId) -> Option<Outcome> {
    let payment = ledger.payment(id)?;
    match payment.status {
        Status::Pending => None,
        Status::Accepted => Some(Outcome::Accepted {
            sentence: format!("{} sent to {to}.", pounds(pence)),
            position: ledger.position(),
        }),
        Status::Rejected => {
            let reason = payment.reason.and_then(|reason| serde_json::to_value(reason).ok());
            let reason = reason.as_ref().and_then(|reason| reason.as_str()).unwrap_or("rejected");
            Some(Outcome::rejected(reason, payment.sentence.clone().unwrap_or_default()))
        }
    }
}

fn field<'a>(fields: &'a Fields, name: &str) -> &'a str {
    fields.get(name).map_or("", String::as_str)
}

/// The request's id. It must have the form that the page generates.
fn read_request_id(fields: &Fields) -> Result<&str, Refusal> {
    let request = field(fields, "request");
    let is_valid =
        request.len() == REQUEST_DIGITS && request.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
    is_valid.then_some(request).ok_or_else(|| Outcome::rejected("request", "The form is incomplete. Reload the page."))
}

/// A payment's id consists of its user's id, which has no "-", and its request's id. So nobody can take another user's.
pub(crate) fn payment_of(user: &UserId, request: &str) -> TransactionId {
    TransactionId::new(format!("{user}-{request}")).expect("both are checked, and short")
}

/// Turns `My holidays!` into `my-holidays`.
fn slug(name: &str) -> String {
    let mut slug = String::new();
    for letter in name.to_lowercase().chars().take(SLUG_MAX) {
        if letter.is_ascii_alphanumeric() {
            slug.push(letter);
        } else if !slug.is_empty() && !slug.ends_with('-') {
            slug.push('-');
        }
    }
    slug.trim_end_matches('-').to_owned()
}

fn no_response() -> Outcome {
    Outcome::Pending {
        sentence: "The bank is not responding. Try again: the request cannot take effect twice.".to_owned(),
        payment: None,
    }
}

/// The outcome for an unexpected status. Only a form that was tampered with, or an outdated page, can get it.
fn refused(status: u16) -> Outcome {
    Outcome::rejected("refused", format!("The bank refused this request ({status}). Reload the page and try again."))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_account_is_called_after_what_its_owner_says() {
        for (name, called) in [("Holidays", "holidays"), ("  My  new Car! ", "my-new-car"), ("Ünï", "n"), ("!!!", "")]
        {
            assert_eq!(slug(name), called, "{name}");
        }
    }

    #[test]
    fn a_request_that_no_page_of_ours_made_is_not_taken() {
        let with = |request: &str| Fields::from([("request".to_owned(), request.to_owned())]);
        assert!(read_request_id(&with("0123456789abcdef0123456789abcdef")).is_ok());
        for request in ["", "0", "0123456789ABCDEF0123456789abcdef", "../../../../../../../../../../../"] {
            assert!(read_request_id(&with(request)).is_err(), "{request}");
        }
    }
}
