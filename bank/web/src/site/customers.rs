//! Gives customers numbers as ids. Ids become keys of the log, which cannot be forgotten, so only the vault knows which
//! name has which id.

use std::{sync::atomic::Ordering, time::Duration};

use dacapo_bank::ids::{AccountId, UserId};

use super::Site;
use crate::{actions::Fields, ledger::Ledger, typed, vault::VaultError};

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

    /// Replaces owners' names by their ids in the fields that name accounts: `bob-purse` becomes `c102-purse`.
    pub(super) async fn resolve_names(&self, fields: &Fields) -> Result<Fields, VaultError> {
        let mut fields = fields.clone();
        for (_, text) in fields.iter_mut().filter(|(name, _)| ["account", "to"].contains(&name.as_str())) {
            let Ok(account) = AccountId::new(typed::account(text)) else { continue };
            let Some((name, rest)) = account.as_str().split_once('-') else { continue };
            let Some(owner) = self.vault.by_name(name).await? else { continue };
            // An account that exists under the typed id is left as it is.
            let exists = self.ledger.until(LEDGER_WAIT_MAX, |ledger| Some(ledger.account(&account).is_some())).await;
            if exists != Some(true) {
                *text = format!("{}-{rest}", owner.id);
            }
        }
        Ok(fields)
    }
}
