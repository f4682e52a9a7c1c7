//! Warns of a store that is configured but not served, because a later origin of settings names another.
//!
//! After a log has moved, the ignored store may be the new one, and the bus would silently continue the old log.

use std::path::Path;

use dacapo_backends::location;

use super::SettingValue;

/// Returns a warning if the two settings name different stores. The warning contains no password.
pub(super) fn warning(overridden: &SettingValue, winner: &SettingValue) -> Option<String> {
    let (ignored, served) = (Path::new(overridden.value.as_str()?), Path::new(winner.value.as_str()?));
    let is_same_file = ignored.canonicalize().is_ok_and(|file| served.canonicalize().is_ok_and(|other| other == file));
    let (ignored, served) = (location::shown(ignored), location::shown(served));
    (ignored != served && !ignored.is_empty() && !is_same_file).then(|| {
        format!(
            "the store {ignored} of {} is ignored, since {} names {served}; if the log has moved, stop this bus",
            overridden.origin, winner.origin
        )
    })
}
