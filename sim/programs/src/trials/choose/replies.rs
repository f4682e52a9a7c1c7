//! Moves a hold to an earlier reply, if the rival cannot get past the held message.
//!
//! That happens where requests share one connection to their store, or a pool of one. While a reply is held, the rival's first
//! message queues before the held request's next one, and then the two alternate. The reply is chosen so that the rival's write
//! comes right after the read on which the held step depends. If the rival needs more messages, it goes first and is held.
//!
//! A thread that reopens SQLite for each statement may do so under a lock. It is then held at the end of the previous statement.
//!
//! Short runs show whether the rival is stuck. One run with a copy represents all holds of a request at a store. Only if that
//! copy is stuck is each hold checked. This adds no trials.

use dacapo_harness::plans::plan::{Aim, Hold, Step, Trial};

use super::{
    analysis::{Analyser, Analysis, without_rival},
    conflicts::Usage,
    races,
};
use crate::{
    observe::Point,
    script::{Access, AccessKind, Move, REST_US, Script, SendMode, baseline},
};

/// Whose reply is held.
#[derive(Debug, PartialEq, Eq)]
enum Reply<'a> {
    OfFirst(&'a Step),
    OfRival(&'a Step),
}

impl Analyser {
    /// Returns the trial with a hold that its rival can get past, or `None` to leave it unchanged. If one of the short runs fails,
    /// the trial itself fails too, and reports the reason. `analysis` is the held request's, if it has one.
    pub(super) fn with_passable_hold(&self, trial: &Trial, analysis: Option<&Analysis>) -> Option<Trial> {
        let (Some(Aim::Hold(hold)), [_, _]) = (&trial.aim, &trial.tried[..]) else { return None };
        let is_plain_hold = *hold == Hold::of(hold.step.clone());
        if !is_plain_hold {
            return None;
        }
        if analysis.is_some_and(|it| self.lets_copy_pass(&it.trial, &it.access_set.accesses, &hold.step)) {
            return None;
        }
        let mut unaimed = trial.clone();
        unaimed.aim = None;
        let own = self.access_set(&unaimed).ok()?.accesses;
        let held = own.iter().position(|access| access.step.as_ref() == Some(&hold.step))?;
        // An access without a *link* (a lasting connection) is no message, so it has no reply. It may be a call on SQLite's file.
        if own[held].link.is_none() {
            let earlier = end_of_last_connection(&own[..held], &hold.step)?;
            unaimed.aim = Some(Aim::Hold(Hold::of(earlier)));
            return self.is_rival_stuck(trial, &hold.step).then_some(unaimed);
        }
        if self.lets_copy_pass(&without_rival(&unaimed), &own, &hold.step) || !self.is_rival_stuck(trial, &hold.step) {
            return None;
        }
        let reversed = Self::reversed(&unaimed);
        let rival = self.access_set(&reversed).unwrap_or_default().accesses;
        let (mut trial, step) = match reply_before(&own, held, &rival)? {
            Reply::OfFirst(step) => (unaimed, step),
            Reply::OfRival(step) => (reversed, step),
        };
        let mut hold = Hold::of(step.clone());
        hold.is_of_reply = true;
        trial.aim = Some(Aim::Hold(hold));
        Some(trial)
    }

    /// Whether this step is a message to a store, and a copy of its request gets past a hold at that store.
    fn lets_copy_pass(&self, single: &Trial, accesses: &[Access], step: &Step) -> bool {
        let held = accesses.iter().find(|access| access.step.as_ref() == Some(step));
        let Some(held) = held.filter(|access| access.link.is_some()) else { return false };
        let first_write = accesses.iter().find(|access| access.link == held.link && !access.writes.is_empty());
        let sample = first_write.unwrap_or(held).step.as_ref();
        sample.is_none_or(|sample| !self.is_rival_stuck(&races::twice(single), sample))
    }

    fn is_rival_stuck(&self, trial: &Trial, step: &Step) -> bool {
        let mut short = trial.clone();
        short.aim = Some(Aim::Hold(Hold::of(step.clone())));
        (short.look, short.after) = (Vec::new(), Vec::new());
        short.tidy();
        let mut script = Script::of(&short, SendMode::AsTried, REST_US);
        // The script is cut off after `Meet`, the move in which the two race.
        while script.0.pop_if(|last| !matches!(last, Move::Meet(_))).is_some() {}
        let run = self.runs.play_once(&baseline(&self.blank, &short), script);
        run.is_ok_and(|run| run.encounter.is_some_and(|encounter| encounter.is_rival_stuck))
    }
}

/// Returns the step at which the previous SQLite connection released its lock, if `step` follows the schema read with which
/// a new connection begins.
fn end_of_last_connection(earlier: &[Access], step: &Step) -> Option<Step> {
    let call_of = |step: &Step| step.point.parse::<Point>().ok()?.file_call();
    let calls = [call_of(earlier.last()?.step.as_ref()?)?, call_of(step)?];
    let follows_schema = calls == ["open", "unlock"] && step.nth > 1;
    follows_schema.then(|| Step::new(step.host.clone(), step.point.clone(), step.nth - 1))
}

/// The reply to hold in place of the access at the position `held`.
fn reply_before<'a>(own: &'a [Access], held: usize, rival: &'a [Access]) -> Option<Reply<'a>> {
    let mut held_usage = Usage::default();
    for access in own.iter().filter(|access| access.step == own[held].step) {
        held_usage.add(Usage::of_access(access));
    }
    let is_message = |access: &Access| access.link.is_some() && access.kind != AccessKind::Control;
    let is_acted_on =
        |access: &Access| is_message(access) && !Usage::of_access(access).reads.is_disjoint(&held_usage.writes);
    // The last read of what the held step writes, or else the last message before that step.
    let read = own[..held].iter().rposition(is_acted_on).or_else(|| own[..held].iter().rposition(is_message))?;
    let (link, read_usage) = (own[read].link, Usage::of_access(&own[read]));
    // The read has used another store, which the rival may reach freely.
    if link != own[held].link {
        return own[read].step.as_ref().map(Reply::OfFirst);
    }
    let up_to_read = messages(&own[..=read], link);
    let before_write = messages(&rival[..start_of_write(rival, &read_usage).unwrap_or(0)], link);
    // The two alternate, so go back from the read by as many messages as the rival sends before its write.
    // If there are too few, a reply of the rival is held instead.
    match up_to_read.iter().rev().nth(before_write.len()) {
        Some(step) => Some(Reply::OfFirst(step)),
        None => before_write.get(before_write.len() - up_to_read.len()).copied().map(Reply::OfRival),
    }
}

/// The position of the first message that changes what was read, or of the one that begins its transaction. A pool lends its
/// connection for a whole transaction.
fn start_of_write(accesses: &[Access], read: &Usage) -> Option<usize> {
    let mut start = accesses.iter().position(|access| !Usage::of_access(access).writes.is_disjoint(&read.reads))?;
    if accesses[start].kind == AccessKind::PendingWrite {
        start = accesses[..start].iter().rposition(|access| access.kind == AccessKind::Control).unwrap_or(0);
    }
    accesses.iter().position(|access| access.step == accesses[start].step)
}

/// The steps that read or write over a link before the response.
fn messages(accesses: &[Access], link: Option<[usize; 2]>) -> Vec<&Step> {
    let is_message = |it: &&Access| it.link == link && it.kind != AccessKind::Control && it.late_us.is_none();
    let mut steps: Vec<&Step> = accesses.iter().filter(is_message).filter_map(|access| access.step.as_ref()).collect();
    steps.dedup();
    steps
}
