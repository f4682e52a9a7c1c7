//! A monitor for declarations that are Rust closures. It runs inside the program that defines them.

use std::{
    convert::Infallible,
    env,
    fs::{self, File},
    io::{self, Write as _},
    path::{Path, PathBuf},
    sync::Arc,
    thread,
    time::Duration,
};

use dacapo_core::digest::digest_of;
use dacapo_service::invariants::{Declarations, Outline};
use tokio::{net::TcpListener, runtime::Builder};

use crate::{Checker, Error, Monitor, News, Rules, Source};

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Creates a monitor, like the one that `dacapo check --follow` runs for a Lua file.
///
/// ```no_run
/// # use dacapo_check::Source;
/// # let declarations = dacapo_service::invariants::Workflow::new("order", ["Placed"], ["Shipped"]);
/// dacapo_check::follow(declarations, Source::store("bus.db")).listen("127.0.0.1:7191").run()?;
/// # Ok::<(), dacapo_check::Error>(())
/// ```
///
/// `dacapo view` in the same directory shows its verdicts.
pub fn follow(declarations: impl Into<Declarations>, source: Source) -> Follow {
    let (declarations, cache) = (declarations.into(), Follow::CACHE.into());
    Follow { declarations, source, cache, address: None, acceptances: String::new() }
}

/// A monitor that [`follow`] has made.
#[must_use = "nothing is judged before it runs"]
pub struct Follow {
    declarations: Declarations,
    source: Source,
    cache: PathBuf,
    address: Option<String>,
    acceptances: String,
}

impl Follow {
    /// Where the cache is by default, and where `dacapo view` looks for it.
    pub const CACHE: &str = ".dacapo/check/rust.db";

    /// Serves `/metrics` at this address.
    pub fn listen(self, address: &str) -> Self {
        Self { address: Some(address.to_owned()), ..self }
    }

    /// Keeps the states in another file, whose name ends in `.db`. `dacapo view --invariants FILE` shows that.
    ///
    /// A cache lasts as long as the executable is the same. Delete it if closures depend on a setting that has changed.
    pub fn cache(self, file: impl Into<PathBuf>) -> Self {
        Self { cache: file.into(), ..self }
    }

    /// Accepts old violations and stuck ids by lines that begin with `-- accept-old:`. The monitor prints them.
    pub fn accepting(self, lines: &str) -> Self {
        Self { acceptances: format!("{}{lines}\n", self.acceptances), ..self }
    }

    /// Judges the log for ever, and prints what changes. It blocks its thread, and returns only if a person must help.
    pub fn run(self) -> Result<Infallible, Error> {
        // The monitor has async runtimes of its own, which must not run inside the caller's.
        thread::spawn(move || self.start()).join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    }

    fn start(self) -> Result<Infallible, Error> {
        let Self { declarations, source, cache, address, acceptances } = self;
        let mut rules = Rules::new("the program's closures", declarations);
        rules.add_acceptances("the acceptances", &acceptances).map_err(Error::Monitor)?;
        let program =
            env::current_exe().and_then(fs::read).map_err(|it| failed("cannot read its own executable", &it))?;
        let outlines: Vec<Outline> = rules.list().iter().map(Outline::from).collect();
        rules.digest = digest_of(0, &(program, acceptances, serde_json::to_string(&outlines)?));

        let lock = lock_cache(&cache)?;
        let checker = Checker::open(rules, source, lock.as_ref().map(|_| &*cache))?;
        let monitor = Arc::new(Monitor::start(checker, || Ok(None))?);
        let runtime = Builder::new_current_thread().enable_all().build().map_err(|it| failed("cannot start", &it))?;
        runtime.block_on(async {
            if let Some(address) = address {
                let failure = |error| failed(&format!("cannot listen at {address}"), &error);
                let listener = TcpListener::bind(&address).await.map_err(failure)?;
                print(&format!("metrics http://{}/metrics", listener.local_addr().map_err(failure)?));
                tokio::spawn(Arc::clone(&monitor).serve_metrics(listener));
            }
            watch(&monitor).await
        })
    }
}

async fn watch(monitor: &Monitor) -> Result<Infallible, Error> {
    let (mut news, mut reported_broken) = (News::default(), 0);
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        if monitor.has_died() {
            return Err(Error::Monitor("it has met a bug of Dacapo; start it again".to_owned()));
        }
        let status = monitor.status();
        // What is no store at the start is a wrong path. Later on, the monitor waits for the store to come back.
        let needs_person = |error: &Arc<Error>| error.is_of_token() || (news.is_empty() && error.is_not_a_store());
        if let Some(error) = status.error.filter(needs_person) {
            return Err(Error::Monitor(error.to_string()));
        }
        for line in news.update(monitor)? {
            print(&line);
        }
        // No command knows these closures, so only the monitor can say how to accept what is broken.
        let (broken, lines) = monitor.look(|snapshot, _| snapshot.acceptances())?;
        if status.has_caught_up {
            if broken > reported_broken {
                print(&format!(
                    "once they are settled, give this to `accepting`, with a reason:\n{}",
                    lines.join("\n")
                ));
            }
            reported_broken = broken;
        }
    }
}

/// Locks the cache, since two programs would clear each other's fold for ever. Returns `None` if its folder is not writable.
fn lock_cache(cache: &Path) -> Result<Option<File>, Error> {
    let folder = cache.parent().unwrap_or(cache);
    let created = fs::create_dir_all(folder).and_then(|()| File::create(cache.with_extension("lock")));
    let lock = match created {
        Ok(lock) => lock,
        Err(error) => {
            print(&format!("warning: cannot write {}: {error}; the cache is temporary", cache.display()));
            return Ok(None);
        }
    };
    if matches!(lock.try_lock(), Err(fs::TryLockError::WouldBlock)) {
        return Err(Error::Monitor(format!("another one uses {}; give each its own `cache`", cache.display())));
    }
    if cache == Path::new(Follow::CACHE) {
        // States may hold personal values.
        fs::write(folder.join(".gitignore"), "*\n").map_err(|it| failed("cannot keep its cache out of git", &it))?;
    }
    Ok(Some(lock))
}

fn failed(what: &str, error: &io::Error) -> Error {
    Error::Monitor(format!("{what}: {error}"))
}

/// Ignores write errors, so that the monitor continues when nobody reads its output.
fn print(line: &str) {
    drop(writeln!(io::stdout(), "{line}"));
}
