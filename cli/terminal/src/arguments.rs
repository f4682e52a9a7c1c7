//! Values that the flags of several verbs take.

/// Parses a duration with its unit.
pub fn duration(text: &str) -> Result<std::time::Duration, String> {
    dacapo_core::duration::parse(text)
        .ok_or_else(|| format!("{text:?} is not a duration; use a number with ms, s, m or h, such as 90s"))
}

/// The default of `--bus`, for verbs that always need a bus.
pub fn default_bus(scheme: &str) -> String {
    let given = std::env::var("DACAPO_BUS").ok().filter(|text| !text.trim().is_empty());
    given.unwrap_or_else(|| format!("{scheme}://127.0.0.1:7171"))
}
