//! What `tools/package` makes is installed and used. The binary in it is the one under test.

use std::{
    fs,
    path::{Path, PathBuf},
    process::{Command, Output},
    sync::LazyLock,
    time::SystemTime,
};

use crate::support::{Running, Scratch, code, run, stdout};

/// Where the packages are. Packing takes long, so the first test of a run does it for the others.
fn packages() -> PathBuf {
    let (binary, kept) = (env!("CARGO_BIN_EXE_dacapo"), Path::new(env!("CARGO_TARGET_TMPDIR")));
    let (packages, made_in) = (kept.join("package"), kept.join("package.run"));
    let lock = fs::File::create(kept.join("package.lock")).expect("can be made");
    lock.lock().expect("can be locked");
    // nextest gives each test a process; `cargo test` runs all in one.
    let run = std::env::var("NEXTEST_RUN_ID").unwrap_or_else(|_| format!("{:?}", *BEGUN));
    if fs::read_to_string(&made_in).ok().as_ref() != Some(&run) {
        let _ = fs::remove_dir_all(&packages);
        let mut script = Command::new(Path::new(env!("CARGO_MANIFEST_DIR")).join("../tools/package"));
        succeeds(script.arg(&packages).env("DACAPO_BINARY", binary).env("DACAPO_PACK_LEVEL", "1"));
        fs::write(&made_in, run).expect("can be written");
    }
    packages
}

#[expect(clippy::disallowed_methods, reason = "it tells one run of the tests from the next")]
static BEGUN: LazyLock<SystemTime> = LazyLock::new(SystemTime::now);

fn succeeds(command: &mut Command) -> Output {
    let output = command.output().unwrap_or_else(|error| panic!("{command:?}: {error}"));
    assert!(output.status.success(), "{command:?}: {output:?}");
    output
}

/// The only package with this ending.
fn package(ending: &str) -> PathBuf {
    let files = fs::read_dir(packages()).expect("was made").map(|entry| entry.expect("can be read").path());
    let found: Vec<PathBuf> = files.filter(|path| path.to_string_lossy().ends_with(ending)).collect();
    let [package] = found.as_slice() else { panic!("one file ends with {ending}: {found:?}") };
    package.clone()
}

/// An installed binary serves a store, and reads it.
fn works(binary: &Path, scratch: &Path) {
    let version = stdout(&succeeds(Command::new(binary).arg("--version")));
    assert_eq!(version, stdout(&run(scratch, &["--version"])));
    succeeds(Command::new(binary).args(["token", "new", "ops", "--administer", "--db", "new.db"]).current_dir(scratch));
    succeeds(Command::new(binary).args(["verify", "--db", "new.db"]).current_dir(scratch));
}

fn unpacked(file: &Path) -> String {
    stdout(&succeeds(Command::new("gzip").args(["--decompress", "--stdout"]).arg(file)))
}

#[test]
fn the_archive_holds_all_that_a_user_needs() {
    let scratch = Scratch::new("archive");
    succeeds(Command::new("tar").arg("--extract").arg("--file").arg(package(".tar.gz")).current_dir(scratch.path()));
    let entries: Vec<_> = fs::read_dir(scratch.path()).expect("is there").flatten().collect();
    assert_eq!(entries.len(), 1, "everything is in one directory: {entries:?}");
    let root = entries[0].path();
    works(&root.join("bin/dacapo"), scratch.path());
    for file in [
        "README.md",
        "LICENSE-MIT",
        "LICENSE-APACHE",
        "THIRD-PARTY-NOTICES",
        "docs/guides/operating.md",
        "ops/dacapo.service",
        "examples/known/web/compose.yaml",
        "examples/stock/Cargo.toml",
        "sim/hooks/src/lib.rs",
        "service/Cargo.toml",
        "Cargo.lock",
    ] {
        assert!(root.join(file).is_file(), "{file} is missing");
    }
    assert!(unpacked(&root.join("share/man/man1/dacapo.1.gz")).contains(".SH \"DACAPO SERVE\""));
    let completions = root.join("share/bash-completion/completions/dacapo");
    let script = "source \"$1\" && complete -p dacapo";
    succeeds(Command::new("bash").args(["-c", script, "bash"]).arg(completions));
}

#[test]
#[cfg(target_os = "linux")]
fn pip_and_npm_install_the_binary_from_one_file() {
    // Who has built the clients has both.
    let Some(_) = crate::support::languages::built() else { return };
    let scratch = Scratch::new("wrapped");
    let commands = "python3 -m pip install --quiet --no-index --target pip \"$1\"/cli/*.whl
        npm install --offline --no-audit --prefix npm \"$1\"/cli/*.tgz
        npm install --offline --no-audit --prefix own \"$1\"/npm/dacapo-linux-*.tgz";
    succeeds(Command::new("sh").args(["-ec", commands, "sh"]).arg(packages()).current_dir(scratch.path()));
    for (folder, binary) in
        [("pip", "bin/dacapo"), ("npm", "node_modules/.bin/dacapo"), ("own", "node_modules/.bin/dacapo")]
    {
        works(&scratch.path().join(folder).join(binary), &scratch.path().join(folder));
    }
}

/// The root directory of a system on which the package was installed: by `dpkg` if this is Debian's and the user may,
/// else by hand.
fn installed(scratch: &Path) -> PathBuf {
    let (root, package) = (scratch.join("root"), package(".deb"));
    for directory in ["etc", "var/lib/dpkg/info", "var/lib/dpkg/updates"] {
        fs::create_dir_all(root.join(directory)).expect("can be made");
    }
    for file in ["etc/passwd", "etc/group", "etc/shadow", "var/lib/dpkg/status", "var/lib/dpkg/available"] {
        fs::write(root.join(file), "").expect("can be made");
    }
    if dpkg(&root, "--install", &package) {
        let users = fs::read_to_string(root.join("etc/passwd")).expect("is there");
        assert!(users.starts_with("dacapo:") && users.contains(":/var/lib/dacapo:/usr/sbin/nologin"), "{users}");
        assert!(root.join("var/lib/dacapo").is_dir());
    } else {
        succeeds(Command::new("ar").arg("x").arg(&package).current_dir(scratch));
        succeeds(
            Command::new("tar")
                .args(["--extract", "--file", "data.tar.gz", "--directory", "root"])
                .current_dir(scratch),
        );
    }
    root
}

/// Runs `dpkg` on another root; false where it cannot.
fn dpkg(root: &Path, action: &str, package: &Path) -> bool {
    let has_dpkg = Command::new("dpkg").arg("--version").output().is_ok_and(|output| output.status.success());
    if !has_dpkg || !rustix::process::geteuid().is_root() {
        crate::support::skip("installing with dpkg needs dpkg and root; the package is only unpacked");
        return false;
    }
    // Nothing else is installed there, such as a shell.
    let options = ["--force-depends", "--force-script-chrootless", "--log=/dev/null"];
    succeeds(Command::new("dpkg").arg("--root").arg(root).args(options).arg(action).arg(package));
    true
}

#[test]
fn the_debian_package_installs_a_binary_a_unit_and_a_user() {
    let scratch = Scratch::new("debian");
    let root = installed(scratch.path());
    works(&root.join("usr/bin/dacapo"), scratch.path());
    let unit = fs::read_to_string(root.join("usr/lib/systemd/system/dacapo.service")).expect("is there");
    let command = unit.lines().find_map(|line| line.strip_prefix("ExecStart=")).expect("starts something");
    assert_eq!(command, "/usr/bin/dacapo serve --db ${STORE} --no-create --listen ${LISTEN}");
    assert!(unit.contains("\nEnvironment=STORE=/var/lib/dacapo/"), "{unit}");
    assert!(unit.contains("\nUser=dacapo\n") && !unit.contains("DynamicUser"), "{unit}");
    let unit = fs::read_to_string(root.join("usr/lib/systemd/system/dacapo-backup.service")).expect("is there");
    assert!(unit.contains("\nExecStart=/usr/bin/dacapo backup --follow "), "{unit}");

    let store = root.join("var/lib/dacapo/dacapo.db");
    fs::create_dir_all(store.parent().expect("is in a directory")).expect("can be made");
    fs::write(&store, "a log").expect("can be written");
    if dpkg(&root, "--purge", Path::new("dacapo")) {
        assert!(!root.join("usr/bin/dacapo").exists());
    }
    assert_eq!(fs::read_to_string(&store).expect("stays"), "a log", "a store outlives its package");
}

/// The words of an instruction of the image, which it gives as JSON.
fn words(dockerfile: &str, instruction: &str) -> Vec<String> {
    let line = dockerfile.lines().find(|line| line.starts_with(instruction));
    let line = line.unwrap_or_else(|| panic!("{instruction} is missing in {dockerfile}"));
    serde_json::from_str(&line[line.find('[').expect("is in JSON")..]).expect("is in JSON")
}

#[test]
fn the_image_serves_as_another_user_and_knows_whether_it_is_healthy() {
    let scratch = Scratch::new("image");
    let context = packages().join("container");
    let dockerfile = fs::read_to_string(context.join("Dockerfile")).expect("is there");
    for line in dockerfile.lines().filter_map(|line| line.strip_prefix("COPY ")) {
        let file = line.split(' ').next().expect("names a file");
        assert!(context.join(file).is_file(), "{file} is not in the context");
    }
    assert_eq!(dockerfile.matches("FROM ").count(), 1, "nothing is compiled: {dockerfile}");
    for line in ["USER dacapo", "VOLUME /var/lib/dacapo"] {
        assert!(dockerfile.lines().any(|it| it == line), "{line} is missing in {dockerfile}");
    }
    assert!(dockerfile.contains("ca-certificates"), "{dockerfile}");

    let token = run(scratch.path(), &["token", "new", "ops", "--administer", "--db", "dacapo.db"]);
    assert_eq!(code(&token), 0, "{token:?}");
    // As the image does it, but for the port and the place of the store.
    let command =
        words(&dockerfile, "CMD").join(" ").replace("0.0.0.0:7171", "127.0.0.1:0").replace("/var/lib/dacapo/", "");
    let mut serving = Running::start(scratch.path(), &command.split(' ').collect::<Vec<_>>());
    let listening = serving.line();
    let port = listening["bus"].as_str().and_then(|bus| bus.rsplit(':').next()).expect("says where").to_owned();
    let check = words(&dockerfile, "HEALTHCHECK");
    let is_healthy = || {
        let mut check = check.iter().map(|word| word.replace("7171", &port));
        let mut command = Command::new(check.next().expect("is a program"));
        command.args(check).output().expect("can be started").status.success()
    };
    while !is_healthy() {}
    assert_eq!(serving.end(), Some(0));
    assert!(!is_healthy(), "nobody answers");
}
