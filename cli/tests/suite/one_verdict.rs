//! `dacapo sim` and a test in Rust reach the same conclusion on the same project, whatever it leaves untested.

use std::time::Duration;

use dacapo_engines::lua::LuaScenario;
use dacapo_properties::Scenario as _;
use dacapo_sim::prelude::{CheckError, Engine, Family, Faults, Operation, Simulation, seeds};

use crate::support::{Scratch, code, run, stderr, stdout, write};

const PASSED: i32 = 0;
const VIOLATED: i32 = 1;
const INCONCLUSIVE: i32 = 3;

const SEEDS: usize = 3;
const SECONDS: u64 = 4;

const SHOP: &str = "
bus:register('shop')
bus:add_route('/buy', POST, function(_, _, _, data)
  if data.pence == 0 then return 409 end
  bus:send('Bought', 'till', true, nil, data)
  return 200
end)
";

/// A service, its requests, and the conclusions that they must lead to.
#[derive(Clone, Copy)]
struct Project {
    name: &'static str,
    /// Lua that follows [`SHOP`].
    more_service: &'static str,
    /// Workflows and invariants, in Lua.
    rules: &'static str,
    /// The path and the pence of each request. All are sent at the start.
    requests: &'static [(&'static str, u32)],
    /// They send the requests in turn.
    customers: u32,
    /// The only kind of fault. Without one, the runs are calm.
    fault: Option<Family>,
    /// The exit code of a campaign, and that of a strict one.
    codes: [i32; 2],
    /// What both must say when the strict campaign does not pass.
    reason: &'static str,
}

const COMPLETE: Project = Project {
    name: "complete",
    more_service: "",
    rules: "",
    requests: &[("/buy", 5), ("/buy", 7)],
    customers: 2,
    fault: None,
    codes: [PASSED, PASSED],
    reason: "",
};
const GAP: Project = Project { codes: [PASSED, INCONCLUSIVE], ..COMPLETE };
const REQUIREMENT: Project = Project { codes: [INCONCLUSIVE, INCONCLUSIVE], ..COMPLETE };

const PROJECTS: [Project; 11] = [
    COMPLETE,
    Project {
        name: "unused-route",
        more_service: "bus:add_route('/return', POST, function() return 200 end)",
        reason: "/return",
        ..GAP
    },
    Project {
        name: "undelivered-type",
        more_service: "bus:add_event_listener('Returned', function() end)",
        reason: "Returned",
        ..GAP
    },
    Project { name: "no-overlap", customers: 1, reason: "overlap", ..GAP },
    Project { name: "no-route", requests: &[("/buy", 5), ("/buy", 7), ("/by", 5)], reason: "/by", ..GAP },
    Project { name: "idle-faults", fault: Some(Family::Pause), reason: "no fault met", ..GAP },
    Project {
        name: "invariant-judges-less",
        rules: "bus:workflow('sale', { begins = 'Bought', waits_after = 'Bought', ends = 'Refunded' })",
        reason: "Refunded",
        ..GAP
    },
    Project { name: "no-success", requests: &[("/buy", 0), ("/buy", 0)], reason: "succeeded", ..REQUIREMENT },
    Project { name: "fault-never-begins", fault: Some(Family::OutsideSlow), reason: "ever began", ..REQUIREMENT },
    Project {
        name: "invariant-judges-nothing",
        rules: "bus:workflow('delivery', { begins = 'Packed', ends = 'Shipped' })",
        reason: "delivery",
        ..REQUIREMENT
    },
    Project {
        name: "violated",
        rules: "bus:workflow('sale', { begins = 'Bought', ends = 'Shipped' })",
        codes: [VIOLATED, VIOLATED],
        reason: "sale",
        ..COMPLETE
    },
];

impl Project {
    fn write(self) -> Scratch {
        let folder = Scratch::new(&format!("one-verdict-{}", self.name));
        let request = |(customer, (path, pence)): (u32, &(&str, u32))| {
            format!(
                "{{ customer = {customer}, at = 0, service = 'shop', path = '{path}', body = {{ pence = {pence} }} }}"
            )
        };
        let requests: Vec<_> = (0..self.customers).cycle().zip(self.requests).map(request).collect();
        let workload = format!("bus:workload(function() return {{ {} }} end)\n{}", requests.join(", "), self.rules);
        write(&folder, "services/shop.lua", &[SHOP, self.more_service].concat());
        write(&folder, "workload.lua", &workload);
        folder
    }

    /// The exit code of the command, and what it prints.
    fn by_command(self, folder: &Scratch, is_strict: bool) -> (i32, String) {
        let faults = self.fault.map_or("--profile calm".to_owned(), |kind| format!("--faults {kind}"));
        let strict = if is_strict { "--strict" } else { "" };
        let line = format!("sim --seeds {SEEDS} --lasting {SECONDS}s --engine event --no-shrink {faults} {strict}");
        let output = run(folder.path(), &line.split_whitespace().collect::<Vec<_>>());
        (code(&output), stdout(&output) + &stderr(&output))
    }

    /// The exit code that stands for the result of the check, and its error.
    fn by_test(self, folder: &Scratch, is_strict: bool) -> (i32, String) {
        let scripts = LuaScenario::read(&folder.join("services"), &folder.join("workload.lua")).expect("they load");
        let request = |(customer, (path, pence)): (u32, &(&str, u32))| {
            Operation::post("shop", *path).by(customer).body(&serde_json::json!({ "pence": pence }))
        };
        let simulation = Simulation::of(scripts.services())
            .workload(move |_, _| (0..self.customers).cycle().zip(self.requests).map(request).collect())
            .declare(scripts.declarations())
            .faults(self.fault.map_or_else(Faults::calm, |kind| Faults::only([kind])))
            .lasting(Duration::from_secs(SECONDS))
            .engine(Engine::Event)
            .shrink_within(Duration::ZERO)
            .save_plans_in(folder.path());
        match if is_strict { simulation.strict() } else { simulation }.try_check(seeds(SEEDS)) {
            Ok(_) => (PASSED, String::new()),
            Err(error @ CheckError::Broken(_)) => (VIOLATED, error.to_string()),
            Err(error @ CheckError::Inconclusive { .. }) => (INCONCLUSIVE, error.to_string()),
            Err(error) => panic!("{}: {error}", self.name),
        }
    }
}

#[test]
fn the_command_and_a_test_conclude_alike() {
    let mut wrong = Vec::new();
    for project in PROJECTS {
        let folder = project.write();
        for (is_strict, expected) in [false, true].into_iter().zip(project.codes) {
            let results = [project.by_command(&folder, is_strict), project.by_test(&folder, is_strict)];
            for (way, (code, text)) in ["command", "test"].into_iter().zip(results) {
                if code != expected || (is_strict && !text.contains(project.reason)) {
                    wrong
                        .push(format!("{}, by the {way}, strict: {is_strict}, ends with {code}: {text}", project.name));
                }
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}
