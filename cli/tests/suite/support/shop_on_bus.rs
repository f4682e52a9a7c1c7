//! A shop in Python that gets ten orders on the simulated bus.

#![cfg(target_os = "linux")]

use crate::support::{
    programs::python_with,
    trial::{Trial, printed},
};

const ORDERS: &str = r#"
local reads -- The rest of the workload may name a path of the shop, which is then read all the time.
bus:workload(function(customers)
  local list = {}
  for n = 1, 10 do
    local event = { id = "e" .. n, source = "desk", type = "Ordered", key = "order-" .. n }
    list[n] = { customer = n % customers, at = n * 0.3, service = "bus", path = "/v1/events", body = event }
  end
  for n = 1, reads and 30 or 0 do
    list[10 + n] = { customer = n % customers, at = n * 0.1, service = "shop", method = "GET", path = reads }
  end
  return list
end)
"#;

/// Runs one seed. `PYTHON` in a flag stands for the interpreter.
pub(crate) fn simulated(trial: &Trial, service: &str, workload: &str, flags: &[&str]) -> Option<(i32, String)> {
    trial.write("w.lua", &[ORDERS, workload].concat());
    trial.write("shop.py", service);
    let python = format!("{} -B", python_with(&["h11", "websockets"])?);
    let flags: Vec<String> = flags.iter().map(|flag| flag.replace("PYTHON", &python)).collect();
    let client = concat!("shop:PYTHONPATH=", env!("CARGO_MANIFEST_DIR"), "/../service/python");
    let mut words = vec!["sim", "--with-bus", "--variable", client, "--workload", "w.lua", "--lasting", "4s"];
    words.extend(["--settling", "1s", "--seeds", "1", "-j1", "--no-shrink", "--stats"]);
    words.extend(flags.iter().map(String::as_str));
    Some(printed(trial, &words))
}
