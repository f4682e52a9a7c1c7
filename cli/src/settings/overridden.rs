//! A store that is named, and not served, since a later origin names another.
//!
//! After a move, that is the new store, and the old log would go on in silence.

use std::path::Path;

use dacapo_backends::location;

use super::SettingValue;

/// The warning, if the two settings name different stores. It has no password.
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
