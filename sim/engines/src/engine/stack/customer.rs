//! A customer: does its operations in order, and repeats each with the same idempotency key until its outcome is known.
//!
//! Its state is in the [`PendingOperations`](dacapo_harness::runs::engine::pending_operations::PendingOperations), outside the host, so that
//! it continues after a crash.

use std::{
    future::pending,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use dacapo_core::{NodeName, Position, trace::What};
use dacapo_harness::runs::{
    engine::{asking, pending_operations::Next},
    marks,
};
use dacapo_properties::Operation;
use tokio::{
    task::JoinSet,
    time::{sleep, sleep_until, timeout},
};

use super::{
    http::{self, HttpRequest},
    run_state::{Incarnation, RunState},
    sockets::SERVICE_PORT,
};

/// Runs an incarnation of a customer to the end of its operations.
pub(crate) async fn run(run_state: Arc<RunState>, incarnation: Arc<Incarnation>, customer: u32) {
    let node = incarnation.host.clone();
    run_state.record(&node, What::Started { incarnation: incarnation.number });
    let interrupted = run_state.pending().take_in_flight(customer);
    for (operation, attempt) in interrupted {
        let error = "the customer crashed".to_owned();
        run_state.record(&node, What::OperationUnknown { operation, attempt, error });
    }
    // The tasks that send duplicate requests. They end with this incarnation.
    let mut duplicates = JoinSet::new();
    loop {
        while duplicates.try_join_next().is_some() {}
        if let Some(pause) = remaining_pause(&run_state, &node) {
            sleep(pause).await;
            continue;
        }
        let now_us = run_state.now().0;
        let (next, due_us) = {
            let pending = run_state.pending();
            (pending.next(customer, now_us), pending.next_due_us(customer, now_us))
        };
        match next {
            Next::Finished => return,
            Next::Wait => wait(&run_state, customer, due_us).await,
            Next::Skip { operation, because } => {
                run_state.update_pending(|pending| pending.skip(operation));
                run_state.record(&node, What::OperationSkipped { operation, because });
            }
            Next::Do(operation) => attempt(&run_state, &incarnation, &operation, &mut duplicates).await,
        }
    }
}

/// Waits until the next operation may begin, or until another operation has ended.
async fn wait(run_state: &RunState, customer: u32, due_us: Option<u64>) {
    let due = async {
        match due_us {
            Some(due_us) => sleep_until(run_state.instant(due_us)).await,
            None => pending().await,
        }
    };
    tokio::select! {
        biased;
        () = run_state.pending_changed(customer) => {}
        () = due => {}
    }
}

fn remaining_pause(run_state: &RunState, node: &NodeName) -> Option<Duration> {
    let until = run_state.faults().paused_until(node)?;
    Some(until.since(run_state.now())).filter(|left| !left.is_zero())
}

/// Sends the request to a second instance too. Nobody waits for that response.
fn send_duplicate(
    run_state: &Arc<RunState>,
    incarnation: &Arc<Incarnation>,
    operation: &Operation,
    attempt: u32,
    deadline: Duration,
    duplicates: &mut JoinSet<()>,
) {
    let (run_state, incarnation, operation) = (Arc::clone(run_state), Arc::clone(incarnation), operation.clone());
    let to =
        asking::second_instance(&run_state.chance, &operation, attempt, run_state.instances_of(&operation.service));
    run_state.mark(&incarnation.host, marks::ATTEMPT_TWICE);
    let method = run_state.pending().method(operation.id);
    duplicates.spawn(async move {
        let request = HttpRequest {
            to: &to,
            port: SERVICE_PORT,
            method: &method,
            path: &operation.path,
            body: &operation.body,
            idempotency_key: Some(asking::idempotency_key(operation.id)),
            at_least: None,
            secret: None,
        };
        drop(timeout(deadline, http::send(&run_state, &incarnation, &request)).await);
    });
}

async fn attempt(
    run_state: &Arc<RunState>,
    incarnation: &Arc<Incarnation>,
    operation: &Operation,
    duplicates: &mut JoinSet<()>,
) {
    let node = &incarnation.host;
    let settings = &run_state.plan.settings;
    let attempt = run_state.pending().begin(operation.id);
    run_state.pending().sent_as(operation.id, &operation.path, &operation.body);
    let to = asking::instance(&run_state.chance, operation, attempt, run_state.instances_of(&operation.service));
    let inspecting = run_state.inspecting.load(Ordering::Relaxed);
    // A final read must see the whole log.
    let at_least: Option<Position> = inspecting.then(|| run_state.progress().position());
    let method = run_state.pending().method(operation.id);
    let sent = What::OperationSent {
        operation: operation.id,
        attempt,
        service: operation.service.clone(),
        method: method.clone(),
        path: operation.path.clone(),
        body: operation.body.clone(),
    };
    run_state.faults().observe_request(node, &sent);
    run_state.record(node, sent);
    run_state.wake_for_deadlines();
    let request = HttpRequest {
        to: &to,
        port: SERVICE_PORT,
        method: &method,
        path: &operation.path,
        body: &operation.body,
        idempotency_key: Some(asking::idempotency_key(operation.id)),
        at_least,
        secret: None,
    };
    let deadline = Duration::from_micros(settings.attempt_deadline_us);
    if run_state.faults().duplicates(operation.id, attempt) {
        send_duplicate(run_state, incarnation, operation, attempt, deadline, duplicates);
    }
    let log = run_state.log_of(&to);
    let answer = timeout(deadline, http::send(run_state, incarnation, &request)).await;
    let error = match answer {
        // A response from a log that a restore has replaced says nothing about the current log.
        Ok(Ok(_)) if log.is_none() || log != run_state.log_of(&to) => {
            format!("{to} answered by a log that was replaced")
        }
        Ok(Ok((status, body))) if asking::is_known(status) => {
            if !incarnation.is_dead() {
                run_state.update_pending(|pending| {
                    pending.store_body(operation.id, &body);
                    pending.answered(operation.id, status);
                });
                run_state.record(node, What::OperationAnswered { operation: operation.id, attempt, status, body });
            }
            return;
        }
        Ok(Ok((status, body))) => asking::unsettled(&to, status, &body),
        Ok(Err(no_answer)) => format!("{to}, {}", no_answer.0),
        Err(_) => format!("{to} gave no answer in time"),
    };
    run_state.pending().unknown(operation.id);
    run_state.record(node, What::OperationUnknown { operation: operation.id, attempt, error });
    let wait = asking::back_off_us(settings, &run_state.chance, operation.id, attempt);
    sleep(Duration::from_micros(wait)).await;
}
