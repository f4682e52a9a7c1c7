//! The clients for Python and TypeScript, their templates, and the commands of a README.

#![cfg(target_os = "linux")]

use std::{fs, path::Path, process::Command};

use dacapo_testkit::repeats;

use crate::support::{Scratch, code, run, scratch_for_programs, skip, stderr, stdout, trial::assert_prints};

/// What `service/build-clients` has built.
pub(crate) fn built() -> Option<String> {
    let folder = std::env::var("DACAPO_CLIENTS").ok();
    if folder.is_none() {
        skip("run `service/build-clients DIRECTORY`, and name that in DACAPO_CLIENTS");
    }
    folder
}

pub(crate) fn printed(command: &mut Command) -> (i32, String) {
    let output = command.output().expect("starts");
    (code(&output), stdout(&output) + &stderr(&output))
}

/// The indented lines below a heading.
pub(crate) fn commands(readme: &str, heading: &str) -> String {
    let section = readme.split("\n## ").find(|section| section.starts_with(heading)).expect("is there");
    section.lines().filter_map(|line| line.strip_prefix("    ")).collect::<Vec<_>>().join("\n")
}

pub(crate) fn in_shell(folder: &Path, built: &str, commands: &str) -> (i32, String) {
    let binaries = Path::new(env!("CARGO_BIN_EXE_dacapo")).parent().expect("is in a folder").display();
    let mut shell = Command::new("sh");
    shell.args(["-ec", commands]).current_dir(folder);
    shell.env("PATH", format!("{binaries}:{}", std::env::var("PATH").unwrap_or_default()));
    printed(shell.env("PACKAGES", format!("{built}/packages")))
}

/// Makes a new service in the folder `stock`, and installs and tests it as its README says.
pub(crate) fn install_template(language: &str) -> Option<Scratch> {
    // Who has built the clients has pip and npm.
    built()?;
    let scratch = scratch_for_programs(&format!("template-{language}"));
    assert_eq!(code(&run(scratch.path(), &["new", "service", "stock", "--language", language])), 0);
    let folder = scratch.join("stock");
    let readme = fs::read_to_string(folder.join("README.md")).expect("is there");
    assert_prints(&in_shell(&folder, "", &commands(&readme, "Install")), 0, &[]);
    Some(scratch)
}

/// Runs the commands of the README with fewer seeds, and again with the mistake.
pub(crate) fn follow_readme(language: &str, file: &str, mistake: [&str; 2]) {
    let Some(scratch) = install_template(language) else { return };
    let folder = scratch.join("stock");
    let readme = fs::read_to_string(folder.join("README.md")).expect("is there");
    // `npm test` has run the whole build. From here on, only what has changed is compiled.
    let simulate = |build, seeds| {
        let short = commands(&readme, "Simulate").replace("npm run build\n", build).replace("--seeds 20", seeds);
        in_shell(&folder, "", &short)
    };
    let passed = simulate("", "--seeds 2 --no-shrink");
    assert_prints(&passed, 0, &["verdicts of 4 rules", "lane_order"]);
    assert!(!passed.1.contains("unjudged"), "{}", passed.1);

    let with_test = commands(&readme, "Simulate it with a test") + " --seed 2 --no-shrink";
    let tries_test = repeats(false, true);
    if tries_test {
        // All trials, since one of them takes the bus away.
        assert_prints(&in_shell(&folder, "", &commands(&readme, "Simulate it with a test")), 0, &["circumstances"]);
    }

    let careful = fs::read_to_string(folder.join(file)).expect("is there");
    assert!(readme.contains(mistake[1]));
    fs::write(folder.join(file), careful.replace(mistake[0], mistake[1])).expect("can be written");
    let found = simulate("node_modules/.bin/tsc\n", "--seeds 20 --no-shrink -j1");
    assert_prints(&found, 1, &["VIOLATED shelves", "Taken"]);
    if tries_test {
        let words = ["`log.Confirmed` has two events", "The log from that request on"];
        assert_prints(&in_shell(&folder, "", &with_test), 1, &words);
        let declared = in_shell(&folder, "", &format!("{with_test} --workload invariants.lua --bugs declared"));
        assert_prints(&declared, 1, &["VIOLATED shelves"]);
    }
}
