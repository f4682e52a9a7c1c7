//! The pattern in which a database fails a statement because two transactions wait for each other.

use super::{ActionAccess, Decision, Evidence, Role, is_same_work};

/// The error codes for a deadlock in PostgreSQL and `MySQL`.
const CODES: [&str; 2] = ["40P01", "1213"];

pub(super) fn find<'a>(evidence: &Evidence<'a, '_>) -> Option<Decision<'a>> {
    // If no request failed, the application retried the transaction, and its bug is elsewhere.
    evidence.failed_request()?;
    let victim = evidence.all().find(|it| evidence.has_failed_with(*it, &CODES))?;
    let is_other = |it: &ActionAccess<'_>| it.shares_store(victim) && !is_same_work(it.action, victim.action);
    let failed_at = evidence.facts.done_at(victim.action);
    let waiter = evidence.all().rfind(|it| is_other(it) && it.action.id < failed_at);
    let mut decision = Decision::new(vec![victim.action]).blaming(victim.action, Role::SecondLock);
    if let Some(waiter) = waiter {
        // Each transaction has locked what the other one waits for.
        let lock =
            |own: ActionAccess<'a>, wanted| evidence.work_of(own).rfind(|it| it.is_before(own) && it.overlaps(wanted));
        let first_locks = [lock(victim, waiter), lock(waiter, victim)].into_iter().flatten();
        for (access, role) in first_locks.map(|it| (it, Role::FirstLock)).chain([(waiter, Role::SecondLock)]) {
            decision.steps.push(access.action);
            decision.roles.push((access.action, role));
        }
    }
    let remedy = "Lock rows in one order everywhere, such as by their ids, and repeat a transaction that has lost";
    Some(decision.named(&format!("Deadlock on {}", victim.access.label), "deadlock", remedy))
}
