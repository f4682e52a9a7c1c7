//! The example shop as finished programs. Its own suite runs it from Rust.

#![cfg(target_os = "linux")]

use std::path::Path;

use serde_json::Value;

use crate::support::{
    code,
    programs::{scratch, sim},
};

#[test]
fn the_example_shop_keeps_its_promises_as_finished_programs() {
    let scratch = scratch("program-shop");
    let folder = Path::new(env!("CARGO_BIN_EXE_dacapo")).parent().expect("has one");
    let [shop, payments] = ["dacapo-example-shop", "payments"].map(|name| folder.join(name));
    if !shop.exists() || !payments.exists() {
        dacapo_testkit::skip("the example shop is not built; `tools/test shop` builds it");
        return;
    }
    let shop = format!("shop:2={}", shop.display());
    let payments = format!("payments={}", payments.display());
    let variables = [
        "shop:SHOP_LISTEN=0.0.0.0:8080",
        "shop:SHOP_DATABASE=/var/lib/shop.db",
        "shop:SHOP_PAYMENTS=http://payments:8081",
        "shop:SHOP_RETRY_MS=1000",
        "payments:PAYMENTS_LISTEN=0.0.0.0:8081",
        "payments:PAYMENTS_DATABASE=/var/lib/payments.db",
    ];
    let mut flags = vec!["--program", &shop, "--program", &payments, "--shared-files", "shop", "--settling", "20s"];
    flags.extend(variables.iter().flat_map(|variable| ["--variable", variable]));
    flags.extend(["--workload", "shop.lua", "--seeds", "5"]);
    let (output, last) = sim(scratch.path(), &flags);
    assert_eq!((code(&output), &last["passed"]), (0, &Value::Bool(true)), "{output:?}");

    flags.extend(["--variable", "shop:SHOP_CHARGE_KEYS=off", "--no-shrink"]);
    flags.retain(|flag| *flag != "5");
    flags.retain(|flag| *flag != "--seeds");
    flags.extend(["--seeds", "20"]);
    let (output, last) = sim(scratch.path(), &flags);
    assert_eq!(code(&output), 1, "{output:?}");
    assert_eq!(last["failed"][0]["property"], "charged_once", "{output:?}");
}
