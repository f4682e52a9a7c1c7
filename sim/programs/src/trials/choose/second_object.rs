//! Races a request with the same request on a second object, such as the checkout of another basket with the same voucher.
//!
//! A request's *object* is what an earlier change created, and what its path, or else its body, names. A second object is created
//! by sending that change again, with all that the test has done to the object since. The application may refuse that, as with a
//! unique name. Then another object that the test created by the same route is used, with the credentials of its creator.

use std::collections::BTreeMap;

use dacapo_harness::plans::plan::{Piece, Trial, TrialRequest};

use crate::{observe::protocols::secrets::is_secret, trials::learn::TestModel};

/// The most requests that are repeated to prepare a second object, and the most reads of it.
const CLONES_MAX: usize = 10;

/// Adds requests to a trial that are about the second object.
struct Cloner {
    trial: Trial,
    /// Maps the id of an original to the request that replaces it as a source of values.
    replaced: BTreeMap<u32, u32>,
    /// Headers that replace those of the originals.
    credentials: Vec<(String, Vec<Piece>)>,
    last_id: u32,
}

impl TestModel {
    /// Candidate trials in which the tried request races with itself on a second object. The caller takes the first that works.
    pub(super) fn with_second_object(&self, single: &Trial) -> Vec<Trial> {
        let request = self.request(single.tried[0]);
        // A *maker* is an earlier change. The `maker` of the object is the first one from which the path, read backwards,
        // or else the body, takes a value.
        let is_maker = |id: &u32| self.step(*id).changes && single.before.contains(id);
        let mut sources = request.path.iter().rev().chain(&request.body).filter_map(Piece::source);
        let Some(maker) = sources.find(is_maker).filter(|_| !request.is_signed) else { return Vec::new() };
        let cloner = || Cloner {
            trial: single.clone(),
            replaced: BTreeMap::new(),
            credentials: Vec::new(),
            last_id: self.steps.len() as u32,
        };

        let mut fresh = cloner();
        fresh.send_before(maker);
        let mut trials = vec![fresh.finish(single)];

        let is_peer = |id: &&u32| **id != maker && is_maker(id) && self.step(**id).route == self.step(maker).route;
        if let Some(peer) = single.before.iter().rfind(is_peer) {
            let mut existing = cloner();
            existing.replaced.insert(maker, *peer);
            existing.credentials.extend(self.request(*peer).headers.iter().filter(|it| is_secret(&it.0)).cloned());
            trials.push(existing.finish(single));
        }
        trials
    }
}

impl Cloner {
    /// Repeats for the second object what the test did to the first, and adds the rival and the reads of the second object.
    fn finish(mut self, single: &Trial) -> Trial {
        for id in &single.before {
            let is_needed = !self.original(*id).is_read || self.is_source(*id);
            if is_needed && self.names_object(*id) && self.replaced.len() < CLONES_MAX {
                self.send_before(*id);
            }
        }
        let rival = self.add_clone(single.tried[0]);
        self.trial.tried.push(rival);
        let reads: Vec<u32> = single.look.iter().copied().filter(|id| self.names_object(*id)).collect();
        for read in reads.into_iter().take(CLONES_MAX) {
            let clone = self.add_clone(read);
            self.trial.look.push(clone);
        }
        self.trial
    }

    fn send_before(&mut self, id: u32) {
        let clone = self.add_clone(id);
        self.trial.before.push(clone);
    }

    /// Returns the id of the clone.
    fn add_clone(&mut self, id: u32) -> u32 {
        let mut clone = self.original(id).clone();
        self.last_id += 1;
        (clone.id, clone.fixture) = (self.last_id, None);
        for piece in clone.pieces_mut() {
            let Piece::Flow { from, .. } = piece else { continue };
            for source in from {
                *source = self.replaced.get(source).copied().unwrap_or(*source);
            }
        }
        clone.headers.retain(|(name, _)| self.credentials.iter().all(|(other, _)| other != name));
        clone.headers.extend_from_slice(&self.credentials);
        self.trial.requests.push(clone);
        self.replaced.entry(id).or_insert(self.last_id);
        self.last_id
    }

    /// Whether its path or body takes a value from a request that has a replacement.
    fn names_object(&self, id: u32) -> bool {
        let TrialRequest { path, body, .. } = self.original(id);
        path.iter().chain(body).filter_map(Piece::source).any(|source| self.replaced.contains_key(&source))
    }

    fn is_source(&self, id: u32) -> bool {
        self.trial.requests.iter().flat_map(TrialRequest::pieces).any(|piece| piece.source() == Some(id))
    }

    fn original(&self, id: u32) -> &TrialRequest {
        self.trial.request(id).expect("a trial has the requests that it sends")
    }
}
