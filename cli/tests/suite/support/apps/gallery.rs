//! A gallery whose routes share a mistake, tested in a job of GitHub Actions.

use std::fs;

use crate::support::{
    Scratch, code, dacapo, programs::python, scratch_for_programs, stderr, stdout, trial::assert_prints,
};

/// A repository with the project in a folder.
pub(crate) struct Gallery(Scratch);

impl Gallery {
    pub(crate) fn of(name: &str, urls: &str) -> Option<Self> {
        let (gallery, python) = (Self(scratch_for_programs(name)), python()?);
        for folder in [".git", "gallery"] {
            fs::create_dir(gallery.0.join(folder)).expect("can be made");
        }
        gallery.write("app.py", include_str!("../../programs/gallery.py"));
        let services = format!("services: {{ app: {{ command: {python} -S app.py }} }}");
        gallery
            .write("compose.yaml", &format!("{services}\nx-dacapo:\n  test: {{ command: curl -fsX POST {urls} }}\n"));
        Some(gallery)
    }

    pub(crate) fn read(&self, file: &str) -> String {
        fs::read_to_string(self.0.join("gallery").join(file)).expect("is there")
    }

    pub(crate) fn write(&self, file: &str, text: &str) {
        fs::write(self.0.join("gallery").join(file), text).expect("can be written");
    }

    /// Runs a command as a step of a job. Returns stdout and stderr.
    #[track_caller]
    pub(crate) fn says(&self, line: &str, exit: i32, parts: &[&str]) -> [String; 2] {
        let job = [("GITHUB_ACTIONS", "true"), ("GITHUB_STEP_SUMMARY", "../summary.md")];
        let output = dacapo(&self.0.join("gallery")).args(line.split(' ')).envs(job).output().expect("starts");
        let both = [stdout(&output), stderr(&output)];
        let words = both.concat().split_whitespace().collect::<Vec<_>>().join(" ");
        assert_prints(&(code(&output), words), exit, parts);
        assert!(!both.concat().contains("##["), "{both:?}");
        both
    }
}
