//! Writes the lines that Dacapo reads. `docs/reference/hooks.md` has their format.

use std::{
    env,
    fs::File,
    io::Write as _,
    sync::{Mutex, OnceLock, PoisonError},
    thread,
    time::Duration,
};

use serde_json::Value;

const VARIABLE: &str = "DACAPO_TEST_EVENTS";

pub(crate) fn is_recording() -> bool {
    file().is_some()
}

/// Writes one event. `fields` is an object.
pub(crate) fn emit(event: &str, worker: &str, mut fields: Value) {
    let Some(file) = file() else { return };
    fields["worker"] = worker.into();
    // The name of the event has to come first, whatever the order of the other keys.
    let line = fields.to_string().replacen('{', &format!(r#"{{"dacapo_test":"{event}","#), 1) + "\n";
    if let Err(error) = file.lock().unwrap_or_else(PoisonError::into_inner).write_all(line.as_bytes()) {
        eprintln!("dacapo-hooks: cannot write to the file that {VARIABLE} names: {error}");
    }
}

/// Lets Dacapo read the databases. It blocks the thread, so that the test's other tasks wait too.
pub(crate) fn pause() {
    thread::sleep(Duration::from_millis(1));
}

fn file() -> Option<&'static Mutex<File>> {
    static FILE: OnceLock<Option<Mutex<File>>> = OnceLock::new();
    FILE.get_or_init(open).as_ref()
}

fn open() -> Option<Mutex<File>> {
    let path = env::var_os(VARIABLE).filter(|path| !path.is_empty())?;
    match File::options().append(true).open(path) {
        Ok(file) => Some(Mutex::new(file)),
        Err(error) => {
            eprintln!("dacapo-hooks: cannot open the file that {VARIABLE} names, so nothing is recorded: {error}");
            None
        }
    }
}
