//! `dacapo view`: serves the viewer, which shows a store or recorded runs in a browser.

pub(crate) mod bank_invariants;
mod bus;
pub(crate) mod diff;
pub(crate) mod export;
mod sign_in;

use std::{
    net::SocketAddr,
    path::{Path, PathBuf},
    sync::Arc,
};

use anyhow::Context as _;
use axum::Router;
use dacapo_backends::location;
use dacapo_check::{Follow, Monitor};
use dacapo_core::workflow::ReachedVariants;
use dacapo_picture::{
    declared::Declared,
    run::{self, Run},
};
use dacapo_reporting::{
    code::Services,
    server::{self, ViewError},
    site::{RunningBus, Shown},
    workflows::Campaigns,
};
use dacapo_service::Client;
use serde::Serialize;

use dacapo_campaign::output::{money::bank, record};

use dacapo_terminal::{
    Terminal,
    exit::{Exit, Usage},
    files,
    interrupt::Interrupt,
    strong,
};

use crate::{arguments::ViewArguments, check::Check, past::viewer, production, store};

/// For `--help`.
pub(crate) const HELP: &str = "\
The file of --money, here for the demonstration bank. The name of an account is
its key without `account_key`:
  {\"unit\": \"£0.01\", \"account_key\": \"acc-\",
   \"transfers\": [{\"type\": \"AcceptedTransaction\", \"amount\": \"pence\",
                  \"from\": \"from\", \"to\": \"to\"}],
   \"credits\": [{\"type\": \"ConfirmedCredit\", \"amount\": \"pence\",
                \"why\": \"why\", \"outside\": \"deposit\"}],
   \"debits\": [{\"type\": \"ConfirmedDebit\", \"amount\": \"pence\",
               \"why\": \"why\", \"outside\": \"withdrawal\"}]}";

/// The stores to look for if none is named.
const DEFAULT_STORES: [&str; 2] = ["dacapo.db", "demo.db"];
/// The file of invariants to look for if none is named.
const INVARIANTS: &str = "invariants.lua";
/// By default, `replay --view` uses any free port.
const LISTEN: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(std::net::Ipv4Addr::LOCALHOST), 0);

#[derive(Serialize)]
struct Viewing<'a> {
    viewer: String,
    of: &'a str,
}

/// What the viewer's pages show besides the content of the store or the runs.
#[derive(Default)]
struct Extras {
    services: Services,
    /// The store's running bus, with its address.
    bus: Option<(String, Client)>,
    campaigns: Campaigns,
    monitor: Option<Arc<Monitor>>,
}

/// Where the viewer listens, and which requests it accepts.
struct Access {
    listen: SocketAddr,
    hosts: Vec<String>,
    /// The store whose access tokens are required, with `--auth`.
    token_store: Option<PathBuf>,
}

/// Serves the viewer until Ctrl-C.
pub(crate) fn run(terminal: &Terminal, arguments: &ViewArguments) -> anyhow::Result<Exit> {
    let declared = read_money(arguments.money.as_deref())?;
    let (shown, label) = select_source(arguments.what.as_deref(), declared)?;
    let services = arguments.services.as_deref().map(viewer::load_services).transpose()?.unwrap_or_default();
    let bus = arguments
        .bus
        .as_deref()
        .map(|url| arguments.client.bus(url).map(|client| (url.to_owned(), client)))
        .transpose()?;
    if bus.is_some() && shown.store.is_none() {
        return Err(Usage::error("--bus needs that bus's store; name its file or address"));
    }
    if !arguments.variants.is_empty() && shown.store.is_none() {
        return Err(Usage::error("--variants needs a store to compare with; name its file or address"));
    }
    if arguments.auth && shown.store.is_none() {
        return Err(Usage::error("--auth needs the tokens of a store; name its file or address"));
    }
    if !(arguments.listen.ip().is_loopback() || arguments.auth || arguments.behind_proxy) {
        return Err(Usage::error(format!(
            "anybody who reaches {} could read all events, also their personal values; add --auth to demand a token, or \
             --behind-proxy if a proxy in front of the viewer does that",
            arguments.listen
        )));
    }
    let token_store = shown.store.clone().filter(|_| arguments.auth);
    let access = Access { listen: arguments.listen, hosts: arguments.host.clone(), token_store };
    let campaigns = read_campaigns(terminal, &arguments.variants)?;
    let monitor = open_monitor(terminal, arguments.invariants.as_deref(), shown.store.as_deref())?;
    serve(terminal, shown, Extras { services, bus, campaigns, monitor }, &label, access)
}

/// Shows a recorded run until Ctrl-C.
pub(crate) fn show_run(terminal: &Terminal, path: &Path, listen: Option<SocketAddr>) -> anyhow::Result<Exit> {
    let (shown, label) = select_source(Some(path), bank())?;
    let access = Access { listen: listen.unwrap_or(LISTEN), hosts: Vec::new(), token_store: None };
    serve(terminal, shown, Extras::default(), &label, access)
}

fn serve(
    terminal: &Terminal,
    shown: Shown,
    Extras { services, bus, campaigns, monitor }: Extras,
    label: &str,
    Access { listen, hosts, token_store }: Access,
) -> anyhow::Result<Exit> {
    let interrupt = Interrupt::listen()?;
    production::runtime()?.block_on(async {
        let listener = production::listen(listen).await?;
        let address = listener.local_addr()?;
        let bus: Option<Arc<dyn RunningBus>> = match bus.zip(shown.store.as_deref()) {
            Some(((url, client), store)) => Some(Arc::new(bus::ViewedBus::open(url, client, store).await?)),
            None => None,
        };
        let routes =
            server::router(shown, &services, bus.as_ref(), campaigns, monitor.as_ref(), hosts).map_err(cli_error)?;
        let routes = protect(terminal, routes, address, token_store.as_deref())?;
        terminal.object("viewing", &Viewing { viewer: format!("http://{address}/"), of: label });
        terminal.line(format_args!("{} http://{address}/  shows {label}  (Ctrl-C stops it)", strong("viewer")));
        tokio::select! {
            biased;
            result = server::serve(listener, routes) => result.map_err(cli_error)?,
            () = interrupt.wait() => {}
        }
        Ok(Exit::Passed)
    })
}

/// Requires the tokens of a store, if one is given. Warns if nobody has access.
fn protect(terminal: &Terminal, routes: Router, address: SocketAddr, tokens: Option<&Path>) -> anyhow::Result<Router> {
    let Some(store) = tokens else { return Ok(routes) };
    let guard = sign_in::Guard::open(store, address.port()).map_err(store::cli_error)?;
    if !guard.admits_anybody().map_err(store::cli_error)? {
        terminal
            .aside("warning: no token may read all events, so nobody can sign in; run `dacapo token new NAME --read`");
    }
    Ok(guard.protect(routes))
}

/// Serves the viewer for this process's store in the background. If the port is in use, a free one is taken, which is
/// fine because the link is printed.
pub(crate) async fn spawn_beside(
    store: &Path,
    listen: SocketAddr,
    monitor: Option<Arc<Monitor>>,
) -> anyhow::Result<(tokio::task::JoinHandle<Result<(), ViewError>>, SocketAddr)> {
    let listener = match tokio::net::TcpListener::bind(listen).await {
        Ok(listener) => listener,
        Err(_) => production::listen(SocketAddr::new(listen.ip(), 0)).await?,
    };
    let address = listener.local_addr()?;
    if !address.ip().is_loopback() {
        tracing::warn!(
            "anybody who reaches {address} can read all events; to demand a token, share `dacapo view --auth` instead"
        );
    }
    let runs = Some(PathBuf::from(record::DIRECTORY)).filter(|path| path.is_dir());
    let shown = Shown { store: Some(store.to_owned()), runs, declared: Some(bank()), ..Shown::default() };
    let routes = server::router(shown, &viewer::bank(), None, Campaigns::default(), monitor.as_ref(), Vec::new())
        .map_err(cli_error)?;
    Ok((tokio::spawn(server::serve(listener, routes)), address))
}

/// Decides what to show (a store, a run or a directory of runs), and returns it with its name.
fn select_source(what: Option<&Path>, declared: Declared) -> anyhow::Result<(Shown, String)> {
    let here = PathBuf::from(record::DIRECTORY);
    let runs = Some(here.clone()).filter(|path| path.is_dir());
    let shown = Shown { runs, declared: Some(declared), ..Shown::default() };
    let Some(what) = what else {
        let store = DEFAULT_STORES.iter().map(PathBuf::from).find(|path| path.exists());
        let label = store.as_ref().unwrap_or(&here).display().to_string();
        if store.is_none() && shown.runs.is_none() {
            return Err(Usage::error(
                "nothing to show: there is no dacapo.db, demo.db or recorded run here; name a store or a run",
            ));
        }
        return Ok((Shown { store, ..shown }, label));
    };
    let path = export::locate(what)?;
    let label = location::shown(&path);
    if Run::is_at(&path) {
        let first = Some(run::id_of(&path));
        let absolute = path.canonicalize().with_context(|| format!("cannot find {label}"))?;
        let runs = absolute.parent().map(Path::to_owned);
        return Ok((Shown { runs, first, ..shown }, label));
    }
    if path.is_dir() {
        let recorded = run::list(&path).map_err(|error| Usage::error(error.to_string()))?;
        if recorded.is_empty() {
            return Err(Usage::error(format!(
                "no run is recorded in {label}; use the file of a store, or a directory of runs"
            )));
        }
        return Ok((Shown { runs: Some(path), ..shown }, label));
    }
    Ok((Shown { store: Some(path), ..shown }, label))
}

/// Converts an error of the viewer. A file that is not a store is an error that the user can correct.
fn cli_error(error: ViewError) -> anyhow::Error {
    match error {
        ViewError::Store(error) => store::cli_error(error),
        error @ ViewError::Io(_) => anyhow::Error::new(error),
    }
}

/// Opens the check of the store by `--invariants`, or else by this directory's invariants or its Rust monitor's verdicts.
fn open_check(terminal: &Terminal, named: Option<&Path>, store: Option<&Path>) -> anyhow::Result<Option<Check>> {
    let found = [INVARIANTS, Follow::CACHE].map(Path::new).into_iter().find(|file| file.exists());
    match (named, found, store) {
        (Some(file), _, Some(store)) => Check::on_store(terminal, file, store).map(Some),
        (Some(_), _, None) => Err(Usage::error("--invariants needs a store to judge; name its file or address")),
        (None, Some(file), Some(store)) => {
            Ok(Check::on_store(terminal, file, store).inspect_err(|error| note_guessing(terminal, error)).ok())
        }
        (None, ..) => Ok(None),
    }
}

/// Starts to judge the store by the rules that [`open_check`] finds, or else by the bank's if a demo has written it.
fn open_monitor(
    terminal: &Terminal,
    named: Option<&Path>,
    store: Option<&Path>,
) -> anyhow::Result<Option<Arc<Monitor>>> {
    let monitor = match open_check(terminal, named, store)?.map(Check::follow).transpose() {
        Err(error) if named.is_none() => {
            note_guessing(terminal, &error);
            None
        }
        monitor => monitor?.map(Arc::new),
    };
    Ok(monitor.or_else(|| bank_invariants::after_demo(terminal, store?)))
}

/// Prints why a default file of invariants is not used. That is no error, since the user has not asked for the file.
fn note_guessing(terminal: &Terminal, why: &anyhow::Error) {
    terminal.note(format_args!("workflows are only guessed: {why}"));
}

/// Reads the files of `--variants`, or else the file that the campaigns in this directory have written.
fn read_campaigns(terminal: &Terminal, named: &[PathBuf]) -> anyhow::Result<Campaigns> {
    let mut campaigns = Campaigns::default();
    let mut add = |file: &Path| {
        let name = file.display().to_string();
        let text = files::read(file, "the variants of a campaign")?;
        campaigns.read(&name, &text).map_err(|why| Usage::error(format!("cannot use {name}: {why}")))
    };
    for file in named {
        add(file)?;
    }
    // An error in the default file must not keep a store from being shown, since the user has not asked for the file.
    let default = Path::new(".dacapo").join(ReachedVariants::FILE);
    if named.is_empty()
        && default.exists()
        && let Err(error) = add(&default)
    {
        terminal.note(error);
    }
    Ok(campaigns)
}

/// Reads which events move money: from the file of `--money`, or else the declaration of the demonstration bank.
pub(crate) fn read_money(file: Option<&Path>) -> anyhow::Result<Declared> {
    let Some(file) = file else { return Ok(bank()) };
    let text = files::read(file, "the declaration of money")?;
    serde_json::from_str(&text).map_err(|error| {
        Usage::error(format!("{} is not a declaration of money: {error}; see `dacapo view --help`", file.display()))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_help_shows_it_as_it_could_stand_in_a_file() {
        let (_, text) = HELP.split_once(":\n").expect("JSON follows");
        assert_eq!(serde_json::from_str::<Declared>(text).expect("is one"), bank());
    }
}
