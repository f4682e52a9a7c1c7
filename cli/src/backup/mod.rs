//! `dacapo backup`: a checked copy of a store, also while a bus is using it.

mod follow;

use std::{
    fs::{self, File},
    os::unix::fs::OpenOptionsExt as _,
    path::{Path, PathBuf},
};

use anyhow::{Context as _, bail};
use dacapo_backends::{
    SqliteReader,
    sqlite::{Options, check_backup_name, give_name, move_values_out, values_beside},
};
use dacapo_core::store::{BackedUp, Reader as _};
use dacapo_picture::words::count;
use dacapo_service::Client;
use dacapo_terminal::{
    Terminal,
    exit::{Exit, Usage},
    strong,
};

use crate::{arguments::BackupArguments, store};

/// Makes the backup.
pub(crate) fn run(terminal: &Terminal, arguments: &BackupArguments) -> anyhow::Result<Exit> {
    let to = &arguments.output;
    arguments.db.iter().chain([to]).try_for_each(|path| store::must_be_file(path))?;
    // In bytes per second; the flag gives MiB.
    let rate = Some(arguments.rate << 20).filter(|rate| *rate > 0);
    let backed_up = match (&arguments.bus, &arguments.db) {
        (Some(url), _) if arguments.follow => return follow::run(terminal, &arguments.client.bus(url)?, to, rate),
        (Some(url), _) => download(&arguments.client.bus(url)?, to, rate)?,
        (None, Some(db)) => {
            let mut reader = SqliteReader::open_read_only(db).map_err(store::cli_error)?;
            reader.back_up(Some(to), rate).map_err(store::cli_error)?
        }
        (None, None) => bail!("clap demands --db or --bus"),
    };
    terminal.object("backed_up", &backed_up);
    terminal.line(format_args!(
        "{} {}: checked, log up to position {}, {}, {}, {} KiB",
        strong("backup"),
        backed_up.path.display(),
        backed_up.position,
        count(backed_up.completions, "completed delivery", "completed deliveries"),
        count(backed_up.keys, "key", "keys"),
        backed_up.bytes >> 10,
    ));
    let values = values_beside(to);
    if values.exists() {
        terminal.object("personal_values", &serde_json::json!({ "path": values }));
        let shown = values.display();
        terminal.line(format_args!(
            "{} {shown}: personal values and recorded requests; keep it briefly, since nothing in it is forgotten or expires",
            strong("values")
        ));
    }
    Ok(Exit::Passed)
}

/// Has a running bus make the backup, then downloads and checks it.
fn download(bus: &Client, to: &Path, rate: Option<u64>) -> anyhow::Result<BackedUp> {
    check_backup_name(to).map_err(store::cli_error)?;
    let partial = PartialFile::beside(to);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    // It is not known here who may read the store, so only the owner may read the backup.
    let file = File::options().write(true).create_new(true).mode(0o600).open(&partial.0);
    let mut file = file.with_context(|| format!("cannot write {}", partial.0.display()))?;
    let sent = runtime.block_on(bus.back_up(rate, &mut file))?;
    file.sync_all()?;
    let bytes = file.metadata()?.len();
    let mut reader = SqliteReader::open_read_only(&partial.0).map_err(store::cli_error)?;
    reader.check().context("the backup was damaged on its way; try again")?;
    let standing = reader.standing()?;
    let lanes = standing.lanes.len() as u64;
    if (standing.end, standing.keys, lanes, bytes) != (sent.position, sent.keys, sent.lanes, sent.bytes) {
        bail!("the backup is incomplete: it differs from what the bus sent; try again");
    }
    reader.current_term()?;
    drop(reader);
    move_values_out(&partial.0, to, &Options::default()).map_err(store::cli_error)?;
    give_name(&partial.0, to).map_err(|error| match error.kind() {
        std::io::ErrorKind::AlreadyExists => exists_error(to),
        _ => anyhow::Error::new(error).context(format!("cannot write {}", to.display())),
    })?;
    drop(partial);
    let directory = to.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
    File::open(directory).and_then(|directory| directory.sync_all()).with_context(|| {
        format!("a power cut may lose {}, since its directory cannot be synced; check the disk", to.display())
    })?;
    Ok(BackedUp { path: to.to_owned(), ..sent })
}

fn exists_error(to: &Path) -> anyhow::Error {
    Usage::error(format!("{} exists already, and a backup overwrites nothing; use another name", to.display()))
}

/// An unfinished file; it is removed when this is dropped.
struct PartialFile(PathBuf);

impl PartialFile {
    fn beside(to: &Path) -> Self {
        let mut name = to.as_os_str().to_owned();
        name.push(format!(".{}.partial", std::process::id()));
        Self(name.into())
    }
}

impl Drop for PartialFile {
    fn drop(&mut self) {
        // After success, this removes at most the second name of the backup.
        let _ = fs::remove_file(&self.0);
    }
}
