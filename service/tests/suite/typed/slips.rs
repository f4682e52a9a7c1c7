//! The slips that the trait `Service` lets pass are errors of the compiler.

use std::{
    env, fs,
    path::{Path, PathBuf},
    process::Command,
};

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

/// The folders in which cargo has left what it compiled, one for each build of each package. This test lies in one.
fn outputs() -> Vec<PathBuf> {
    let this = env::current_exe().expect("is known");
    let packages = listed(this.ancestors().nth(4).expect("lies in build/PACKAGE/HASH/out"));
    packages.iter().flat_map(|package| listed(package)).map(|build| build.join("out")).collect()
}

fn listed(folder: &Path) -> Vec<PathBuf> {
    fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path()).collect()
}

/// The metadata of the newest build of the library.
fn library() -> PathBuf {
    let mut builds: Vec<_> = outputs().iter().flat_map(|folder| listed(folder)).collect();
    builds.retain(|file| file.file_name().is_some_and(|name| name.to_string_lossy().starts_with("libdacapo_service-")));
    builds.retain(|file| file.extension().is_some_and(|extension| extension == "rlib"));
    builds.sort_by_key(|file| file.metadata().and_then(|file| file.modified()).ok());
    builds.pop().expect("this test is linked with it").with_extension("rmeta")
}

fn errors_of(source: &str) -> String {
    let (scratch, library) = (Scratch::new("slips"), library());
    fs::write(scratch.join("slip.rs"), source).expect("can be written");
    let mut compiler = Command::new(env::var_os("RUSTC").unwrap_or_else(|| "rustc".into()));
    compiler.args(["--edition=2024", "--crate-type=lib", "--emit=metadata", "-Awarnings", "--out-dir"]);
    compiler.arg(scratch.path()).arg(scratch.join("slip.rs"));
    compiler.args(outputs().iter().map(|folder| format!("-Ldependency={}", folder.display())));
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
