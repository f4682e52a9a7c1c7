//! Whether this machine can simulate programs, and where it gets their images. A bus needs neither, so a lack is only a warning.

use super::{Finding, Health};
use crate::{programs, settings::Settings};

pub(super) fn programs(_: &Settings) -> Finding {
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

pub(super) fn images(_: &Settings) -> Finding {
    match programs::container_tool() {
        Ok(tool) => Finding::new("images", Health::Good, format!("{tool} pulls and builds them")),
        Err(why) if cfg!(not(target_os = "linux")) => {
            Finding::new("images", Health::Mind, format!("no image can run, since {why}"))
        }
        Err(why) => {
            let sentence =
                format!("installed programs and --images-from work, but no image can be pulled, since {why}");
            Finding::new("images", Health::Mind, sentence)
        }
    }
}
