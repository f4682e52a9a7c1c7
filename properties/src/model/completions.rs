//! Tracks the `complete` frames that the bus receives, and checks its responses to them and what it commits for them.

use dacapo_core::{
    Event, Guard, Key, NewEvent, Position, ServiceName, Version,
    bus::{Admin, ConnId},
    store::{Commit, Completion, Ended, LaneChange},
    wire::{Complete, Completed, Conflict, Fenced, Only, Rejected, Token},
};

use super::{Broken, Judged, Log, Mark, Model, Speaker, judge, must};

/// A `complete` that this incarnation of the bus has received.
#[derive(Debug, Clone, PartialEq)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "each is a fact that was seen or not, and they do not exclude each other"
)]
pub(super) struct Completing {
    pub(super) conn: ConnId,
    service: Option<ServiceName>,
    position: Position,
    token: Token,
    events: Vec<NewEvent>,
    guards: Vec<Guard>,
    only: Option<Only>,
    /// The end of the log when it arrived.
    since: Position,
    /// The event had been completed, durably, when it arrived.
    was_completed: bool,
    /// An earlier event of its lane was undone when it arrived.
    behind: bool,
    /// A commit contains this completion.
    matched: bool,
    /// The bus has sent a frame that may be the response to this one, or to another frame of the connection.
    pub(super) in_doubt: bool,
    pub(super) answered: bool,
}

impl Completing {
    fn speaker(&self, log: &Log) -> Option<Speaker> {
        let event: &Event = log.event(self.position)?;
        Some(Speaker::Completion(self.service.clone()?, Box::new(event.clone())))
    }

    /// Returns whether the events that `completion` has produced are those of this request, at consecutive positions.
    fn is_produced(&self, log: &Log, completion: &Completion) -> bool {
        let Some(speaker) = self.speaker(log) else { return false };
        let fits = |(event, position): (&NewEvent, &Position)| {
            log.event(*position).is_some_and(|logged| speaker.same(log, &self.events, event, logged))
        };
        self.events.len() == completion.produced.len()
            && self.events.iter().zip(&completion.produced).all(fits)
            && completion.produced.windows(2).all(|pair| pair[0].next() == pair[1])
    }
}

impl Model {
    pub(super) fn on_complete(&mut self, conn: ConnId, complete: &Complete) {
        let service =
            self.connections.get(&conn).and_then(|connection| Some(connection.hello.as_ref()?.service.clone()));
        let already = service.as_ref().and_then(|service| self.log.ended(service, complete.position));
        let event = self.log.event(complete.position);
        let first = service.as_ref().zip(event).and_then(|(service, event)| {
            self.log.undone(service).find(|undone| undone.key == event.key).map(|undone| undone.position)
        });
        self.completes.push(Completing {
            conn,
            behind: first.is_some_and(|first| first < complete.position),
            was_completed: already.is_some_and(|completion| completion.ended == Ended::Completed),
            service,
            position: complete.position,
            token: complete.token,
            events: complete.events.clone(),
            guards: complete.guards.clone(),
            only: complete.only.clone(),
            since: self.log.position(),
            matched: false,
            in_doubt: false,
            answered: false,
        });
    }

    /// Checks that every completion of a commit was requested under the newest token, in the lane's order.
    pub(super) fn check_completions(&mut self, commit: &Commit, after: &Log) -> Judged {
        for completion in &commit.completions {
            match completion.ended {
                Ended::Skipped => self.check_skip(completion, commit, after)?,
                Ended::Completed => self.check_completion(completion, after)?,
            }
        }
        Ok(())
    }

    fn check_completion(&mut self, completion: &Completion, after: &Log) -> Judged {
        let Some(index) = self.newest(&completion.service, completion.position) else {
            let what = format!("{completion:?} is committed, and nobody was handed the event");
            return Err(Broken { rule: "completes_once", what });
        };
        let delivery = self.deliveries[index].clone();
        must!(
            delivery.token.epoch == completion.epoch
                && delivery.token.attempt == completion.attempt
                && completion.instance.as_ref() == Some(&delivery.instance),
            "completes_once",
            "{completion:?} is committed, the newest delivery is {delivery:?}"
        );
        // The ends of the log at which the bus may have judged the request. If it produced events, that was just before them.
        let before_produced = completion.produced.first().map(|position| position.0 - 1);
        let log_ends = before_produced.map_or(self.log.position().0..=after.position().0, |end| end..=end);
        let is_valid = |complete: &Completing| {
            complete.speaker(after).is_some_and(|speaker| {
                let judged = |end| {
                    judge(after, Position(end), &speaker, &complete.events, &complete.guards, complete.only.as_ref())
                };
                log_ends.clone().any(|end| judged(end).accepted)
            })
        };
        let fitting = self.completes.iter_mut().filter(|complete| {
            complete.conn == delivery.conn
                && complete.position == delivery.position
                && complete.token == delivery.token
                && !complete.answered
                && complete.is_produced(after, completion)
                && is_valid(complete)
        });
        // One that certainly has no response is preferred.
        let Some(request) = fitting.min_by_key(|complete| complete.in_doubt) else {
            let what =
                format!("{completion:?} is committed, and no completion that waits asked for it and holds there");
            return Err(Broken { rule: "completes_once", what });
        };
        request.matched = true;
        // If the service's types have changed since the delivery, the lane may have gained earlier events.
        let types = after.services().get(&completion.service).map(|record| &record.types);
        if types == Some(&delivery.types) {
            let earlier = after.undone(&completion.service).find(|event| event.key == completion.key);
            must!(
                earlier.is_none_or(|event| event.version > completion.version),
                "lane_order",
                "{completion:?} is committed before {earlier:?}"
            );
        }
        if !completion.produced.is_empty() {
            self.marks.reach(Mark::CompletedWithEvents);
        }
        Ok(())
    }

    fn check_skip(&mut self, completion: &Completion, commit: &Commit, after: &Log) -> Judged {
        if completion.key.is_reserved() {
            return self.check_system_skip(completion);
        }
        let asked = self.admin_calls.iter().any(|asked| {
            !asked.answered
                && matches!(&asked.admin, Admin::Skip { service, key } | Admin::SkipCall { service, key, .. }
                    if *service == completion.service && *key == completion.key)
        });
        must!(asked, "skip is asked for", "{completion:?} is committed and nobody asked");
        let lane = self.log.lane(&completion.service, &completion.key);
        let parks = commit.lanes.iter().any(|change| {
            matches!(change, LaneChange::Put(lane)
                if lane.parked.is_some() && lane.service == completion.service && lane.key == completion.key)
        });
        must!(
            parks || lane.is_some_and(|lane| lane.parked.is_some()),
            "skip is of parked lanes",
            "{completion:?} is committed, {lane:?}"
        );
        // What the service takes may change in the same commit, before or after.
        let first_by = |types: &Log| {
            let mut undone = self.log.events().iter().filter(|event| {
                event.key == completion.key
                    && types.takes(&completion.service, event)
                    && self.log.ended(&completion.service, event.position).is_none()
            });
            undone.next().map(|event| event.position)
        };
        let first = [first_by(&self.log), first_by(after)];
        must!(
            first.contains(&Some(completion.position)),
            "lane_order",
            "{completion:?} is skipped, the first undone is {first:?}"
        );
        self.marks.reach(Mark::Skipped);
        Ok(())
    }

    /// Checks the skip of a system event that could not be handled. Parking its lane would append another system event.
    fn check_system_skip(&mut self, completion: &Completion) -> Judged {
        let delivered = self.delivered.get(&(completion.service.clone(), completion.position));
        let enough = self.limits.failures_max.min(self.limits.disconnects_max);
        must!(
            delivered.is_some_and(|count| *count >= enough),
            "parking",
            "{completion:?} is passed over after {delivered:?} deliveries"
        );
        self.marks.reach(Mark::PassedOver);
        Ok(())
    }

    /// Returns whether a delivery certainly counts against its instance's credit and its lane's window. For an instance with
    /// early deliveries, it counts until its completion arrives. For other instances, it counts until that is committed.
    pub(super) fn uses_credit(&self, index: usize) -> bool {
        let super::Delivery { conn, position, token, .. } = self.deliveries[index];
        self.surely_open(index)
            && (!self.connections[&conn].is_early || self.waiting(conn, position, Some(token)).is_empty())
    }

    /// All completions under the same token.
    fn with_same_token(&self, complete: &Completing) -> impl Iterator<Item = &Completing> {
        let (position, token) = (complete.position, complete.token);
        self.completes.iter().filter(move |other| other.position == position && other.token == token)
    }

    /// Returns the indices of a connection's unanswered completions, beginning with those that certainly have no response.
    fn waiting(&self, conn: ConnId, position: Position, token: Option<Token>) -> Vec<usize> {
        let fits = |complete: &Completing| {
            complete.conn == conn
                && complete.position == position
                && !complete.answered
                && token.is_none_or(|token| complete.token == token)
        };
        let mut all: Vec<usize> = (0..self.completes.len()).filter(|index| fits(&self.completes[*index])).collect();
        all.sort_by_key(|index| self.completes[*index].in_doubt);
        all
    }

    pub(super) fn check_completed(&mut self, conn: ConnId, completed: &Completed) -> Judged {
        let waiting = self.waiting(conn, completed.position, None);
        // Prefer one that fits the response: it has entered a commit, unless the response says `already`.
        let best = waiting.iter().copied().find(|index| self.completes[*index].matched != completed.already);
        let Some(index) = best.or(waiting.first().copied()) else {
            return Err(Broken { rule: "answers", what: format!("{conn:?} did not ask for {completed:?}") });
        };
        self.completes[index].answered = true;
        let complete = &self.completes[index];
        let ended = complete.service.as_ref().and_then(|service| self.log.ended(service, completed.position));
        let Some(ended) = ended else {
            return Err(Broken { rule: "shown_is_durable", what: format!("{completed:?} answers {complete:?}") });
        };
        must!(
            completed.produced == self.log.produced(ended),
            "shown_is_durable",
            "{completed:?} is told, the log holds {ended:?}"
        );
        if completed.already {
            self.marks.reach(Mark::CompletedAlready);
        } else {
            let matched = self.with_same_token(complete).any(|complete| complete.matched);
            must!(matched, "completes_once", "{completed:?} answers {complete:?}, which entered no commit");
        }
        Ok(())
    }

    /// Returns whether a completion conflicted with these heads at some moment since it arrived.
    fn may_conflict(&self, index: usize, heads: &[(Key, Version)]) -> bool {
        let complete = &self.completes[index];
        let Some(speaker) = complete.speaker(&self.log) else { return false };
        let mut keys: Vec<&Key> = complete.guards.iter().map(|guard| &guard.key).collect();
        keys.extend(complete.events.iter().map(|event| &event.key));
        keys.sort();
        keys.dedup();
        (complete.since.0..=self.log.position().0).map(Position).any(|end| {
            let truth = keys.iter().map(|key| ((*key).clone(), self.log.head(key, end).0));
            truth.eq(heads.iter().cloned())
                && !judge(&self.log, end, &speaker, &complete.events, &complete.guards, complete.only.as_ref())
                    .inconsistent
                    .is_empty()
        })
    }

    /// Whether a completion broke this rule at some moment since it arrived.
    fn may_reject(&self, index: usize, rejected: &Rejected) -> bool {
        let complete = &self.completes[index];
        let Some(speaker) = complete.speaker(&self.log) else { return false };
        (complete.since.0..=self.log.position().0).map(Position).any(|end| {
            let allowed = judge(&self.log, end, &speaker, &complete.events, &complete.guards, complete.only.as_ref());
            // A completion may also be rejected if its events are in the log already.
            allowed.refused.contains(&rejected.reason) || allowed.duplicate.is_some_and(|known| !known.is_empty())
        })
    }

    pub(super) fn check_conflict(&mut self, conn: ConnId, conflict: &Conflict) -> Judged {
        let mut heads: Vec<(Key, Version)> =
            conflict.heads.iter().map(|head| (head.key.clone(), head.version)).collect();
        heads.sort();
        let waiting = self.waiting(conn, conflict.position, Some(conflict.token));
        let Some(index) = waiting.iter().copied().find(|index| self.may_conflict(*index, &heads)) else {
            let waiting: Vec<_> = waiting.iter().map(|index| &self.completes[*index]).collect();
            let what = format!("{conflict:?} answers one of {waiting:?}; at no moment was that so");
            return Err(Broken { rule: "receipts are true", what });
        };
        self.completes[index].answered = true;
        self.marks.reach(Mark::Conflict);
        if let Some(delivery) = self.by_token(conn, conflict.position, conflict.token) {
            let now = self.quiet_at;
            let delivery = &mut self.deliveries[delivery];
            delivery.conflict = heads;
            delivery.renewed = delivery.renewed.max(now);
        }
        Ok(())
    }

    pub(super) fn check_fenced(&mut self, conn: ConnId, fenced: &Fenced) -> Judged {
        let candidates = self.waiting(conn, fenced.position, Some(fenced.token));
        // The completion that the frame answers, if any: preferably one that is stuck.
        let mut waiting = candidates.first().copied();
        if let Some(delivery) = self.by_token(conn, fenced.position, fenced.token) {
            let is_stuck = |index: &usize| self.is_stuck(delivery, *index);
            let stuck = candidates.iter().any(is_stuck);
            waiting = candidates
                .iter()
                .copied()
                .find(|index| !self.completes[*index].in_doubt && is_stuck(index))
                .or(waiting);
            must!(
                stuck || !self.surely_open(delivery),
                "one_owner_per_lane",
                "{fenced:?} is told to the owner of {:?}",
                self.deliveries[delivery]
            );
            self.deliveries[delivery].is_active = false;
            self.deliveries[delivery].failed |= stuck;
        }
        let fence = (conn, fenced.position, fenced.token);
        let expired = self.by_token(conn, fenced.position, fenced.token).is_some_and(|index| self.is_expired(index));
        // The frame may instead be about the missed deadline, a nack or an extension.
        let has_other_cause = expired || self.nacks_and_extends.contains(&fence);
        if let Some(index) = waiting
            && has_other_cause
        {
            self.completes[index].in_doubt = true;
        } else if let Some(index) = waiting {
            self.completes[index].answered = true;
            let complete = &self.completes[index];
            must!(!complete.was_completed, "order of judgement", "{fenced:?} answers {complete:?}");
            let alone = self.with_same_token(complete).count() == 1;
            must!(
                !complete.matched || !alone,
                "completes_once",
                "{fenced:?} answers {complete:?}, which entered a commit"
            );
            self.marks.reach(Mark::Fenced);
        }
        Ok(())
    }

    /// Returns whether a completion has met a conflict whose heads have not grown since the last one, which counts as a nack.
    fn is_stuck(&self, delivery: usize, complete: usize) -> bool {
        let previous = &self.deliveries[delivery].conflict;
        let complete = &self.completes[complete];
        let Some(speaker) = complete.speaker(&self.log) else { return false };
        let guards = complete.guards.iter().map(|guard| &guard.key);
        let keys: Vec<&Key> = guards.chain(complete.events.iter().map(|event| &event.key)).collect();
        (complete.since.0..=self.log.position().0).map(Position).any(|end| {
            let is_unchanged = |key: &Key| {
                previous.iter().any(|(earlier_key, head)| earlier_key == key && *head >= self.log.head(key, end).0)
            };
            let conflicts =
                !judge(&self.log, end, &speaker, &complete.events, &complete.guards, complete.only.as_ref())
                    .inconsistent
                    .is_empty();
            conflicts && keys.iter().copied().all(is_unchanged)
        })
    }

    /// Handles an error that names no request, and says that an earlier delivery of the lane must come first. Returns whether
    /// it may be the response to a completion.
    pub(super) fn on_out_of_turn(&mut self, conn: ConnId) -> bool {
        let waits = |complete: &&mut Completing| complete.conn == conn && !complete.answered && complete.behind;
        let mut found = false;
        for complete in self.completes.iter_mut().filter(waits) {
            // The error does not say which completion or nack it refers to.
            complete.in_doubt = true;
            found = true;
        }
        if found {
            self.marks.reach(Mark::OutOfTurn);
        }
        found
    }

    pub(super) fn check_rejected(&mut self, conn: ConnId, rejected: &Rejected) -> Judged {
        let waiting = self.waiting(conn, rejected.position, Some(rejected.token));
        let Some(index) = waiting.iter().copied().find(|index| self.may_reject(*index, rejected)) else {
            let waiting: Vec<_> = waiting.iter().map(|index| &self.completes[*index]).collect();
            let what = format!("{rejected:?} answers one of {waiting:?}; at no moment was that so");
            return Err(Broken { rule: "receipts are true", what });
        };
        self.completes[index].answered = true;
        let complete = &self.completes[index];
        let alone = self.with_same_token(complete).count() == 1;
        must!(
            !complete.matched || !alone,
            "completes_once",
            "{rejected:?} answers {complete:?}, which entered a commit"
        );
        self.marks.reach(Mark::Rejected);
        Ok(())
    }
}
