//! A shelf of books that loses an update, and the edit that fixes it.

use std::fs;

use crate::support::{
    programs::python,
    trial::{Trial, assert_prints, printed},
};

pub(crate) const MISTAKE: &str = r#"books = ?", [left - 1]"#;
pub(crate) const FIX: &str = r#"books = books - 1""#;

pub(crate) struct Shelf(pub(crate) Trial);

impl Shelf {
    pub(crate) fn of(name: &str) -> Option<Self> {
        let (trial, python) = (Trial::of(name), python()?);
        trial.write("shelf.py", include_str!("../../programs/shelf.py"));
        trial.write("test.sh", "curl -fsX POST app/loans && curl -fs app/shelf");
        let services = format!("services: {{ app: {{ command: {python} -S shelf.py }} }}");
        trial.write("compose.yaml", &format!("{services}\nx-dacapo:\n  test: {{ command: sh test.sh }}\n"));
        Some(Self(trial))
    }

    pub(crate) fn read(&self, file: &str) -> String {
        fs::read_to_string(self.0.scratch.join(file)).expect("is there")
    }

    #[track_caller]
    pub(crate) fn edit(&self, file: &str, old: &str, new: &str) {
        assert!(self.read(file).contains(old), "{old}");
        self.0.write(file, &self.read(file).replace(old, new));
    }

    #[track_caller]
    pub(crate) fn says(&self, line: &str, code: i32, parts: &[&str]) -> String {
        let output = printed(&self.0, &line.split(' ').collect::<Vec<_>>());
        assert_prints(&output, code, parts);
        output.1
    }
}
