//! Personal values in an instance: declaring them, and folding again after a *forgetting*, when a person was forgotten.
//!
//! The bus announces its latest forgetting after `welcome` and whenever there is a new one, ahead of every later event.
//! So data that was stored up to a position after a forgetting holds none of its values.
//!
//! * Only the keys that a forgetting names are folded again. If it names none, all are.
//! * An instance that was away may have missed several. It reads them before it resumes its work.

use std::collections::BTreeSet;

use dacapo_core::{
    Event, EventType, Key, NewEvent, Position, Receipt, Version,
    personal::{self, AffectedKeys, Book, Change, Rule},
    planted::Bug,
    store::{EVERY_TYPE, SystemEvent},
    trace::What,
    wire::{Events, Publish, Read, ReadWhat},
};

use super::{AnyInstance, Purpose, REQUEST_ANSWERED, ids};

/// An instance looks for missed forgettings among this many of the latest changes.
const CHANGES_READ_MAX: u64 = 1_000;

/// With more missed keys than this, it is faster to fold all keys again.
const MISSED_KEYS_MAX: usize = 10_000;

#[derive(Debug, Clone, Default)]
pub(super) struct Personal {
    /// The declarations and the latest forgetting, as of the bus's last notice.
    pub(super) book: Book,
    /// The position up to which a previous incarnation has followed this log.
    pub(super) followed: Position,
    /// Which declaration is awaited, or why it was refused, as a sentence.
    pub(super) undeclared: Option<String>,
    pub(super) missed: Option<MissedForgettings>,
    /// See [`Machine::record_forgettings`](super::Machine::record_forgettings).
    pub(super) is_recorded: bool,
}

/// Forgettings that have happened while the instance had no session, and that it has yet to obey.
#[derive(Debug, Clone)]
pub(super) struct MissedForgettings {
    /// The forgettings up to this position are already obeyed.
    after: Position,
    /// The keys of the missed forgettings that are known so far.
    keys: BTreeSet<Key>,
}

impl Personal {
    /// Whether the log may show an event of this type without values that it was sent with.
    pub(super) fn may_lack_values(&self, event_type: &EventType) -> bool {
        self.book.last_forgetting().is_some()
            && (self.book.declares(event_type) || [EVERY_TYPE, REQUEST_ANSWERED].contains(&event_type.as_str()))
    }
}

impl AnyInstance {
    /// Declares the service's personal fields, from the rule at `index` on, before anything else is done in a session.
    pub(super) fn declare(&mut self, index: usize) {
        let rule = self.service.personal().into_iter().nth(index);
        self.personal.undeclared = rule.as_ref().map(|rule| self.waiting_message(rule));
        let Some(rule) = rule else { return self.verify_log() };
        let SystemEvent { key, event_type, data, .. } = Change::Declared(rule).event(None);
        let events = vec![NewEvent::new(ids::declared(&self.name, &data), event_type, key, data)];
        let request = self.questions.ask(Purpose::Declaration(index), self.now.monotonic);
        self.send(Publish::new(request, events));
    }

    /// Handles the receipt of a declaration. The instance does no work without them, or its values would stay in the log for ever.
    pub(super) fn on_declared(&mut self, index: usize, receipts: &[Receipt]) {
        match (receipts.first(), self.service.personal().get(index)) {
            // A refusal does no harm if an earlier declaration covers the rule. Otherwise reconnecting soon is pointless.
            (Some(Receipt::Refused { message, .. }), Some(rule)) if !self.personal.book.covers(rule) => {
                let why = format!("{}: {message}", self.waiting_message(rule));
                tracing::error!("{why}");
                self.personal.undeclared = Some(why);
                self.hang_up(true);
            }
            (Some(Receipt::Throttled | Receipt::Inconsistent { .. }) | None, _) => self.hang_up(false),
            _ => self.declare(index + 1),
        }
    }

    fn waiting_message(&self, rule: &Rule) -> String {
        format!("{} waits until the personal fields of {} are declared", self.name, rule.event_type)
    }

    /// Handles the bus's notice of which fields are personal, and of its latest forgetting.
    pub(super) fn on_notice(&mut self, notice: &Events) {
        let previous = std::mem::take(&mut self.personal.book);
        self.personal.book.extend(&notice.events);
        let Some(latest) = self.personal.book.last_forgetting() else { return };
        let is_obeyed = match previous.last_forgetting() {
            Some(known) => known == latest,
            None => latest.position <= self.personal.followed,
        };
        if is_obeyed {
            return;
        }
        let keys = AffectedKeys::named_in(latest);
        self.forms.clear_cache();
        // A handler can list events of any type, so this concerns every service.
        self.drop_queries();
        self.deliveries.mark_forgetting();
        self.requests.record_forgetting();
        // A notice at the start of a session may hide earlier forgettings. Those are read first, or else all keys are folded again.
        let may_have_missed = self.connection.is_identifying() && !self.config.planted.is(Bug::EarlierForgettingMissed);
        match keys {
            Some(keys) if may_have_missed && self.identity.position() > Position::ZERO => {
                let obeyed = previous.last_forgetting().map_or(self.personal.followed, |known| known.position);
                let none_yet = MissedForgettings { after: obeyed.min(self.identity.position()), keys: BTreeSet::new() };
                self.personal.missed.get_or_insert(none_yet).keys.extend(keys);
            }
            _ if may_have_missed => self.obey_forgetting(None),
            keys => self.obey_forgetting(keys.as_ref()),
        }
    }

    /// Starts reading the missed forgettings, if there are any. Returns whether the session must wait for them.
    pub(super) fn start_reading_missed(&mut self) -> bool {
        let Some(latest) = self.personal.missed.as_ref().and(self.personal.book.last_forgetting()) else {
            return false;
        };
        self.read_forgettings(Version(latest.version.0.saturating_sub(CHANGES_READ_MAX)), true);
        true
    }

    fn read_forgettings(&mut self, after: Version, is_first: bool) {
        let request = self.questions.ask(Purpose::Forgettings { is_first }, self.now.monotonic);
        self.send(Read { request, what: ReadWhat::Key { key: personal::key(), after, types: Vec::new() } });
    }

    /// Handles a page of forgettings. `page` is `None` if the bus has refused the read.
    pub(super) fn on_forgettings_page(&mut self, page: Option<&Events>, is_first: bool) {
        if let Some(mut missed) = self.personal.missed.take() {
            // `None` if the missed keys cannot all be known, so that all keys are folded again.
            let usable = page.filter(|page| missed.add(&page.events, is_first));
            if let Some(last) = usable.filter(|page| page.more).and_then(|page| page.events.last()) {
                self.personal.missed = Some(missed);
                return self.read_forgettings(last.version, false);
            }
            self.obey_forgetting(usable.map(|_| &missed.keys));
        }
        self.resume();
    }

    /// Drops what was folded from `keys`, or from all keys if that is `None`.
    fn obey_forgetting(&mut self, keys: Option<&BTreeSet<Key>>) {
        self.personal.missed = None;
        // The answers to calls may hold copies, and can be of any type.
        let may_lack = |event_type| !self.outsides.is_empty() || self.personal.may_lack_values(event_type);
        let [affects_states, affects_view] = [&self.types, &self.view_types].map(|types| types.iter().any(may_lack));
        if affects_states {
            self.drop_states(keys);
        }
        if affects_view {
            match keys {
                Some(keys) => self.refold_view(keys),
                None => self.rebuild_view(),
            }
        }
        if let Some(latest) = self.personal.book.last_forgetting().filter(|_| self.personal.is_recorded) {
            self.record(What::ForgettingObeyed {
                service: self.name.clone(),
                instance: self.config.name.clone(),
                incarnation: self.config.incarnation,
                position: latest.position,
            });
        }
    }
}

impl MissedForgettings {
    /// Adds the keys from a page of changes. Returns whether all missed keys are still known.
    fn add(&mut self, changes: &[std::sync::Arc<Event>], is_first: bool) -> bool {
        // The first page must begin with the first change of all, or with one that is already obeyed.
        let reaches_back = |first: &Event| first.version <= Version(1) || first.position <= self.after;
        if is_first && !changes.first().is_some_and(|first| reaches_back(first)) {
            return false;
        }
        for event in changes.iter().filter(|event| event.position > self.after) {
            if Change::of(event).is_some_and(|change| change.is_forgetting()) {
                let Some(keys) = AffectedKeys::named_in(event) else { return false };
                self.keys.extend(keys);
            }
        }
        self.keys.len() <= MISSED_KEYS_MAX
    }
}
