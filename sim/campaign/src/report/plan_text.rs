//! Formats a plan as text, with one line for each operation or fault.

use dacapo_core::{Timestamp, finding::reworded};
use dacapo_harness::{
    Fault, Minimality, Plan,
    plans::{
        fault::Trigger,
        plan::{Piece, Trial},
    },
};
use dacapo_picture::words::count;
use dacapo_properties::Operation;

/// The operations and faults of a plan, in the order of their times. Faults that begin at an event of the run, not at a
/// time, come last.
pub fn lines(plan: &Plan) -> Vec<String> {
    // Each line goes with the time by which it is sorted. Clients and the requests of a trial have none, and come first.
    let client =
        |(host, n)| (0, format!("client         {:>9}  {host} does {}", "", count(n, "operation", "operations")));
    let mut lines: Vec<(u64, String)> = plan.details.clients.clone().into_iter().map(client).collect();
    lines.extend(plan.operations.iter().map(|operation| (operation.at_us, operation_line(operation))));
    lines.extend(plan.details.trial.iter().flat_map(trial_lines).map(|line| (0, line)));
    lines.extend(plan.faults.iter().map(|fault| {
        let at_us = match fault.trigger {
            Trigger::At { us } => us,
            Trigger::On { .. } => u64::MAX,
        };
        (at_us, fault_line(fault))
    }));
    lines.sort_by_key(|(at_us, _)| *at_us);
    lines.into_iter().map(|(_, line)| line).collect()
}

/// `operation 7     tried  shop: POST /orders/…/pay`. Queries and bodies are left out, since they may hold secrets.
fn trial_lines(trial: &Trial) -> Vec<String> {
    let parts = [("before", &trial.before), ("tried", &trial.tried), ("read", &trial.look), ("after", &trial.after)];
    let line = |part: &str, id: &u32| {
        let request = trial.request(*id)?;
        let path: String = request.path.iter().map(|it| if let Piece::Text(text) = it { text } else { "…" }).collect();
        Some(format!(
            "operation {id:<4} {part:>9}  {}: {} {}",
            request.service,
            request.method,
            path.split('?').next()?
        ))
    };
    let requests = parts.into_iter().flat_map(|(part, ids)| ids.iter().filter_map(move |id| line(part, id)));
    let aim = trial.aim.as_ref().map(|aim| reworded(&aim.to_string()).replace(" is held", " is paused"));
    requests.chain(aim.map(|aim| format!("{:24}  {aim}", "aim"))).collect()
}

/// `operation 7    1.204s  customer 2 asks accounts: POST /accounts/a-1/deposit {"pence":5}`
pub(crate) fn operation_line(operation: &Operation) -> String {
    let Operation { id, customer, at_us, after, service, path, body, details, .. } = operation;
    let mut awaited: Vec<String> = after.iter().map(ToString::to_string).collect();
    awaited.extend(details.after_event.as_ref().map(ToString::to_string));
    awaited.extend(
        details.after_timers.as_ref().map(|timers| format!("up to {}", count(timers.count as u64, "timer", "timers"))),
    );
    let after = if awaited.is_empty() { String::new() } else { format!(", after {}", awaited.join(" and ")) };
    let space = if body.is_empty() { "" } else { " " };
    let (at, method) = (Timestamp(*at_us).to_string(), operation.method_name());
    format!("operation {id:<4} {at:>9}  customer {customer} asks {service}: {method} {path}{space}{body}{after}")
}

/// `fault #901      0.700s  crash of bus at 0.700s for 0.300s`
pub(crate) fn fault_line(fault: &Fault) -> String {
    let at = match fault.trigger {
        Trigger::At { us } => Timestamp(us).to_string(),
        Trigger::On { .. } => String::new(),
    };
    format!("fault #{:<7} {at:>9}  {}", fault.id, fault.describe())
}

/// `7 operations and 1 fault`
pub fn size(plan: &Plan) -> String {
    format!("{} and {}", plan.operation_words(), count(plan.faults.len() as u64, "fault", "faults"))
}

/// Describes whether a shrunk plan could be smaller.
pub fn minimality(minimality: Minimality) -> &'static str {
    match minimality {
        Minimality::Minimal => "minimal: each of them is needed",
        Minimality::TimeRanOut => "shrinking stopped early; `dacapo shrink` goes on from there",
    }
}

/// What was removed from a plan, a line for each kind.
pub fn removed(whole: &Plan, small: &Plan) -> Vec<String> {
    let describe = |before: usize, after: usize, one: &str, many: &str| {
        (before > after).then(|| format!("{} of {}", before - after, count(before as u64, one, many)))
    };
    let mut lines: Vec<String> = [
        describe(whole.operation_count() as usize, small.operation_count() as usize, "operation", "operations"),
        describe(whole.details.clients.len(), small.details.clients.len(), "client", "clients"),
        describe(whole.faults.len(), small.faults.len(), "fault", "faults"),
        describe(whole.settings.customers as usize, small.settings.customers as usize, "customer", "customers"),
    ]
    .into_iter()
    .flatten()
    .collect();
    let lost: Vec<&str> =
        whole.mask.keys().filter(|family| !small.mask.contains_key(family)).map(|family| family.name()).collect();
    if !lost.is_empty() {
        lines.push(format!("all faults of the kinds {}", lost.join(", ")));
    }
    lines
}

#[cfg(test)]
mod tests {
    use dacapo_core::NodeName;
    use dacapo_harness::{Family, Harm};

    use super::*;

    #[test]
    fn items_are_described_in_a_line_each() {
        let operation = Operation {
            id: 7,
            customer: 2,
            at_us: 1_204_000,
            after: vec![1, 3],
            body: "{\"pence\":5}".to_owned(),
            ..Operation::post("accounts", "/accounts/a-1/deposit")
        };
        assert_eq!(
            operation_line(&operation),
            "operation 7       1.204s  customer 2 asks accounts: POST /accounts/a-1/deposit {\"pence\":5}, after 1 and 3"
        );
        let fault = Fault {
            id: 901,
            family: Family::CrashBus,
            trigger: Trigger::At { us: 700_000 },
            duration_us: 300_000,
            what: Harm::Crash { host: NodeName::of("bus"), silent: false },
        };
        assert_eq!(fault_line(&fault), "fault #901        0.700s  crash of bus at 0.700s for 0.300s");
    }
}
