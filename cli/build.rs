//! Finds out the commit for `--version`, and lists the sources of the clients that `dacapo new` writes.

use std::{env, fmt::Write as _, fs, io, path::Path, process::Command};

/// Of each client: its folder in `clients`, the folder of its modules there, and its other files.
const CLIENTS: [(&str, &str, &[&str]); 2] =
    [("python", "dacapo", &["pyproject.toml", "README.md"]), ("typescript", "src", &["tsconfig.json", "README.md"])];

fn main() -> io::Result<()> {
    let variable = |name: &str| env::var(name).unwrap_or_default();
    // A development build would be compiled again after each commit.
    let origin = if variable("PROFILE") == "release" { commit() } else { Some("development build".to_owned()) };
    println!("cargo::rustc-env=DACAPO_ORIGIN={}", origin.as_deref().unwrap_or("commit unknown"));
    for (language, modules, others) in CLIENTS {
        let folder = Path::new(&variable("CARGO_MANIFEST_DIR")).join("clients").join(language);
        let mut files: Vec<String> = others.iter().map(|&file| file.to_owned()).collect();
        for entry in fs::read_dir(folder.join(modules))? {
            let name = entry?.file_name().to_string_lossy().into_owned();
            let is_source = !name.starts_with('.') && matches!(name.rsplit('.').next(), Some("py" | "typed" | "ts"));
            files.extend(is_source.then(|| format!("{modules}/{name}")));
        }
        files.sort();
        let mut list = String::new();
        for file in files {
            let path = folder.join(&file).display().to_string();
            println!("cargo::rerun-if-changed={path}");
            write!(list, "({file:?}, include_str!({path:?})),").map_err(io::Error::other)?;
        }
        fs::write(Path::new(&variable("OUT_DIR")).join(format!("{language}.rs")), format!("&[{list}]"))?;
    }
    Ok(())
}

/// None if the sources are in no repository of their own, and `DACAPO_COMMIT` does not name it.
fn commit() -> Option<String> {
    println!("cargo::rerun-if-env-changed=DACAPO_COMMIT");
    if let Some(named) = env::var("DACAPO_COMMIT").ok().filter(|named| !named.is_empty()) {
        return Some(format!("commit {named:.12}"));
    }
    git(&["ls-files", "--error-unmatch", "build.rs"])?;
    for file in ["HEAD", "logs/HEAD"].into_iter().filter_map(|file| git(&["rev-parse", "--git-path", file])) {
        if Path::new(&file).exists() {
            println!("cargo::rerun-if-changed={file}");
        }
    }
    Some(format!("commit {}", git(&["rev-parse", "--short=12", "HEAD"])?))
}

fn git(arguments: &[&str]) -> Option<String> {
    let output = Command::new("git").args(arguments).output().ok().filter(|output| output.status.success())?;
    Some(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}
