//! `dacapo demo`: a demonstration bank in one process, with simulated customers.
//!
//! Bus and services are real: the bus listens on TCP, each service runs with several instances, and the first instance
//! of each serves HTTP on its own port. The bank's web page calls them, and follows the bus. The process may be killed
//! at any moment: the next demo continues the log. With `--chaos`, faults are injected while it runs; at the end the
//! log is audited.

mod arguments;
mod audit;
mod bus;
mod chaos;
mod customers;
mod instances;
mod page;
mod process;
mod relay;
mod theft;

use std::{path::Path, sync::Arc, time::Duration};

use anyhow::Context as _;
use dacapo_backends::location;
use dacapo_web::SharedLedger;
use serde::Serialize;
use tokio::{
    task::{JoinSet, LocalSet},
    time::sleep,
};

pub(crate) use self::arguments::DemoArguments;
use dacapo_picture::words::count;
use dacapo_terminal::{Terminal, exit::Exit, faint, interrupt::Interrupt, label, strong};

use self::{audit::Audit, bus::DemoBus, chaos::Chaos, instances::Instances, page::BankPage};
use crate::{logging, production, view};

/// The width of the label column.
const WIDTH: usize = 14;
/// How long the services may take to shut down.
const SHUTDOWN_MAX: Duration = Duration::from_secs(3);

#[derive(Serialize)]
struct Links {
    page: String,
    bus: String,
    viewer: Option<String>,
    db: Option<String>,
    services: Vec<(String, String)>,
}

/// Runs until Ctrl-C, or for `--time`.
pub(crate) fn run(terminal: &Terminal, arguments: &DemoArguments) -> anyhow::Result<Exit> {
    logging::start();
    let interrupt = Interrupt::listen()?;
    let runtime = production::shared_runtime()?;
    // The bus's and the services' own tasks stay on this thread; connections use the others.
    LocalSet::new().block_on(&runtime, async {
        let mut bus = DemoBus::open(arguments).await?;
        let ledger = SharedLedger::new();
        let mut instances = Instances::start(&ledger, &bus, arguments)?;
        let viewer = match &bus.store {
            Some(store) => {
                let monitor = view::bank_invariants::of_demo(terminal, store, &arguments.base_path()?);
                Some(view::spawn_beside(store, arguments.viewer, monitor).await?)
            }
            None => None,
        };
        let viewer_url = viewer.as_ref().map(|(_, at)| format!("http://{at}"));
        // The page shows the faults and can stop them. `status` is its end of the channel, and `control` that of `Chaos`.
        let (status, control) = dacapo_web::chaos::channel();
        let status = arguments.chaos.then_some(status);
        let page = BankPage::serve(
            ledger,
            &instances,
            bus.urls.clone(),
            &arguments.base_path()?,
            arguments.page,
            viewer_url.clone(),
            status,
        )
        .await?;
        print_links(
            terminal,
            arguments,
            &Links {
                page: format!("{}/", page.link),
                bus: bus.urls.clone(),
                viewer: viewer_url.map(|viewer_url| format!("{viewer_url}/")),
                db: bus.is_own().then(|| location::shown(arguments.own_store())),
                services: instances.links.clone(),
            },
        );

        let mut workers = JoinSet::new();
        let bank = customers::Bank::new(&instances)?;
        for number in 0..arguments.customers {
            workers.spawn(customers::run(number, Arc::clone(&bank)));
        }
        let time = async {
            match arguments.time {
                Some(time) => sleep(time).await,
                None => std::future::pending().await,
            }
        };
        let seed = arguments.chaos_seed.map_or_else(|| production::world("chaos").entropy.next_u64(), |seed| seed.0);
        if arguments.chaos {
            terminal.note(faint(format_args!("chaos: seed {seed}; --chaos-seed {seed} injects the same faults again")));
        }
        let mut chaos = Chaos::new(terminal, &mut instances, Arc::clone(&page.site), control, bus.urls.clone(), seed);
        let urls = bus.urls.clone();
        tokio::select! {
            biased;
            stopped = bus.stopped() => stopped?,
            () = interrupt.wait() => {}
            Err(error) = Box::pin(theft::stage(bank, &urls)), if arguments.fraud => return Err(error.context("cannot stage the theft")),
            () = time => {}
            failed = chaos.run(), if arguments.chaos => failed?,
        }
        chaos.heal()?;
        page.close().await?;
        if let Some((viewer, _)) = viewer {
            viewer.abort();
        }
        workers.shutdown().await;
        let mut audit: Audit = chaos.into_audit();
        let has_passed = audit.conclude(terminal).await?;
        instances.stop(SHUTDOWN_MAX).await;
        let log = if bus.is_own() {
            format!("--db {}", location::shown(arguments.own_store()))
        } else {
            format!("--bus {}", bus.urls)
        };
        bus.stop().await?;
        terminal.line(format_args!("to read the log: dacapo events {log} --tree"));
        Ok(if has_passed { Exit::Passed } else { Exit::Violated })
    })
}

/// Removes the states, names and passwords that belong to an earlier log at the same path.
fn remove_old_state(db: &Path) -> anyhow::Result<()> {
    let directory = db.parent().filter(|path| !path.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let Some(stem) = db.file_stem().map(|stem| format!("{}.", stem.to_string_lossy())) else { return Ok(()) };
    let Ok(files) = directory.read_dir() else { return Ok(()) };
    for file in files {
        let file = file?;
        let name = file.file_name().to_string_lossy().into_owned();
        let is_own_file = |of: &str| name.starts_with(&stem) && name.contains(of);
        if is_own_file(".state.db") || is_own_file(".web.db") {
            std::fs::remove_file(file.path())
                .with_context(|| format!("cannot remove {name}, which belongs to an earlier log"))?;
        }
    }
    Ok(())
}

fn print_links(terminal: &Terminal, arguments: &DemoArguments, links: &Links) {
    terminal.line(format_args!("{} {}  (open this in a browser)", label("bank", WIDTH), strong(&links.page)));
    if let Some(viewer) = &links.viewer {
        terminal.line(format_args!("{} {viewer}", label("viewer", WIDTH)));
    }
    for bus in links.bus.split(',') {
        terminal.line(format_args!("{} {}/v1/services", label("bus", WIDTH), bus.trim().trim_end_matches('/')));
    }
    for (name, link) in &links.services {
        terminal.line(format_args!("{} {link}", label(name, WIDTH)));
    }
    if let Some(db) = &links.db {
        terminal.line(format_args!("{} {db}", label("log", WIDTH)));
    }
    terminal.line(faint(format_args!(
        "{} making payments; to watch the events: dacapo events --bus {} --follow; Ctrl-C stops the demo",
        count(u64::from(arguments.customers), "simulated customer is", "simulated customers are"),
        links.bus
    )));
    if arguments.fraud {
        terminal.line("in the first seconds, money is stolen; the viewer's overview leads to it");
    }
    terminal.object("listening", links);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_was_kept_beside_a_former_log_goes_and_nothing_else() {
        let directory = dacapo_testkit::Scratch::new("old-state");
        let kept = ["demo.web.db", "demo.web.db-wal", "demo.nectar-1.state.db"];
        let others = ["other.web.db", "demo.txt", "demo.backup.db"];
        for name in kept.iter().chain(&others) {
            std::fs::write(directory.join(name), "x").unwrap();
        }
        remove_old_state(&directory.join("demo.db")).unwrap();
        let mut left: Vec<_> = directory.read_dir().unwrap().map(|file| file.unwrap().file_name()).collect();
        left.sort();
        assert_eq!(left, ["demo.backup.db", "demo.txt", "other.web.db"]);
    }
}
