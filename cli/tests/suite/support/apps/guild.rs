//! A guild whose mistakes show when it gets more requests than its test sends.

use crate::support::{
    programs::python,
    trial::{Trial, printed},
};

const NO_FAULTS: &str = "--without=crash-instance,reset,power-cut";

pub(crate) struct Guild(pub(crate) Trial);

impl Guild {
    pub(crate) fn with_test(name: &str, test: &str) -> Option<Self> {
        let (trial, python) = (Trial::of(name), python()?);
        trial.write("guild.py", include_str!("../../programs/guild.py"));
        trial.write("test.sh", &format!("post() {{ curl -s app/$1 -d \"$2\"; }}\n{test}"));
        let compose = format!(
            "services:\n  app: {{ command: {python} -S guild.py wrong }}\n  \
             provider: {{ command: {python} -S guild.py provider, x-dacapo: {{ stands_in_for: [example.com] }} }}\n"
        );
        trial.write("compose.yaml", &compose);
        Some(Self(trial))
    }

    pub(crate) fn edit_compose(&self, edit: impl Fn(String) -> String) {
        let text = std::fs::read_to_string(self.0.scratch.join("compose.yaml")).expect("it was written");
        self.0.write("compose.yaml", &edit(text));
    }

    pub(crate) fn fix(&self) {
        self.edit_compose(|text| text.replace("guild.py wrong", "guild.py fixed"));
    }

    pub(crate) fn run(&self, line: &str) -> (i32, String) {
        printed(&self.0, &line.split(' ').chain([NO_FAULTS, "--test", "sh test.sh"]).collect::<Vec<_>>())
    }

    pub(crate) fn strict(&self) -> (i32, String) {
        self.run("sim --no-shrink --strict")
    }
}
