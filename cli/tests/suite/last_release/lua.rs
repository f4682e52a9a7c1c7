//! The steps' services, workloads and invariants in Lua.

use std::fs;

use serde_json::{Value, json};

use super::{copy, example, replace, save, step};
use crate::{
    operate::restore::ends,
    readme::tutorial::follow_on_a_bus,
    support::{Scratch, process},
};

const TUTORIAL: &str = "bus-service.md";
const ONE_CALM_SEED: &str = "sim --seeds 1 --profile calm --operations 20";

/// The tutorial's project, with its bug.
fn orders() -> Scratch {
    let scratch = Scratch::new("last-release-orders");
    for file in ["services/orders.lua", "invariants.lua", "workload.lua"] {
        save(&scratch, file, &step(TUTORIAL).block(&format!("file {file}")).join("\n"));
    }
    scratch
}

#[test]
fn the_tutorial_ends_each_command_as_it_shows() {
    follow_on_a_bus(&step(TUTORIAL), |_, _| {});
}

#[test]
fn a_failure_is_replayed_shrunk_fixed_and_promoted() {
    let scratch = orders();
    let said = ends(1, &scratch, "sim -j1");
    let bug = said.split(' ').find(|word| word.starts_with("bug-")).expect("it is saved");
    ends(1, &scratch, &format!("replay {bug}"));
    ends(1, &scratch, &format!("shrink {bug} --time 2m"));
    ends(1, &scratch, "bugs rerun");

    let send = "bus:send(\"Expired\"";
    let mended = format!("if redis:get(key).status ~= \"open\" then return end {send}");
    replace(&scratch.join("services/orders.lua"), send, &mended);
    ends(0, &scratch, "bugs rerun");
    ends(0, &scratch, &format!("bugs promote {bug} --story expired"));
    ends(0, &scratch, "sim --seeds 5");
}

#[test]
fn the_scripts_of_the_guides_serve_on_a_real_bus() {
    let scratch = Scratch::new("last-release-scripts");
    let bus = process::bus(&scratch);
    let on_bus = |line: &str| ends(0, &scratch, &format!("{line} --bus {}", bus.url));
    let start = |page: &str, name: &str, additions: &[&str]| {
        let mut script = example(page, "lua", &format!("bus:register(\"{name}\")"));
        script.extend(additions.iter().map(|text| example(page, "lua", text)));
        save(&scratch, &format!("{name}.lua"), &script);
        process::service(&scratch, &bus, &format!("{name}.lua"), &[])
    };
    let has = |event_type: &'static str| move |events: &[Value]| events.iter().any(|event| event["type"] == event_type);

    let till = start("lua.md", "till", &["take(key, -data.pence)"]);
    on_bus(r#"publish --type Moved --key ann --data {"pence":500}"#);
    assert_eq!([(); 2].map(|()| till.ask("POST", "/take/ann", r#"{"pence": 400}"#).0), [200, 409]);

    let desk = start("lua.md", "desk", &["Thanked"]);
    assert_eq!(desk.ask("POST", "/tickets", ""), (201, json!({ "number": 1 })));
    on_bus("publish --type Arrived --key bob");
    assert_eq!(bus.until("queue", has("Given"))[0]["data"], json!({ "to": "bob", "number": 2 }));
    on_bus("publish --type Left --key bob");
    bus.until("bob", has("Thanked"));

    let shelf = start("lua.md", "shelf", &[]);
    assert_eq!(shelf.ask("GET", "/books", ""), (200, json!({ "books": [], "next": null })));

    let _club = start("timers.md", "club", &[]);
    on_bus("publish --type Joined --key cy");
    bus.until("cy", has("$TimerSet"));
    for line in ["why --service club --key cy", "why", "pause club", "pause --resume club", "backup -o monday.db"] {
        on_bus(line);
    }
    ends(0, &scratch, "restore monday.db --db restored.db");
}

#[test]
fn the_call_passes_with_its_mock_also_under_restores() {
    let scratch = Scratch::new("last-release-calls");
    save(&scratch, "services/welcome.lua", &example("calls.md", "lua", "bus:register"));
    let actions = "bus:actions({ service = 'welcome', { 'POST /guests/{guest}', makes = 'guest' } })\n";
    save(&scratch, "workload.lua", &(actions.to_owned() + &example("calls.md", "lua", "a letter has a recipient")));
    ends(0, &scratch, "sim --seeds 2 --operations 20");
    ends(0, &scratch, "sim --profile restore --strict --seeds 3 --operations 20");
}

/// The blocks are parts of no one application, so they run beside the template's service, and mostly find nothing to judge.
#[test]
fn each_invariant_and_acceptance_runs_in_a_campaign() {
    let scratch = Scratch::new("last-release-invariants");
    let read = |file: &str| fs::read_to_string(copy("templates/lua").join(file)).expect("is there");
    save(&scratch, "services/stock.lua", &read("services/stock.lua"));
    let mock = "bus:outside('payments', function() return HTTP_OK end)";
    save(&scratch, "workload.lua", &read("workload.lua").replace("-- sim: --strict", mock));
    for block in ["invariants.md", "failures.md"].iter().flat_map(|page| step(page).blocks_in("lua")) {
        save(&scratch, "invariants.lua", &block);
        ends(0, &scratch, ONE_CALM_SEED);
    }
}

#[test]
fn a_check_takes_a_form_and_an_acceptance() {
    let scratch = orders();
    let bus = process::bus(&scratch);
    bus.publish("Priced", &["tea"], &json!({ "price": 3 }));
    for event_type in ["Placed", "Paid"] {
        bus.publish(event_type, &["order-1"], &json!({}));
    }
    let additions = step("check.md").blocks_in("lua").concat();
    save(
        &scratch,
        "check.lua",
        &(example("invariants.md", "lua", "bus:workflow").replace("Shipped", "Paid") + &additions),
    );
    ends(0, &scratch, "check check.lua --db bus.db");
    bus.publish("Expired", &["order-1"], &json!({}));
    ends(1, &scratch, "check invariants.lua --db bus.db");
}

/// The guide has no services for them, so these accept every request.
#[test]
fn each_list_of_actions_runs_in_a_campaign() {
    let scratch = Scratch::new("last-release-actions");
    for name in ["orders", "stock"] {
        let routes = "for _, path in ipairs({ '/{kind}', '/{kind}/{id}', '/{kind}/{id}/{verb}' }) do
            for _, method in ipairs({ GET, POST }) do
              bus:add_route(path, method, function() return HTTP_OK, { number = 1 } end)
            end
          end";
        save(&scratch, &format!("services/{name}.lua"), &format!("bus:register('{name}') {routes}"));
    }
    for block in step("actions.md").blocks_in("lua") {
        // Some blocks are only entries of a list, and take an order as given.
        let given =
            if block.contains("makes = \"order\"") { "" } else { "{ 'POST /orders/{order}', makes = 'order' }," };
        let list = if block.starts_with("stories") {
            // A story names the actions of the first list.
            example("actions.md", "lua", "bus:actions").replace("bus:actions({", &format!("bus:actions({{ {block}"))
        } else {
            format!("bus:actions({{ service = 'orders', {given} {block} }})")
        };
        save(&scratch, "workload.lua", if block.contains("bus:actions") { &block } else { &list });
        ends(0, &scratch, ONE_CALM_SEED);
    }
}
