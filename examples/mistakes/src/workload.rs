//! What customers do with every program, and what it promises them.

use dacapo_programs::{Answer, Eventually, prelude::*};

/// Customers send the numbers from 1 to `app`, each with so many digits at least. In the end one asks `keeper` for all.
pub(crate) fn numbers(simulation: Simulation, keeper: &'static str, digits: usize) -> Simulation {
    simulation
        .workload(move |draw, shape| {
            let mut number = 0;
            shape.operations(draw, |_, _| {
                number += 1;
                Operation::put("app", "/numbers").text(format!("{number:0digits$}"))
            })
        })
        .inspect(move |_| vec![Operation::get(keeper, "/numbers")])
        .eventually(confirmed_once())
}

fn confirmed_once() -> Eventually {
    promise("confirmed_once", "a number that was confirmed is there in the end, once").at_the_end(
        Vec::new(),
        |answers, seen| {
            if let Seen::Answer(answer) = seen {
                answers.push(answer.clone());
            }
        },
        |answers: &Vec<Answer>| {
            let Some(list) = answers.iter().find(|answer| answer.at_the_end) else { return Ok(()) };
            for answer in answers.iter().filter(|answer| !answer.at_the_end && answer.succeeded()) {
                let number = answer.sent.trim_start_matches('0');
                match list.body.split_whitespace().filter(|listed| *listed == number).count() {
                    0 => return Err(format!("{number} was confirmed, and is gone")),
                    1 => {}
                    times => return Err(format!("{number} is there {times} times")),
                }
            }
            Ok(())
        },
    )
}
