//! Converts paths to the form that CI servers expect: relative to the repository's root, wherever in it Dacapo runs.

use std::{
    env,
    path::{Component, Path, PathBuf},
};

/// Makes a path that is relative to the working directory relative to the root. `None` if it is outside the repository.
pub(crate) fn path_of(file: &str) -> Option<String> {
    let here = env::current_dir().ok()?;
    // A job whose container has no git gets its checkout as an archive.
    let workspace = env::var_os("GITHUB_WORKSPACE").and_then(|path| PathBuf::from(path).canonicalize().ok());
    let is_root = |folder: &&Path| folder.join(".git").exists() || workspace.as_deref() == Some(*folder);
    let root = here.ancestors().find(is_root).unwrap_or(&here);
    normalized(&here.strip_prefix(root).ok()?.join(file))
}

fn normalized(path: &Path) -> Option<String> {
    let mut names = Vec::new();
    for component in path.components() {
        match component {
            Component::Normal(name) => names.push(name.to_str()?),
            Component::ParentDir => _ = names.pop()?,
            Component::CurDir => {}
            Component::RootDir | Component::Prefix(_) => return None,
        }
    }
    Some(names.join("/"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_may_leave_its_project_but_not_the_repository() {
        let paths = ["shop/./../lib/db.py", "shop/../../db.py", "/db.py"].map(|path| normalized(Path::new(path)));
        assert_eq!(paths, [Some("lib/db.py".to_owned()), None, None]);
    }
}
