//! Suggestions for misspelled names.

use strsim::levenshtein;

/// The nearest of these names, if it is near enough to be a typo. A prefix before a dot may have been left out.
pub(super) fn nearest<'a>(name: &str, names: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    let whole = |known: &str| levenshtein(name, known);
    let last = |known: &str| known.rsplit_once('.').map_or(usize::MAX, |(_, last)| levenshtein(name, last));
    // A typo changes at most every third letter, and at most three in all.
    let distance_max = name.len().min(9) / 3;
    names
        .map(|known| (whole(known).min(last(known)), known))
        .min()
        .filter(|(distance, _)| *distance <= distance_max)
        .map(|(_, known)| known)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slips_are_recognised_and_other_words_are_not() {
        let names = || ["listen", "limits.grace", "auth"].into_iter();
        assert_eq!(nearest("lisen", names()), Some("listen"));
        assert_eq!(nearest("limits.garce", names()), Some("limits.grace"));
        assert_eq!(nearest("grae", names()), Some("limits.grace"));
        assert_eq!(nearest("colour", names()), None);
    }
}
