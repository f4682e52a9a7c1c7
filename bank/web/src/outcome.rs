//! The outcome of a user's action.

use dacapo_bank::{
    events::Reason,
    ids::{AccountId, TransactionId},
    money::{self, Pence},
};
use dacapo_core::Position;
use serde::Serialize;

/// The outcome of an action, with a sentence for people.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(tag = "outcome", rename_all = "snake_case")]
pub enum Outcome {
    /// It happened.
    Accepted {
        /// What happened.
        sentence: String,
        /// Its position in the log. A reader that has followed the log up to here sees it.
        position: Position,
    },
    /// It did not happen, and will not.
    Rejected {
        /// The machine-readable reason.
        reason: String,
        /// Why, and what to do.
        sentence: String,
    },
    /// The outcome is not known yet.
    Pending {
        /// What is known.
        sentence: String,
        /// The payment whose outcome the live connection will report. `None` means that it is not even known whether the
        /// request has arrived. It should then be sent again unchanged, which cannot make it happen twice.
        #[serde(skip_serializing_if = "Option::is_none")]
        payment: Option<TransactionId>,
    },
}

impl Outcome {
    /// It was refused for this reason.
    pub fn rejected(reason: &str, sentence: impl Into<String>) -> Self {
        Self::Rejected { reason: reason.to_owned(), sentence: sentence.into() }
    }

    /// The sentence that is shown to the user.
    pub(crate) fn sentence(&self) -> &str {
        match self {
            Self::Accepted { sentence, .. } | Self::Rejected { sentence, .. } | Self::Pending { sentence, .. } => {
                sentence
            }
        }
    }

    /// The kind of outcome, as one word.
    pub fn word(&self) -> &'static str {
        match self {
            Self::Accepted { .. } => "accepted",
            Self::Rejected { .. } => "rejected",
            Self::Pending { .. } => "pending",
        }
    }
}

/// Why a transfer was rejected. The sentence reveals nothing about the balance of the other account.
pub(crate) fn sentence(reason: Reason, from: &AccountId, to: &AccountId) -> String {
    match reason {
        Reason::UnknownSender => format!("There is no account {from} to pay from. Choose one of yours."),
        Reason::UnknownRecipient => format!("There is no account {to}. Check the id that you were given."),
        Reason::InsufficientFunds => {
            format!("There is not enough money in {from}. Send less, or make a deposit first.")
        }
        Reason::BalanceTooLarge => format!("{to} cannot take that much. Send less."),
        Reason::SelfTransfer => "An account cannot pay itself. Choose another recipient.".to_owned(),
        Reason::NoMoney => "The amount must be at least £0.01.".to_owned(),
    }
}

/// Formats an amount like `£1,234.50`. The page's script has the same function, and a browser test compares the two.
pub(crate) fn pounds(pence: Pence) -> String {
    money::pounds(pence.get().into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::amount::amount;

    #[test]
    fn amounts_are_read_as_people_write_them() {
        for (text, pence) in
            [("12", 1_200), ("12.5", 1_250), (" £1,234.50 ", 123_450), ("0.01", 1), (".5", 50), ("7.", 700)]
        {
            assert_eq!(amount(text).map(Pence::get), Ok(pence), "{text}");
        }
        for text in ["", "£", ".", "0", "0.00", "-1", "1.234", "twelve", "1e3", "99999999999999999999"] {
            assert!(amount(text).is_err(), "{text}");
        }
        assert!(amount("10000000000000.01").is_err_and(|sentence| sentence.contains("too large")));
    }

    #[test]
    fn a_rejection_tells_nothing_of_the_other_account() {
        let (from, to) = (AccountId::new("a").unwrap(), AccountId::new("b").unwrap());
        assert!(!sentence(Reason::BalanceTooLarge, &from, &to).chars().any(|c| c.is_ascii_digit()));
    }
}
