//! Revokes in a restored store the tokens that the store before it has revoked since the backup.

use std::{collections::BTreeSet, path::Path, sync::Arc};

use dacapo_core::{
    EventId, NewEvent, Source, TokenName,
    access::{self, SecretHash, TokenBook},
    hooks::Clock as _,
    store::{Reader as _, Store as _, StoreError, SystemEvent},
};

use super::{Db, Options, SqliteStore, open};
use crate::{
    clock::SystemClock,
    offline::{first_commit, token_events},
};

/// What a restore has done about tokens.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Revocations {
    /// The tokens of the backup that were revoked again.
    pub repeated: Vec<TokenName>,
    /// How many tokens of the backup no former store knows, so that they may have been revoked.
    pub unknown: usize,
}

/// The tokens that former stores have had.
#[derive(Default)]
struct FormerTokens {
    all: BTreeSet<SecretHash>,
    revoked: BTreeSet<SecretHash>,
}

impl FormerTokens {
    /// Adds those of a store. Nothing is added if it is missing, or damaged.
    fn add(&mut self, store: &Path) {
        let Ok(mut db) = open::reader(store, &Options::default()).map(Db::new) else { return };
        let Ok(events) = token_events(|query| db.snapshot(|snapshot| snapshot.query(query))) else { return };
        let (mut book, mut made) = (TokenBook::default(), BTreeSet::new());
        for event in &events {
            made.extend(book.apply(event).and_then(|name| book.get(&name)).map(|token| token.hash.clone()));
        }
        self.revoked.extend(made.iter().filter(|hash| book.find(hash).is_none()).cloned());
        self.all.extend(made);
    }
}

/// Repeats in the copy of a backup the revocations of these stores.
pub(super) fn repeat<'a>(
    copy: &mut SqliteStore,
    formers: impl Iterator<Item = &'a Path>,
) -> Result<Revocations, StoreError> {
    let mut book = TokenBook::default();
    for event in token_events(|query| copy.query(query))? {
        book.apply(&event);
    }
    let valid: Vec<_> = book.tokens().filter(|token| !token.revoked).collect();
    if valid.is_empty() {
        return Ok(Revocations::default());
    }
    let mut former = FormerTokens::default();
    formers.filter(|store| store.exists()).for_each(|store| former.add(store));
    let unknown = valid.iter().filter(|token| !former.all.contains(&token.hash)).count();
    let revoked: Vec<_> = valid.into_iter().filter(|token| former.revoked.contains(&token.hash)).collect();
    if revoked.is_empty() {
        return Ok(Revocations { repeated: Vec::new(), unknown });
    }
    let recovered = copy.recover()?;
    let mut commit = first_commit(copy, &recovered)?;
    for token in &revoked {
        let SystemEvent { key, event_type, data, .. } = access::revoked(token, Some(access::BY_RESTORE.to_owned()));
        let position = commit.events.last().map_or(recovered.position, |event| event.position).next();
        let id = EventId::of(format!("$bus/{}/{}", commit.term, commit.events.len() + 1));
        let event = NewEvent::new(id, event_type, key, data).with_source(Source::of("$bus"));
        commit.events.push(Arc::new(event.accepted(position, token.version.next(), SystemClock::new().now().wall)));
    }
    copy.commit(&commit)?;
    Ok(Revocations { repeated: revoked.iter().map(|token| token.name.clone()).collect(), unknown })
}
