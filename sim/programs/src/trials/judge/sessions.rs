//! Differences in sessions only warn, since most frameworks let the last request of a user overwrite the whole session.
//!
//! `learn/session_stores.rs` defines a session, and `weight` excuses its rows. This module excuses responses, in three cases:
//!
//! * The tried requests change nothing but their session.
//! * A flash message is shown once: no difference is left if each page that is sent a cookie is loaded once more.
//! * A session's row differs, no other row or call does, and the differing responses are built only from compared rows. That does not
//!   excuse a different status if both racers write another table: a lost update there may hide in noise, as with a salted password.
//!
//! A request that fails is never excused, and neither is a race of two users, who have no session in common.
//! `Part::Look` is the first part of a run that is compared after the tried requests.

use dacapo_harness::plans::plan::{Trial, TrialRequest};

use super::{Anomaly, Conditions, Judge, Mismatch, weight::Fit};
use crate::{
    script::{AccessSet, Move, Part, Resource, Role, Script, ScriptRun, SendMode},
    trials::compare::{Change, Difference, Origin},
};

impl Judge<'_> {
    /// The mismatch with a baseline that differs only by a session, if there is one.
    pub(super) fn mismatch_of_session(&self, run: &ScriptRun, anomaly: &Anomaly) -> Result<Option<Mismatch>, String> {
        let tried = || self.trial.tried.iter().filter_map(|id| self.trial.request(*id));
        let has_failure =
            run.responses.iter().any(|response| response.part >= Part::Look && response.answer.has_failed());
        if has_failure || tried().any(|request| request.is_as_other_user) {
            return Ok(None);
        }
        for mismatch in &anomaly.mismatches {
            let is_of_user = |difference: &Difference| {
                difference.part >= Part::Look
                    && self.request_of(difference).is_some_and(|it| has_cookie(self.trial, it))
            };
            let Some(first) = mismatch.differences.first().filter(|first| is_of_user(first)) else { continue };
            // If sessions are stored in rows, those must differ. The requests may also have changed something in memory.
            let may_differ = self.trial.session_tables.is_empty()
                || self.sessions_differ([run, &*self.baseline(mismatch.mode)?], Part::Look);
            // A page that empties the session may show a lost message beside a lost update.
            let is_shown_once = self.request_of(first).is_some_and(|page| page.changes_only_session);
            let changes_only_session =
                tried().all(|request| request.changes_only_session) && may_differ && !is_shown_once;
            let are_all_of_user = mismatch.differences.iter().all(is_of_user);
            if changes_only_session || (are_all_of_user && self.fits_without_messages(mismatch.mode)?) {
                return Ok(Some(mismatch.clone()));
            }
        }
        Ok(None)
    }

    /// Whether at most a session differs after its flash messages have been shown.
    fn fits_without_messages(&self, mode: SendMode) -> Result<bool, String> {
        let run = (self.play)(Conditions::ReloadedTrial, SendMode::AsTried, self.rest_us)?;
        let baseline = (self.play)(Conditions::Reloaded, mode, self.rest_us)?;
        let Fit::Fails(Mismatch { differences, .. }) = self.fit(&run, &baseline, mode) else { return Ok(true) };
        // What follows is the third case of the head.
        if !run.unread().is_empty() || !self.sessions_differ([&run, &baseline], differences[0].part.max(Part::Look)) {
            return Ok(false);
        }
        let traced = (self.play)(Conditions::Traced, mode, self.rest_us)?;
        if let [first, second] = self.trial.tried[..]
            && first != second
            && differences.iter().any(|difference| matches!(difference.change, Change::Status { .. }))
        {
            let racers = [(0, first), (1, second)].map(|(nth, id)| AccessSet::of(&traced, Part::Tried(nth), id));
            if write_common_table(self.trial, &racers) {
                return Ok(false);
            }
        }
        Ok(differences.iter().all(|difference| {
            let Some(request) = self.request_of(difference) else { return false };
            let access_set = AccessSet::of(&traced, difference.part, request.id);
            access_set.reads().iter().all(|resource| matches!(resource, Resource::Table(_)))
        }))
    }

    fn sessions_differ(&self, runs: [&ScriptRun; 2], part: Part) -> bool {
        let [own, baseline] = runs.map(|run| contents_of_sessions(self.trial, run, part));
        own != baseline
    }

    /// The request whose response differs.
    fn request_of(&self, difference: &Difference) -> Option<&TrialRequest> {
        let Origin::Response { operation, .. } = difference.origin else { return None };
        self.trial.request((operation % Trial::IDS) as u32)
    }
}

/// The script in which each page that may show a message is loaded once before it is compared.
pub(super) fn reloading(script: Script, trial: &Trial) -> Script {
    let only_shows = |it: &TrialRequest| it.is_read || (it.method == "GET" && it.changes_only_session);
    let is_page = |it: &TrialRequest| has_cookie(trial, it) && only_shows(it);
    let mut moves = Vec::new();
    for step in script.0 {
        match step {
            Move::Send(Part::Look | Part::LookAgain | Part::After, id) if trial.request(id).is_some_and(is_page) => {
                moves.extend([Move::Send(Part::Unheard, id), step]);
            }
            Move::UnlessConfirmed(retry) => moves.push(Move::UnlessConfirmed(reloading(Script(retry), trial).0)),
            _ => moves.push(step),
        }
    }
    Script(moves)
}

/// Whether both write a table that holds no sessions.
fn write_common_table(trial: &Trial, [one, other]: &[AccessSet; 2]) -> bool {
    let is_state = |it: &&Resource| matches!(it, Resource::Table(name) if !trial.session_tables.contains(name));
    one.writes().intersection(&other.writes()).any(is_state)
}

fn has_cookie(trial: &Trial, request: &TrialRequest) -> bool {
    trial.keeps_cookies || request.headers.iter().any(|(name, _)| name == "cookie")
}

/// The texts in the rows of sessions, without times and signatures. The usual comparison of rows treats a signed text as noise.
fn contents_of_sessions(trial: &Trial, run: &ScriptRun, part: Part) -> Vec<String> {
    let tables = run.readings.iter().filter(|reading| reading.part == part).flat_map(|reading| &reading.tables);
    let mut contents = Vec::new();
    for table in tables.filter(|table| trial.session_tables.contains(&table.name)) {
        for (column, value) in table.added.iter().flat_map(|row| table.columns.iter().zip(row)) {
            let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
            if column.role == Role::Plain && !column.is_key && text.parse::<f64>().is_err() {
                contents.push(without_times(&text));
            }
        }
    }
    contents.sort_unstable();
    contents
}

/// Of JSON, drops the texts that look like times. Of anything else, drops what follows the first colon, such as a signature.
fn without_times(text: &str) -> String {
    if text.starts_with(['{', '[']) {
        let is_time = |part: &&str| part.starts_with(char::is_numeric) && part.contains(':');
        return text.split('"').filter(|part| !is_time(part)).collect();
    }
    text.split(':').next().unwrap_or_default().to_owned()
}

#[cfg(test)]
mod tests {
    use super::{AccessSet, Resource, Trial, write_common_table};
    use crate::script::{Access, AccessKind};

    fn writing(tables: [&str; 2]) -> AccessSet {
        let writes = tables.iter().map(|name| Resource::Table((*name).to_owned())).collect();
        AccessSet { accesses: vec![Access { kind: AccessKind::Write, writes, ..Access::default() }] }
    }

    #[test]
    fn racers_may_hide_a_lost_update_only_in_a_table_that_both_write_beside_their_session() {
        let mut trial = Trial::default();
        trial.session_tables.insert("sessions".to_owned());
        assert!(write_common_table(&trial, &[["sessions", "users"], ["users", "log"]].map(writing)));
        assert!(!write_common_table(&trial, &[["sessions", "users"], ["sessions", "log"]].map(writing)));
    }
}
