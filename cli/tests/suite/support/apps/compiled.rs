//! A service that is started by a compiled program, and a test that builds something first.

use std::{fs::File, time::Duration};

use crate::support::{
    programs::python,
    trial::{Trial, printed},
};

const REQUESTS: &str = "curl -s -X PUT app/seat/ann; curl -s app/plays/";

/// A service with this command, which may use `./start`. The source of that is newer by so many seconds, or older.
pub(crate) fn project(name: &str, compiler: &str, command: &str, newer_s: i64) -> Option<Trial> {
    let (trial, python) = (Trial::of(name), python()?);
    trial.write("theatre.py", include_str!("../../programs/theatre.py"));
    let source = "#include <unistd.h>\nint main(int n, char **words) { return execvp(words[1], words + 1); }";
    trial.compile(compiler, "start", source)?;
    trial.write(
        "compose.yaml",
        &format!("services: {{ app: {{ command: sh -c '{command} {python} -S theatre.py' }} }}"),
    );
    let built =
        trial.scratch.join("start").metadata().expect("the file is there").modified().expect("the file is there");
    let distance = Duration::from_secs(newer_s.unsigned_abs());
    let edited = if newer_s > 0 { built + distance } else { built - distance };
    File::open(trial.scratch.join("source.c"))
        .expect("the file is there")
        .set_modified(edited)
        .expect("the file is there");
    Some(trial)
}

pub(crate) fn sim(trial: &Trial, build: &str) -> (i32, String) {
    printed(trial, &["sim", "--profile", "calm", "--seeds", "1", "--test", &format!("{build} && {REQUESTS}")])
}
