//! A database fails a statement, since two transactions wait for each other.

use super::{ActionAccess, Decision, Evidence, Role, is_same_work};

/// The codes of PostgreSQL and of `MySQL`.
const CODES: [&str; 2] = ["40P01", "1213"];

pub(super) fn find<'a>(evidence: &Evidence<'a, '_>) -> Option<Decision<'a>> {
    // An application that repeats the transaction has its bug elsewhere.
    evidence.failed_request()?;
    let victim = evidence.all().find(|it| evidence.has_failed_with(*it, &CODES))?;
    let is_other = |it: &ActionAccess<'_>| it.shares_store(victim) && !is_same_work(it.action, victim.action);
    let failed_at = evidence.facts.done_at(victim.action);
    let waiter = evidence.all().rfind(|it| is_other(it) && it.action.id < failed_at);
    let mut decision = Decision::of(vec![victim.action]).blaming(victim.action, Role::SecondLock);
    if let Some(waiter) = waiter {
        // Each has locked what the other asks for.
        let lock =
            |own: ActionAccess<'a>, wanted| evidence.beside(own).rfind(|it| it.is_before(own) && it.may_meet(wanted));
        let first_locks = [lock(victim, waiter), lock(waiter, victim)].into_iter().flatten();
        for (touch, role) in first_locks.map(|it| (it, Role::FirstLock)).chain([(waiter, Role::SecondLock)]) {
            decision.steps.push(touch.action);
            decision.roles.push((touch.action, role));
        }
    }
    let remedy = "Lock rows in one order everywhere, such as by their ids, and repeat a transaction that has lost";
    Some(decision.named(&format!("Deadlock on {}", victim.access.label), "deadlock", remedy))
}
