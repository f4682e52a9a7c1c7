//! Gives customers numbers as ids. Ids become keys of the log, which cannot be forgotten, so only the vault knows which
//! name has which id.
//!
//! Payments go to ids alone. A forgotten customer's name becomes free, so a name in an address could capture their payments.

use std::{sync::atomic::Ordering, time::Duration};

use dacapo_bank::ids::UserId;

use super::Site;
use crate::{ledger::Ledger, vault::VaultError};

pub(super) const FIRST_NUMBER: u64 = 101;

/// How long a sign-up waits for a ledger that is being rebuilt.
const LEDGER_WAIT_MAX: Duration = Duration::from_secs(8);

impl Site {
    /// Removes the name, password and sessions of each customer who is forgotten in the log. It never returns.
    pub async fn follow_forgetting(&self) {
        let (mut changes, mut removed) = (self.ledger.watch(), Vec::new());
        loop {
            let changed = |_, ledger: &Ledger| (ledger.forgotten() != removed).then(|| ledger.forgotten().to_vec());
            if let Some(forgotten) = self.ledger.read(changed).flatten() {
                match self.vault.forget(forgotten.clone()).await {
                    Ok(()) => removed = forgotten,
                    Err(error) => tracing::error!(%error, "cannot remove the names of forgotten customers"),
                }
                self.sessions_ended.send_modify(|left| *left += 1);
            }
            // The sender lives in the ledger.
            let _ = changes.changed().await;
        }
    }

    /// Returns an id that nobody has or had, such as `c101`. Returns `None` if the ledger is not ready in time.
    pub(super) async fn new_id(&self) -> Result<Option<UserId>, VaultError> {
        loop {
            let id =
                UserId::new(format!("c{}", self.next_number.fetch_add(1, Ordering::Relaxed))).expect("can be an id");
            let is_taken = |ledger: &Ledger| Some(ledger.knows(&id) || ledger.forgotten().contains(&id));
            let Some(is_taken) = self.ledger.until(LEDGER_WAIT_MAX, is_taken).await else { return Ok(None) };
            // The vault may know an id that the log has lost, or a user whose name looks like this id.
            if !is_taken && self.vault.by_id(&id).await?.is_none() && self.vault.by_name(id.as_str()).await?.is_none() {
                return Ok(Some(id));
            }
        }
    }

    /// Whether a name is the id of a customer, whom its holder could then pass for.
    pub(super) async fn is_id_of_another(&self, name: &UserId) -> Result<bool, VaultError> {
        Ok(match self.vault.by_id(name).await? {
            Some(other) => other.name != name.as_str(),
            None => self.ledger.until(LEDGER_WAIT_MAX, |ledger| Some(ledger.knows(name))).await == Some(true),
        })
    }
}
