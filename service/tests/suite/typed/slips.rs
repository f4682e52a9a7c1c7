//! The slips that the trait `Service` lets pass are errors of the compiler.

use std::{env, fs, path::PathBuf, process::Command};

use dacapo_testkit::Scratch;

/// The bounds stand for entities and enums of a user's, whose derives would need the very `serde` of this build.
const SOURCE: &str = "
    use dacapo_service::typed::prelude::*;

    pub enum StockEvent<T> { Reserved(u32), Other(T) }
    pub enum TicketEvent<T> { Ready, Other(T) }

    pub fn handle<T, Ticket>(step: &mut Step<Ticket>, ticket: Id<TicketEvent<T>>, stock: Id<StockEvent<T>>)
    where
        StockEvent<T>: Events,
        TicketEvent<T>: Events,
        Ticket: Entity<Event = TicketEvent<T>>,
    {
        let _ = step.state(&ticket);
        step.emit(&ticket, TicketEvent::Ready);
        step.emit(&stock, StockEvent::Reserved(2));
    }";

/// The newest build of the library beside this test.
fn library() -> PathBuf {
    let directory = env::current_exe().expect("is known").with_file_name("");
    let mut builds: Vec<_> = fs::read_dir(directory).expect("can be listed").flatten().collect();
    builds.retain(|file| file.file_name().to_string_lossy().starts_with("libdacapo_service-"));
    builds.retain(|file| file.path().extension().is_some_and(|extension| extension == "rlib"));
    builds.sort_by_key(|file| file.metadata().and_then(|file| file.modified()).ok());
    builds.pop().expect("this test is linked with it").path()
}

fn errors_of(source: &str) -> String {
    let (scratch, library) = (Scratch::new("slips"), library());
    fs::write(scratch.join("slip.rs"), source).expect("can be written");
    let mut compiler = Command::new(env::var_os("RUSTC").unwrap_or_else(|| "rustc".into()));
    compiler.args(["--edition=2024", "--crate-type=lib", "--emit=metadata", "-Awarnings", "--out-dir"]);
    compiler.arg(scratch.path()).arg(scratch.join("slip.rs")).arg("-L").arg(library.with_file_name(""));
    compiler.arg(format!("--extern=dacapo_service={}", library.display()));
    String::from_utf8_lossy(&compiler.output().expect("the compiler starts").stderr).into_owned()
}

#[test]
fn a_misspelt_type_a_type_not_taken_a_wrong_payload_and_a_wrong_key_do_not_compile() {
    assert_eq!(errors_of(SOURCE), "");
    for (right, slip, error) in [
        ("::Ready", "::Raedy", "E0599"),
        ("state(&ticket)", "state(&stock)", "StockEvent<T>"),
        ("Reserved(2)", "Reserved(\"two\")", "E0308"),
        ("emit(&stock", "emit(&ticket", "E0308"),
    ] {
        let errors = errors_of(&SOURCE.replace(right, slip));
        assert!(errors.contains(error) && errors.contains(slip), "{errors}");
    }
}
