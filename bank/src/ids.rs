//! The ids of users, accounts and transactions. Customers choose them, so that a request can be repeated.
//!
//! An id is part of paths and keys. Only letters, digits, `-`, `_` and `.` are allowed, so that it needs no escaping.

use std::fmt;

use dacapo_core::Key;
use serde::{Deserialize, Serialize};

/// The most bytes that an id may have: enough for a UUID with a prefix, short enough for a line.
pub(crate) const ID_BYTES_MAX: usize = 64;

/// Why a text is not a valid id.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum IdError {
    /// It is empty, or too long.
    #[error("{what} has {bytes} bytes; give 1 to {ID_BYTES_MAX}")]
    Length {
        /// The kind of id, such as "a user's id".
        what: &'static str,
        /// How long it is.
        bytes: usize,
    },
    /// It would need escaping.
    #[error("{what} contains {character:?}; use letters, digits, \"-\", \"_\" and \".\" only")]
    Character {
        /// The kind of id, such as "a user's id".
        what: &'static str,
        /// The first character that is not allowed.
        character: char,
    },
}

fn check(what: &'static str, text: &str) -> Result<(), IdError> {
    if text.is_empty() || text.len() > ID_BYTES_MAX {
        return Err(IdError::Length { what, bytes: text.len() });
    }
    let is_allowed = |character: &char| character.is_ascii_alphanumeric() || matches!(character, '-' | '_' | '.');
    match text.chars().find(|character| !is_allowed(character)) {
        Some(character) => Err(IdError::Character { what, character }),
        None => Ok(()),
    }
}

macro_rules! ids {
    ($($(#[$doc:meta])* $name:ident = $what:literal;)*) => {$(
        $(#[$doc])*
        #[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        #[serde(try_from = "String", into = "String")]
        pub struct $name(String);

        impl $name {
            /// Checks the text.
            pub fn new(text: impl Into<String>) -> Result<Self, IdError> {
                let text = text.into();
                check($what, &text)?;
                Ok(Self(text))
            }

            /// The text.
            pub fn as_str(&self) -> &str {
                &self.0
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.pad(&self.0)
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&self.0)
            }
        }

        impl TryFrom<String> for $name {
            type Error = IdError;
            fn try_from(text: String) -> Result<Self, IdError> {
                Self::new(text)
            }
        }

        impl From<$name> for String {
            fn from(id: $name) -> String {
                id.0
            }
        }
    )*};
}

ids! {
    /// A user's id.
    UserId = "a user's id";
    /// An account's id.
    AccountId = "an account's id";
    /// A transaction's id.
    TransactionId = "a transaction's id";
}

impl UserId {
    /// The key of the user's events.
    pub(crate) fn key(&self) -> Key {
        Key::of(format!("user-{self}"))
    }
}

impl AccountId {
    /// The key of the account's events.
    pub fn key(&self) -> Key {
        Key::of(format!("acc-{self}"))
    }

    /// The key of the request to create the account. It is a separate key, so that a second request conflicts only within
    /// the users service, and never with the account's payments.
    pub(crate) fn creation_key(&self) -> Key {
        Key::of(format!("creation-{self}"))
    }
}

impl TransactionId {
    /// The key of the transaction's events.
    pub fn key(&self) -> Key {
        Key::of(format!("trans-{self}"))
    }

    /// The transaction whose key this is.
    pub fn of_key(key: &Key) -> Option<Self> {
        Self::new(key.as_str().strip_prefix("trans-")?).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_needs_no_escaping_anywhere() {
        assert_eq!(AccountId::new("").unwrap_err(), IdError::Length { what: "an account's id", bytes: 0 });
        assert!(matches!(UserId::new("x".repeat(65)), Err(IdError::Length { bytes: 65, .. })));
        for (text, character) in [("a/b", '/'), ("a b", ' '), ("ä", 'ä'), ("a\n", '\n'), ("$a", '$')] {
            assert_eq!(TransactionId::new(text), Err(IdError::Character { what: "a transaction's id", character }));
        }
        assert!(serde_json::from_str::<UserId>("\"a?b\"").is_err());
    }

    #[test]
    fn the_keys_say_what_they_are_about() {
        let account = AccountId::new("alice-1").unwrap();
        assert_eq!((account.key(), account.creation_key()), (Key::of("acc-alice-1"), Key::of("creation-alice-1")));
        assert_eq!(UserId::new("alice").unwrap().key(), Key::of("user-alice"));
        let transaction = TransactionId::new("t7").unwrap();
        assert_eq!(TransactionId::of_key(&transaction.key()), Some(transaction));
        assert_eq!(TransactionId::of_key(&Key::of("acc-alice-1")), None);
    }
}
