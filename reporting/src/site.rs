//! The routes of the viewer, independent of the HTTP server.
//!
//! Each thread of the server has its own site over the same files. A site keeps files open, but caches no content, so
//! pages always show the current state of the files. Only declared workflows come from a cache, which one monitor keeps current.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
    sync::Arc,
};

use dacapo_backends::overview::Overview;
use dacapo_check::Monitor;
use dacapo_core::{CorrelationId, Event, EventType, Position, store::StoreError, uri::encoded};
use dacapo_picture::{
    declared::Declared,
    frame::{SCRIPT, STYLE},
    run::{self, Manifest, Run, RunError},
};
use maud::{Html, html};

use crate::{
    ask::Ask,
    code::Services,
    export,
    forgery::Scan,
    log::{Log, LogError},
    page::{
        self, PageContext, PageError,
        frame::{self, Head, Here},
        violations::judged_graph,
        workflows::one::{self, Sources},
    },
    workflows::Campaigns,
};

/// What the viewer shows.
#[derive(Debug, Clone, Default)]
pub struct Shown {
    /// The store that is shown by all URLs that name no run.
    pub store: Option<PathBuf>,
    /// A directory of recorded runs.
    pub runs: Option<PathBuf>,
    /// The run that is shown first, by the name of its directory.
    pub first: Option<String>,
    /// The declarations of what payloads mean.
    pub declared: Option<Declared>,
}

/// The bus that runs on the store that is shown. It knows the instances, and how the attempts of calls ended.
pub trait RunningBus: std::fmt::Debug + Send + Sync {
    /// Returns what is waiting now, or the reason why that is not known. It may block.
    fn overview(&self) -> Result<Overview, String>;

    /// Returns the types that each reader of the log has read, or the reason why that is not known. It may block.
    fn readers(&self) -> Result<BTreeMap<String, BTreeSet<EventType>>, String> {
        Ok(BTreeMap::new())
    }

    /// Its address, for the commands that pages show.
    fn address(&self) -> Option<&str> {
        None
    }
}

/// The kind of body that a response has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// A page.
    Html,
    /// The stylesheet.
    Css,
    /// The script.
    Script,
    /// A picture to save.
    Svg,
    /// A graph for graphviz.
    Dot,
    /// The data of a page.
    Json,
    /// Events or records, a line each.
    JsonLines,
    /// A page to save.
    File,
}

impl Kind {
    /// The value of the `Content-Type` header.
    pub(crate) const fn media_type(self) -> &'static str {
        match self {
            Self::Html | Self::File => "text/html; charset=utf-8",
            Self::Css => "text/css; charset=utf-8",
            Self::Script => "text/javascript; charset=utf-8",
            Self::Svg => "image/svg+xml",
            Self::Dot => "text/vnd.graphviz; charset=utf-8",
            Self::Json => "application/json",
            Self::JsonLines => "application/x-ndjson",
        }
    }

    /// Whether it is to be saved, not shown.
    pub(crate) const fn is_download(self) -> bool {
        matches!(self, Self::Svg | Self::Dot | Self::Json | Self::JsonLines | Self::File)
    }
}

/// A response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Reply {
    /// The HTTP status.
    pub status: u16,
    /// What kind of body it has.
    pub kind: Kind,
    /// The body.
    pub body: String,
    /// The target of a redirect.
    pub location: Option<String>,
    /// The request whose body continues this one, for a file of any size.
    pub rest: Option<Ask>,
}

impl Reply {
    /// A page.
    pub(crate) fn page(markup: Html) -> Self {
        Self::of(Kind::Html, markup.into_string())
    }

    /// A response with any kind of body.
    pub(crate) fn of(kind: Kind, body: String) -> Self {
        Self { status: 200, kind, body, location: None, rest: None }
    }

    pub(crate) fn redirect(location: String) -> Self {
        Self { status: 302, location: Some(location), ..Self::of(Kind::Html, String::new()) }
    }
}

/// At most this many runs are cached in memory.
const CACHED_RUNS_MAX: usize = 4;

/// A run with its log.
#[derive(Debug)]
struct RunWithLog {
    run: Arc<Run>,
    /// None if no bus took part.
    log: Option<Log>,
}

/// Answers the requests to the viewer.
#[derive(Debug)]
pub struct Site {
    shown: Arc<Shown>,
    log: Option<Log>,
    runs: BTreeMap<String, RunWithLog>,
    services: Services,
    bus: Option<Arc<dyn RunningBus>>,
    campaigns: Arc<Campaigns>,
}

impl Site {
    /// Opens what is to be shown.
    pub fn open(shown: Arc<Shown>) -> Result<Self, StoreError> {
        let log = match &shown.store {
            Some(path) => Some(Log::open(path)?),
            None => None,
        };
        Ok(Self { shown, log, runs: BTreeMap::new(), services: Services::new(), bus: None, campaigns: Arc::default() })
    }

    /// Lets the site show the states of keys in these services.
    #[must_use]
    pub(crate) fn with_services(self, services: Services) -> Self {
        Self { services, ..self }
    }

    /// Lets it mark the variants of the store that these campaigns have reached.
    #[must_use]
    pub fn with_campaigns(self, campaigns: Arc<Campaigns>) -> Self {
        Self { campaigns, ..self }
    }

    /// Lets it show the workflows and invariants that a monitor of the store judges.
    #[must_use]
    pub fn with_monitor(self, monitor: Option<Arc<Monitor>>) -> Self {
        Self { log: self.log.map(|log| log.with_monitor(monitor)), ..self }
    }

    /// Lets the site ask this bus what is waiting.
    pub(crate) fn with_bus(self, bus: Option<Arc<dyn RunningBus>>) -> Self {
        Self { bus, ..self }
    }

    /// Lets the site share the search for forged payments with other sites, and starts that search.
    pub(crate) fn with_scan(mut self, scan: &Scan) -> Self {
        self.log = self.log.map(|log| log.with_scan(scan.clone()));
        // An error here occurs again for the first page, which reports it.
        drop(self.context());
        self
    }

    /// Answers a request for a page.
    pub fn answer(&mut self, ask: &Ask) -> Reply {
        self.route(ask).unwrap_or_else(|error| {
            let (status, title) = match &error {
                PageError::Missing(_) => (404, "Not found"),
                PageError::Asked(_) | PageError::Log(LogError::Filter(_)) => (400, "Invalid request"),
                PageError::Log(LogError::Store(_)) | PageError::Run(_) => (500, "Cannot read the data"),
            };
            let body = html! {
                h1 { (title) }
                p.alert role="alert" { (error) }
                p { a href="/" { "Overview" } }
            };
            Reply { status, ..Reply::page(frame::alone(title, &body)) }
        })
    }

    fn route(&mut self, ask: &Ask) -> Result<Reply, PageError> {
        let path: Vec<&str> = ask.path.iter().map(String::as_str).collect();
        let (services, campaigns) = (self.services.clone(), Arc::clone(&self.campaigns));
        match path[..] {
            ["viewer.css"] => Ok(Reply::of(Kind::Css, STYLE.to_owned())),
            ["viewer.js"] => Ok(Reply::of(Kind::Script, SCRIPT.to_owned())),
            ["help"] => Ok(Reply::page(page::help::page())),
            [] if self.log.is_none() => Ok(Reply::redirect(match &self.shown.first {
                Some(id) => format!("/run/{}", encoded(id)),
                None => "/runs".to_owned(),
            })),
            ["runs"] => {
                let runs = self.shown.runs.as_deref().filter(|path| path.is_dir());
                let unreadable = runs.map(run::unreadable).transpose()?.unwrap_or_default();
                let readable = self.list_runs()?;
                let body = html! { (page::runs::list(&readable)) (page::runs::unreadable(&unreadable)) };
                Ok(Reply::page(frame::alone("Runs", &body)))
            }
            ["compare"] => self.compare(ask),
            ["run", id] => self.run_page(id, ask),
            // A page of the log of a recorded run.
            ["in", id, ref rest @ ..] => {
                let declared = self.shown.declared.clone();
                let opened = self.open_run(id)?;
                let name = format!("the log of {}", opened.run.manifest.name);
                let base = format!("/in/{}", encoded(id));
                let log = opened.log.as_mut().ok_or_else(|| {
                    PageError::Missing("no bus took part in this run, so that there are no events".to_owned())
                })?;
                let mut context = PageContext::new(log, declared.as_ref(), &base, &name)?;
                context.has_runs = true;
                context.run = Some(Arc::clone(&opened.run));
                route_log(&mut context, &services, Sources::new(ask, &Campaigns::default(), None), rest)
            }
            _ => {
                let bus = self.bus.clone();
                route_log(&mut self.context()?, &services, Sources::new(ask, &campaigns, bus.as_deref()), &path)
            }
        }
    }

    fn context(&mut self) -> Result<PageContext<'_>, PageError> {
        let name = self.shown.store.as_deref().map_or_default(dacapo_backends::location::shown);
        let log = self.log.as_mut().ok_or_else(|| PageError::Missing("no store is shown here".to_owned()))?;
        let mut context = PageContext::new(log, self.shown.declared.as_ref(), "", &name)?;
        context.has_runs = self.shown.runs.is_some();
        Ok(context)
    }

    fn list_runs(&self) -> Result<Vec<(String, Manifest)>, RunError> {
        match &self.shown.runs {
            Some(path) if path.is_dir() => run::list(path),
            _ => Ok(Vec::new()),
        }
    }

    /// Opens a run by the name of its directory. A cached run is read again if it was recorded anew.
    fn open_run(&mut self, id: &str) -> Result<&mut RunWithLog, PageError> {
        let missing = || PageError::Missing(format!("there is no run {id:?} here"));
        // Accept only the name of a directory, never a path that leads elsewhere.
        let is_name = !id.is_empty() && Path::new(id).components().count() == 1 && !id.starts_with('.');
        let path = self.shown.runs.as_ref().filter(|_| is_name).map(|runs| runs.join(id)).ok_or_else(missing)?;
        if !Run::is_at(&path) {
            return Err(missing());
        }
        let manifest = run::manifest(&path)?;
        if self.runs.get(id).is_none_or(|opened| opened.run.manifest != manifest) {
            if self.runs.len() >= CACHED_RUNS_MAX {
                self.runs.clear();
            }
            let run = Arc::new(Run::open(&path)?);
            let log = run.has_bus().then(|| crate::run::judged_log(&run)).transpose()?;
            self.runs.insert(id.to_owned(), RunWithLog { run, log });
        }
        self.runs.get_mut(id).ok_or_else(missing)
    }

    fn run_page(&mut self, id: &str, ask: &Ask) -> Result<Reply, PageError> {
        let declared = self.shown.declared.clone();
        let opened = self.open_run(id)?;
        let run = Arc::clone(&opened.run);
        match ask.get("as") {
            Some("html") => return Ok(Reply::of(Kind::File, export::html::run(&run, declared.as_ref())?)),
            Some("jsonl") => return Ok(Reply::of(Kind::JsonLines, export::lines::records(&run))),
            Some("svg") => return Ok(Reply::of(Kind::Svg, export::svg::run(&run, None))),
            _ => {}
        }
        let base = format!("/in/{}", encoded(id));
        let body = page::run::body(&run, declared.as_ref(), ask, Some(&base))?;
        let title = match &run.manifest.violation {
            Some(violation) => format!("{}: {}", run.manifest.name, violation.property),
            None => run.manifest.name.clone(),
        };
        let Some(log) = &mut opened.log else { return Ok(Reply::page(frame::alone(&title, &body))) };
        let mut context = PageContext::new(log, declared.as_ref(), &base, &run.manifest.name)?;
        context.has_runs = true;
        Ok(Reply::page(frame::page(&context, &Head::at(Here::Runs, &title), &body)))
    }

    fn compare(&mut self, ask: &Ask) -> Result<Reply, PageError> {
        let named = |name: &str| {
            ask.get(name)
                .ok_or_else(|| PageError::Asked("two runs are needed: /compare?a=…&b=…".to_owned()))
                .map(str::to_owned)
        };
        let (a, b) = (named("a")?, named("b")?);
        let one = Arc::clone(&self.open_run(&a)?.run);
        let other = Arc::clone(&self.open_run(&b)?.run);
        Ok(Reply::page(frame::alone("Compare", &page::compare::show(&one, &other, self.shown.declared.as_ref(), ask)?)))
    }
}

/// Routes a request to the pages of one log.
fn route_log(
    context: &mut PageContext<'_>,
    services: &Services,
    sources: Sources<'_>,
    path: &[&str],
) -> Result<Reply, PageError> {
    let Sources { ask, campaigns, bus, .. } = sources;
    if let Some(reply) = page::workflows::declared::route(context, sources, path)? {
        return Ok(reply);
    }
    let page = match path {
        [] | ["overview" | "waiting"] => page::overview::show(context, sources)?,
        ["events"] if ask.get("as") == Some("jsonl") => return page::events::download(context, ask),
        ["events"] => match one::search_redirect(context, ask)? {
            Some(id) => return Ok(Reply::redirect(id)),
            None => page::events::show(context, ask)?,
        },
        ["event", id] => page::event::show(context, id)?,
        ["at", position] => {
            let at = position.parse().ok().map(Position);
            let event = at.map(|at| context.log.at(at)).transpose()?.flatten();
            let event = event.ok_or_else(|| PageError::Missing(format!("there is no event at position {position}")))?;
            return Ok(Reply::redirect(context.event(&event)));
        }
        ["correlations"] => page::correlations::show(context, ask)?,
        ["correlation", id] if ask.get("as").is_some() => return export_correlation(context, id, ask),
        ["correlation", id] => page::correlation::show(context, id, ask)?,
        ["closure", id] => page::closure::show(context, id, ask)?,
        ["key", key] => page::key::show(context, services, key, ask)?,
        ["forms", name] => page::past::forms(context, name)?,
        ["rehearsal", name] => page::past::rehearsal(context, services, name)?,
        ["service", name] => page::service::show(context, services, bus, name)?,
        ["workflows"] => return page::workflows::list::show(context, campaigns, ask),
        ["variant", id] => page::workflows::variant::show(context, campaigns, id, ask)?,
        ["workflow"] => return one::show_id(context, sources),
        ["workflow", id] => return one::show_event(context, sources, id),
        ["map"] => return page::flow::show(context, ask, bus, None),
        ["map", "services"] => page::map::show(context)?,
        ["forged"] => page::forged::card(context),
        ["trace-money"] if ask.get("as") == Some("html") => {
            return Ok(Reply::of(Kind::File, page::money::file(context, ask)?));
        }
        ["trace-money"] => page::money::show(context, ask)?,
        _ => return Err(PageError::Missing("there is no such page".to_owned())),
    };
    Ok(Reply::page(page))
}

/// Exports a correlation as a file.
fn export_correlation(context: &mut PageContext<'_>, id: &str, ask: &Ask) -> Result<Reply, PageError> {
    let missing = || PageError::Missing(format!("there is no correlation {id:?} in this log"));
    let correlation = CorrelationId::new(id.to_owned()).map_err(|_| missing())?;
    let filter = context.filter(ask.get("q").unwrap_or_default())?;
    let filter = context.log.ready(&filter)?;
    let mut events: Vec<Arc<Event>> = context.log.correlation(&correlation)?.events;
    let outcomes = context.log.outcomes(&events, &context.standing)?;
    events.retain(|event| filter.matches(event, &outcomes.for_filter(event.position)));
    let graph = judged_graph(context.log, context.declared, &events)?;
    Ok(match ask.get("as") {
        Some("jsonl") => Reply::of(Kind::JsonLines, export::lines::events(&events)),
        Some("dot") => Reply::of(Kind::Dot, export::dot::graph(&graph)),
        Some("svg") => {
            let focus = page::correlation::focus(ask);
            Reply::of(Kind::Svg, export::svg::graph(&graph, &context.symbols, &outcomes, context.declared, focus))
        }
        other => {
            return Err(PageError::Asked(format!("there is no format {other:?}; use svg, dot or jsonl")));
        }
    })
}
