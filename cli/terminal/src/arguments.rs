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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_have_a_unit() {
        assert_eq!(duration("90s"), Ok(std::time::Duration::from_secs(90)));
        assert_eq!(duration("15m"), Ok(std::time::Duration::from_mins(15)));
        assert_eq!(duration("1.5h"), Ok(std::time::Duration::from_mins(90)));
        for text in ["", "90", "s", "1.5", "-1s", "9999999999999999999s"] {
            assert!(duration(text).is_err(), "{text}");
        }
    }
}
