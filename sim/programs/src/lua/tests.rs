//! What a workload in Lua says, without running anything.

use dacapo_core::{
    NodeName, ServiceName, Timestamp,
    trace::{Record, What},
};
use dacapo_properties::Scenario;
use dacapo_service::{
    Method,
    lua::{LuaSettings, LuaWorkload, Script},
};

use super::{AliasedWorkload, WorkloadScenario};

const WORKLOAD: &str = r#"
bus:workload(function(customers, operations, seconds)
  return { { service = "notes", method = "PUT", path = "/notes/1", body = 7 } }
end)
bus:inspect(function(asked)
  local requests = {}
  for n, request in ipairs(asked) do requests[n] = { service = request.service, path = request.path } end
  return requests
end)
local lines = 0
bus:invariant("is_quiet", function(seen)
  if seen.type == "said" then lines = lines + 1 end
  if seen.type == "end" and lines > 1 then return false, lines .. " lines" end
end)
"#;

fn scenario(text: &str) -> Result<AliasedWorkload, String> {
    let script = Script::of("workload.lua", text);
    let workload = LuaWorkload::for_programs(&script, &LuaSettings::default()).map_err(|error| error.to_string())?;
    Ok(AliasedWorkload {
        cast: vec![(ServiceName::of("notes"), 1)],
        aliases: super::ServiceAliases::new(&[]),
        scenario: WorkloadScenario::new("programs of a test", workload, vec![ServiceName::of("notes")], false)?,
    })
}

#[test]
fn customers_read_in_the_end_what_the_script_names() {
    let scenario = scenario(WORKLOAD).expect("it is right");
    let asked = scenario
        .workload(&mut dacapo_harness::basics::draw::Stream::new(1, "test"), 1, 1, 1_000_000)
        .expect("it is right")
        .operations;
    assert_eq!((asked[0].method, asked[0].body.as_str()), (Method::Put, "7"));
    let read = scenario.inspections(&asked, 0).unwrap();
    assert_eq!((read[0].method, read[0].path.as_str(), read[0].body.as_str()), (Method::Get, "/notes/1", ""));
    // Shrinking may leave no operation.
    assert_eq!(scenario.inspections(&[], 0).unwrap(), []);
}

#[test]
fn an_invariant_sees_lines_and_the_end_and_begins_anew_in_each_run() {
    let scenario = scenario(WORKLOAD).expect("it is right");
    let said = |step| {
        let (at, node) = (Timestamp(step), NodeName::of("notes-0"));
        Record { step, at, node, what: What::Said { text: "hello".to_owned() } }
    };
    for lines in [2, 1] {
        let mut properties = scenario.properties();
        for step in 1..=lines {
            properties[0].observe(&said(step)).expect("it judges at the end");
        }
        let ended = properties[0].finish();
        assert_eq!(ended.err().map(|violation| violation.message.contains("2 lines")), (lines == 2).then_some(true));
    }
}

#[test]
fn what_needs_a_bus_is_refused_by_name() {
    for (call, name) in [
        ("bus:register('notes')", "bus:register"),
        ("bus:add_event_listener('Sold', print)", "bus:add_event_listener"),
        ("bus:every(1, 'tick', print)", "bus:every"),
    ] {
        let refused = scenario(&format!("{WORKLOAD}\n{call}")).expect_err("there is no bus");
        assert!(refused.contains(&format!("calls {name}")), "{refused}");
    }
}
