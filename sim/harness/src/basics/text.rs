//! Shortens a list so that it fits into a line.

/// Joins as many items as fit into `chars_max` characters, and says how many more there are. Only the first is ever clipped.
pub fn within(chars_max: usize, items: &[impl AsRef<str>]) -> String {
    let items: Vec<&str> = items.iter().map(AsRef::as_ref).collect();
    for shown in (1..=items.len()).rev() {
        let more = if shown < items.len() { format!(" and {} more", items.len() - shown) } else { String::new() };
        let (list, room) = (items[..shown].join(", "), chars_max.saturating_sub(more.len()));
        if shown == 1 || list.chars().count() <= room {
            return dacapo_picture::words::clipped(&list, room) + &more;
        }
    }
    String::new()
}
