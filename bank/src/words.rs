//! Describes the bank's events and accounts in plain English, for the story of a failure.

use dacapo_core::{Event, Key};
use serde_json::Value;

use crate::money::pounds;

fn payload(event: &Event) -> Value {
    event.data.to().unwrap_or_default()
}

fn amount(payload: &Value) -> String {
    pounds(payload["pence"].as_i64().unwrap_or_default().into())
}

fn text<'a>(payload: &'a Value, field: &str) -> &'a str {
    payload[field].as_str().unwrap_or("somebody")
}

/// Describes an event, such as `alice-1 paid carol-1 £17.00`. A debit or credit is described by its transfer in `together`.
pub(crate) fn describe_event(event: &Event, together: &[&Event]) -> Option<String> {
    let data = payload(event);
    // The key without its prefix: the id of an account, or else of a user or a transfer.
    let account = event.key.as_str().split_once('-').map_or("", |(_, id)| id);
    Some(match event.event_type.as_str() {
        "UserCreated" => format!("{account} became a customer"),
        "AccountCreationRequest" => format!("{} asked for the account {account}", text(&data, "user")),
        "AccountCreated" => format!("{} opened the account {account}", text(&data, "user")),
        "PendingTransaction" => {
            format!("{} ordered {} to be paid to {}", text(&data, "from"), amount(&data), text(&data, "to"))
        }
        "AcceptedTransaction" => format!("{} paid {} {}", text(&data, "from"), text(&data, "to"), amount(&data)),
        "RejectedTransaction" => format!("the transfer {account} was rejected: {}", text(&data, "message")),
        moved @ ("ConfirmedDebit" | "ConfirmedCredit") => {
            let transfer = together.iter().find(|other| {
                let trans = other.key.as_str().strip_prefix("trans-");
                other.event_type.as_str() == "AcceptedTransaction" && trans == data["transaction"].as_str()
            });
            match (transfer, moved) {
                (Some(transfer), _) => return self::describe_event(transfer, &[]),
                (None, "ConfirmedDebit") => format!("{} left {account}", amount(&data)),
                (None, _) => format!("{} came to {account}", amount(&data)),
            }
        }
        _ => return None,
    })
}

/// Describes an account after these events, such as `alice-1 had £17.00`.
pub(crate) fn describe_state(key: &Key, events: &[&Event]) -> Option<String> {
    let account = key.as_str().strip_prefix("acc-")?;
    let amounts = events.iter().map(|event| {
        let pence = i128::from(payload(event)["pence"].as_i64().unwrap_or_default());
        match event.event_type.as_str() {
            "ConfirmedDebit" => -pence,
            "ConfirmedCredit" => pence,
            _ => 0,
        }
    });
    Some(format!("{account} had {}", pounds(amounts.sum())))
}
