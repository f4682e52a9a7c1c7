//! A declaration of which events move money and change balances. The pages that trace money need it.

use dacapo_core::{Event, Key};
use serde::{Deserialize, Serialize};

use crate::words::grouped;

/// Which events move money and change balances.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Declared {
    /// The unit of amounts: a name such as `pence`, or a value such as `£0.01`, with which 3050 is shown as `£30.50`.
    pub unit: String,
    /// The prefix of an account's key, such as `acc-`. The rest of the key is the account's name.
    pub account_key: String,
    /// Events that move money from one account to another.
    #[serde(default)]
    pub transfers: Vec<Transfer>,
    /// Events on an account's key that add to its balance.
    #[serde(default)]
    pub credits: Vec<Change>,
    /// Events on an account's key that take from its balance.
    #[serde(default)]
    pub debits: Vec<Change>,
}

/// A type of event that moves money.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Transfer {
    /// The type.
    #[serde(rename = "type")]
    pub event_type: String,
    /// The field that holds the amount.
    pub amount: String,
    /// The field that names the account which pays.
    pub from: String,
    /// The field that names the account which is paid.
    pub to: String,
}

/// A type of event that changes the balance of the account on whose key it stands.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Change {
    /// The type.
    #[serde(rename = "type")]
    pub event_type: String,
    /// The field that holds the amount.
    pub amount: String,
    /// The field that holds the reason for the change.
    pub why: String,
    /// The value of that field when money comes from or goes to the outside world, rather than another account.
    pub outside: String,
}

/// A movement of money. A payer or recipient of `None` is the outside world.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Flow {
    /// Who pays.
    pub from: Option<String>,
    /// Who is paid.
    pub to: Option<String>,
    /// How much.
    pub amount: u64,
}

impl Declared {
    /// Formats an amount: `£30.50`, or `3,050 pence`.
    pub fn shown(&self, amount: i128) -> String {
        let sign = if amount < 0 { "-" } else { "" };
        let amount = amount.unsigned_abs();
        // A unit such as `£0.01` gives the symbol and the number of decimal places.
        let fraction = self.unit.split_once("0.").filter(|(_, zeros)| zeros.strip_suffix('1').is_some_and(is_zeros));
        let Some((symbol, places)) = fraction.map(|(symbol, zeros)| (symbol, zeros.len())) else {
            return format!("{sign}{} {}", grouped(u64::try_from(amount).unwrap_or(u64::MAX)), self.unit);
        };
        let divisor = 10_u128.pow(places as u32);
        let whole = grouped(u64::try_from(amount / divisor).unwrap_or(u64::MAX));
        format!("{sign}{symbol}{whole}.{:0places$}", amount % divisor)
    }

    /// Describes an event about money: `£30.50 from ada to ben, lunch`.
    pub fn title(&self, event: &Event) -> Option<String> {
        let payload = payload(event);
        let text = |field: &str| payload.get(field)?.as_str();
        // An order has the same fields as the transfer that it leads to.
        let transfer = self.transfers.iter().find_map(|transfer| {
            let shown = self.shown(amount(&payload, &transfer.amount)?.into());
            Some(format!("{shown} from {} to {}", text(&transfer.from)?, text(&transfer.to)?))
        });
        if let Some(title) = transfer {
            let note = text("reference").or_else(|| text("note")).filter(|note| !note.is_empty());
            return Some(note.map_or_else(|| title.clone(), |note| format!("{title}, {note}")));
        }
        let (change, account) = (self.change(event)?, self.account(&event.key)?);
        let direction = if change < 0 { "out of" } else { "into" };
        let why = self.why(event).map_or_default(|why| format!(", {why}"));
        Some(format!("{} {direction} {account}{why}", self.shown(change.abs())))
    }

    /// Formats the amount of money that an event holds.
    pub fn amount(&self, event: &Event) -> Option<String> {
        let payload = payload(event);
        self.amount_fields().find_map(|field| amount(&payload, field)).map(|amount| self.shown(amount.into()))
    }

    /// Cuts a sentence at its first semicolon and formats its amounts: `holds £54.99, £116.12 are needed`.
    /// Returns `None` unless it has a number that is followed by the name of an amount field, as in `5499 pence`.
    pub(crate) fn reworded(&self, sentence: &str) -> Option<String> {
        let words: Vec<&str> = sentence.split(';').next()?.split(' ').collect();
        let (mut rest, mut reworded, mut has_amount) = (&words[..], Vec::new(), false);
        while let [word, after @ ..] = rest {
            rest = after;
            // If the next word begins with the name of an amount field, this is the rest of it, such as a comma.
            let after_unit =
                after.first().and_then(|next| self.amount_fields().find_map(|field| next.strip_prefix(field)));
            reworded.push(match (word.parse::<i64>(), after_unit) {
                (Ok(amount), Some(stop @ ("" | "," | "."))) => {
                    rest = &after[1..];
                    has_amount = true;
                    self.shown(amount.into()) + stop
                }
                // A sentence names the unit only once. A later number is an amount only before these words, since others may be counts.
                (Ok(amount), _) if has_amount && matches!(after, ["are", "needed"] | ["more"]) => {
                    self.shown(amount.into())
                }
                _ => (*word).to_owned(),
            });
        }
        has_amount.then(|| reworded.join(" "))
    }

    fn amount_fields(&self) -> impl Iterator<Item = &str> {
        let changes = self.credits.iter().chain(&self.debits).map(|change| change.amount.as_str());
        self.transfers.iter().map(|transfer| transfer.amount.as_str()).chain(changes)
    }

    /// The types of events by which money leaves an account.
    pub fn paying_types(&self) -> impl Iterator<Item = &str> {
        let debits = self.debits.iter().map(|debit| debit.event_type.as_str());
        self.transfers.iter().map(|transfer| transfer.event_type.as_str()).chain(debits)
    }

    /// Whether events of this type move money.
    pub fn moves_money(&self, event_type: &str) -> bool {
        self.paying_types().any(|name| name == event_type) || self.credits.iter().any(|it| it.event_type == event_type)
    }

    /// Returns the reason that an event gives for changing a balance.
    pub fn why(&self, event: &Event) -> Option<String> {
        let payload = payload(event);
        self.credits.iter().chain(&self.debits).find_map(|change| Some(payload.get(&change.why)?.as_str()?.to_owned()))
    }

    /// The account of a key.
    pub fn account<'a>(&self, key: &'a Key) -> Option<&'a str> {
        key.as_str().strip_prefix(self.account_key.as_str()).filter(|name| !name.is_empty())
    }

    /// Returns the key of an account, or `None` if that would not be a valid key.
    pub fn key(&self, account: &str) -> Option<Key> {
        Key::new(format!("{}{account}", self.account_key)).ok()
    }

    /// By how much an event changes the balance of its key.
    pub fn change(&self, event: &Event) -> Option<i128> {
        let amount_in = |changes: &[Change]| {
            let change = changes.iter().find(|change| change.event_type == event.event_type.as_str())?;
            amount(&payload(event), &change.amount)
        };
        self.account(&event.key)?;
        amount_in(&self.credits).map(i128::from).or_else(|| amount_in(&self.debits).map(|amount| -i128::from(amount)))
    }

    /// Returns the money that an event moves by itself: a transfer, or a payment from or to the outside world.
    pub fn flow(&self, event: &Event) -> Option<Flow> {
        let payload = payload(event);
        let text = |field: &str| payload.get(field).and_then(|value| value.as_str()).map(str::to_owned);
        if let Some(transfer) = self.transfers.iter().find(|one| one.event_type == event.event_type.as_str()) {
            let (from, to) = (text(&transfer.from)?, text(&transfer.to)?);
            return Some(Flow { from: Some(from), to: Some(to), amount: amount(&payload, &transfer.amount)? });
        }
        let account = self.account(&event.key)?.to_owned();
        let outside = |changes: &[Change]| {
            let change = changes.iter().find(|change| {
                change.event_type == event.event_type.as_str()
                    && text(&change.why).as_deref() == Some(change.outside.as_str())
            })?;
            amount(&payload, &change.amount)
        };
        if let Some(amount) = outside(&self.credits) {
            return Some(Flow { from: None, to: Some(account), amount });
        }
        outside(&self.debits).map(|amount| Flow { from: Some(account), to: None, amount })
    }
}

/// Whether `text` is at most eight zeros, which limits the number of decimal places.
fn is_zeros(text: &str) -> bool {
    text.len() < 9 && text.bytes().all(|digit| digit == b'0')
}

fn payload(event: &Event) -> serde_json::Value {
    event.data.to().unwrap_or_default()
}

fn amount(payload: &serde_json::Value, field: &str) -> Option<u64> {
    payload.get(field)?.as_u64()
}

#[cfg(test)]
mod tests {
    use dacapo_core::{EventId, EventType, NewEvent, Position, Source, Version, WallTime};
    use serde_json::json;

    use super::*;

    fn declared() -> Declared {
        serde_json::from_value(json!({
            "unit": "£0.01", "account_key": "acc-",
            "transfers": [{ "type": "Paid", "amount": "pence", "from": "from", "to": "to" }],
            "debits": [{ "type": "TakenOut", "amount": "pence", "why": "why", "outside": "withdrawal" }]
        }))
        .expect("is one")
    }

    fn event(event_type: &str, key: &str, data: &serde_json::Value) -> Event {
        let event = NewEvent::new(EventId::of("e"), EventType::of(event_type), Key::of(key), data);
        event.with_source(Source::of("test")).accepted(Position(1), Version(1), WallTime::default())
    }

    #[test]
    fn amounts_are_written_as_people_write_money() {
        assert_eq!([305, -1, 123_456_789].map(|pence| declared().shown(pence)), ["£3.05", "-£0.01", "£1,234,567.89"]);
        let plain = Declared { unit: "pence".to_owned(), ..declared() };
        assert_eq!(plain.shown(3_050), "3,050 pence");
    }

    #[test]
    fn only_the_amounts_of_a_sentence_are_reworded() {
        for (sentence, reworded) in [
            (
                "account 7 holds 5499 pence, 11612 are needed; send less",
                Some("account 7 holds £54.99, £116.12 are needed"),
            ),
            ("5 pence after 3 attempts", Some("£0.05 after 3 attempts")),
            ("2 are needed; ask again", None),
        ] {
            assert_eq!(declared().reworded(sentence).as_deref(), reworded);
        }
    }

    #[test]
    fn an_event_about_money_has_a_title() {
        let order = json!({ "from": "ada", "to": "ben", "pence": 3050, "reference": "lunch" });
        assert_eq!(
            declared().title(&event("Ordered", "t-1", &order)).as_deref(),
            Some("£30.50 from ada to ben, lunch")
        );
        let taken = event("TakenOut", "acc-ada", &json!({ "pence": 5, "why": "withdrawal" }));
        assert_eq!(declared().title(&taken).as_deref(), Some("£0.05 out of ada, withdrawal"));
        assert_eq!(declared().amount(&taken).as_deref(), Some("£0.05"));
        assert_eq!(declared().title(&event("Opened", "acc-ada", &json!({ "name": "everyday" }))), None);
    }
}
