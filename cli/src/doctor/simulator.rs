//! Checks whether this machine can simulate programs, and get their images. A bus needs neither, so a failure only warns.

use dacapo_campaign::subject::programs;

use super::{Finding, Health};
use crate::settings::Settings;

pub(super) fn check_programs(_: &Settings) -> Finding {
    // The result tells whether seccomp filters are allowed.
    match programs::try_one() {
        Ok(true) => Finding::new("programs", Health::Good, "a shell was simulated twice, and both runs were equal"),
        Ok(false) => Finding::new(
            "programs",
            Health::Mind,
            "seccomp is refused here, so Go, static and musl programs cannot be simulated; allow seccomp filters",
        ),
        Err(error) => Finding::new("programs", Health::Mind, format!("cannot be simulated: {error:#}")),
    }
}

pub(super) fn check_images(_: &Settings) -> Finding {
    match programs::container_tool() {
        Ok(tool) => Finding::new("images", Health::Good, format!("{tool} pulls and builds them")),
        Err(reason) if cfg!(not(target_os = "linux")) => {
            Finding::new("images", Health::Mind, format!("no image can run, since {reason}"))
        }
        Err(reason) => {
            let sentence =
                format!("installed programs and --images-from work, but no image can be pulled, since {reason}");
            Finding::new("images", Health::Mind, sentence)
        }
    }
}
