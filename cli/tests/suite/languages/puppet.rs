//! The puppet in Rust, as `service/scenarios/README.md` describes it. It is a part of this test program, so that nothing
//! more has to be linked.

mod accounts;
mod client;

use std::{io, process, time::Duration};

use dacapo_service::{InstanceConfig, ServiceRunner, outside::Address};
use serde::Deserialize;
use serde_json::{Value, json};

#[derive(Clone, Default, Deserialize)]
#[serde(default)]
#[expect(clippy::struct_excessive_bools, reason = "each is a setting of its own")]
struct Settings {
    describe: bool,
    instance: Option<String>,
    port: u16,
    ca: Option<String>,
    timeout: Option<f64>,
    outside: Option<String>,
    credentials: Option<String>,
    hold: Option<bool>,
    key_lifetime: Option<f64>,
    key_header: Option<String>,
    response_headers: Vec<String>,
    outside_ca: Option<String>,
    rate: Option<f64>,
    at_once: Option<u32>,
    timer: Option<f64>,
    personal: bool,
    forms: bool,
    versions: Vec<String>,
    name: Option<String>,
    folds: Vec<String>,
    retired: Vec<String>,
    start: Option<dacapo_service::Start>,
    rebuild: bool,
    retry_parked: Option<bool>,
    says_folds: bool,
}

/// Does not return if the last argument of this process is a puppet's settings.
pub(super) fn play_if_asked() {
    let Some(settings) = std::env::args().next_back().filter(|last| last.starts_with('{')) else { return };
    let settings: Settings = serde_json::from_str(&settings).expect("are settings");
    if settings.describe {
        let lacks = ["socket", "waiting", "embedded", "decide", "imports", "as-of", "listeners"];
        say(&json!({ "lacks": lacks, "ends": ["error", "long"] }));
        process::exit(0);
    }
    tracing_subscriber::fmt().with_writer(io::stderr).with_ansi(false).init();
    let bus = std::env::var("DACAPO_BUS").expect("is set");
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().expect("starts");
    let Some(instance) = &settings.instance else {
        let _entered = runtime.enter();
        let mut builder = dacapo_service::Client::builder(&bus);
        if let Some(ca) = &settings.ca {
            builder = builder.tls_ca(ca);
        }
        if let Some(seconds) = settings.timeout {
            builder = builder.deadline(Duration::from_secs_f64(seconds));
        }
        let client = builder.build().expect("has an address");
        for line in io::stdin().lines().map_while(Result::ok) {
            runtime.spawn(client::answer(client.clone(), line));
        }
        process::exit(0);
    };
    let Err(error) = runtime.block_on(runner(&settings, &bus).instance(instance).run()) else { process::exit(0) };
    tracing::error!("{error}");
    let is_too_old =
        matches!(error, dacapo_service::RunError::Driver(dacapo_service::driver::DriverError::BusTooOld(_)));
    process::exit(if error.refusal().is_some() || is_too_old { 77 } else { 1 });
}

fn runner(settings: &Settings, bus: &str) -> ServiceRunner {
    let rebuild_at_start = settings.rebuild;
    let mut runner = ServiceRunner::new(accounts::Accounts(settings.clone()), bus)
        .listen(format!("127.0.0.1:{}", settings.port))
        .configure(move |config| InstanceConfig { rebuild_at_start, ..config });
    if let Some(ca) = &settings.ca {
        runner = runner.tls_ca(ca);
    }
    if let Some(url) = &settings.outside {
        let mut address = Address::new(url).header("Authorization", "Bearer sesame");
        if let Some(file) = settings.credentials.clone() {
            let headers = |line: String| vec![("Authorization".to_owned(), line.replace("Authorization: ", ""))];
            address = address.headers_from(move || std::future::ready(std::fs::read_to_string(&file).map(headers)));
        }
        if let Some(ca) = &settings.outside_ca {
            address = address.tls_ca(ca);
        }
        if settings.hold == Some(true) {
            address = address.hold_unauthorized();
        }
        if let Some(rate) = settings.rate {
            address = address.rate(rate);
        }
        if let Some(attempts) = settings.at_once {
            address = address.at_once(attempts);
        }
        runner = runner.outside("mail", address);
    }
    runner
}

fn say(line: &Value) {
    io::Write::write_all(&mut io::stdout(), format!("{line}\n").as_bytes()).expect("is heard");
}
