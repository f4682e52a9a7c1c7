//! A folder with a compose file, tiny images of `busybox`, a cache of its own, and a script in the place of a container tool.

use std::{env, fs, os::unix::fs::PermissionsExt as _, process::Command};

use serde_json::{Value, json};

use crate::support::{code, dacapo, skip, stderr, stdout, trial::Trial};

/// Makes `NAME.tar` of a configuration. The file `/version` holds the third argument.
const MAKE: &str = r#"set -e
rm -rf made; mkdir -p made/root/bin made/root/etc made/root/data; cd made
cp "$(command -v busybox)" root/bin/
for name in sh cat echo id sleep httpd wget touch test mkdir rm stat; do ln -s busybox root/bin/$name; done
echo 'ann:x:7:8::/home/ann:/bin/sh' > root/etc/passwd; echo "$3" > root/version
mkfifo root/data/pipe; ln root/etc/passwd root/etc/twin
tar -C root -cf layer.tar --owner 0 --group 0 .
printf %s "$2" | sed "s/DIGEST/$(sha256sum layer.tar | cut -c-64)/" > config.json
echo '[{"Config": "config.json", "RepoTags": ["'$1':latest"], "Layers": ["layer.tar"]}]' > manifest.json
tar -cf ../$1.tar manifest.json config.json layer.tar; rm -r ../made"#;

/// It notes what it is asked, and has `tiny.tar` under each name that it has pulled or built.
const TOOL: &str = r#"#!/bin/sh
echo "$*" >> asked
case $* in
    pull*) [ ! -e broken ] || { echo Trying; echo too many requests; exit 1; }; touch pulled ;;
    build*)
        [ ! -e broken ] || { echo step 2 is wrong; exit 1; }
        while shift && [ $# != 0 ]; do
            [ "$1" != --iidfile ] || sha256sum tiny.tar | cut -c-64 > "$2"
            [ "$1" != --file ] || { cat "$2"; echo; } >> asked
        done ;;
    *inspect*) [ -e pulled ] && sha256sum tiny.tar | cut -c-64 ;;
    save*) cp tiny.tar "$3" ;;
esac"#;

/// Like a snap it opens nothing in the cache, and its builder loads only what it is told to. With the file `legacy` it has no
/// buildx, and with `forgetful` it loads nothing.
const DOCKER: &str = r#"#!/bin/sh
echo "$*" >> asked
case $* in
    *.cache/*) exit 1 ;;
    build*--load*)
        [ ! -e legacy ] || { echo unknown flag: --load; exit 125; }
        cat >> asked; [ -e forgetful ] || echo "$*" >> loaded ;;
    build*) [ ! -e legacy ] || echo "$*" >> loaded ;;
    *inspect*) grep -q "tag $4 " loaded && sha256sum tiny.tar | cut -c-64 ;;
    save*) cat tiny.tar ;;
esac"#;

pub(super) struct Project {
    pub(super) trial: Trial,
    tool: &'static str,
}

impl Project {
    /// With the image `tiny`; none if there is no static `busybox`.
    pub(super) fn of(test: &str, settings: &Value, compose: &str) -> Option<Self> {
        let found = Command::new("sh").args(["-c", "file=$(command -v busybox) && ! ldd $file"]).output();
        if !found.expect("starts").status.success() {
            skip("busybox-static is not installed");
            return None;
        }
        let project = Self { trial: Trial::of(&format!("images-{test}")), tool: "none" };
        project.trial.write("compose.yaml", compose);
        project.image("linux", settings, "first");
        Some(project)
    }

    pub(super) fn image(&self, os: &str, settings: &Value, version: &str) {
        self.named_image("tiny", os, settings, version);
    }

    pub(super) fn named_image(&self, name: &str, os: &str, settings: &Value, version: &str) {
        let architecture = if cfg!(target_arch = "aarch64") { "arm64" } else { "amd64" };
        let config = json!({ "os": os, "architecture": architecture, "config": settings, "rootfs": { "diff_ids": ["sha256:DIGEST"] } });
        let words = ["-c", MAKE, "make", name, &config.to_string(), version];
        assert!(
            Command::new("sh").args(words).current_dir(self.trial.scratch.path()).status().expect("starts").success()
        );
    }

    pub(super) fn with_tool(self) -> Self {
        self.with_script("podman", TOOL)
    }

    pub(super) fn with_docker(self) -> Self {
        self.with_script("docker", DOCKER)
    }

    fn with_script(self, tool: &'static str, script: &str) -> Self {
        self.trial.write(tool, script);
        fs::set_permissions(self.trial.scratch.join(tool), fs::Permissions::from_mode(0o755)).expect("can be set");
        Self { tool, ..self }
    }

    /// What the tool was asked since the last call.
    pub(super) fn asked(&self) -> String {
        let asked = fs::read_to_string(self.trial.scratch.join("asked")).unwrap_or_default();
        self.trial.write("asked", "");
        asked
    }

    pub(super) fn run(&self, line: &str) -> (i32, String) {
        self.run_in(".", line)
    }

    /// Each folder has its own cache.
    pub(super) fn run_in(&self, folder: &str, line: &str) -> (i32, String) {
        let (top, folder) = (self.trial.scratch.path(), self.trial.scratch.join(folder));
        let output = dacapo(&folder)
            .args(shlex::split(line).expect("is a command line"))
            .env("PATH", format!("{}:{}", top.display(), env::var("PATH").unwrap_or_default()))
            .env("DACAPO_CONTAINER_TOOL", self.tool)
            .env("XDG_CACHE_HOME", folder.join(".cache"))
            .output()
            .expect("starts");
        (code(&output), (stdout(&output) + &stderr(&output)).split_whitespace().collect::<Vec<_>>().join(" "))
    }
}
