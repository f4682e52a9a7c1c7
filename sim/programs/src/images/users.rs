//! Finds the user and groups that a container starts with, in the `/etc/passwd` and `/etc/group` of its image.

use std::{fs::File, io::Read as _};

use crate::root::Root;

/// At most this many bytes of each file are read.
const FILE_BYTES_MAX: u64 = 4 << 20;

#[derive(Debug)]
pub(crate) struct User {
    /// The user id and the group id.
    pub(crate) ids: [u32; 2],
    pub(crate) groups: Vec<u32>,
    pub(crate) home: String,
}

/// Looks up `USER` or `USER:GROUP`, and the `added` groups. The error names the user or group that the image lacks.
pub(crate) fn find(root: &Root, named: &str, added: &[String]) -> Result<User, String> {
    let (user, group) = named.split_once(':').unwrap_or((named, ""));
    let user = if user.is_empty() { "0" } else { user };
    let (users, groups) = (read_table(root, "/etc/passwd", 6), read_table(root, "/etc/group", 4));
    let number = |table: &[Vec<String>], kind: &str, name: &str| {
        let text = table.iter().find(|line| line[0] == name).map_or(name, |line| &line[2]);
        text.parse::<u32>().map_err(|_| format!("{kind} {name}"))
    };
    let known = users.iter().find(|line| line[0] == user || line[2] == user);
    let primary = if group.is_empty() { known.map_or("0", |line| &line[3]) } else { group };
    let ids = [number(&users, "user", user)?, number(&groups, "group", primary)?];
    // An explicit group replaces all of the user's own groups.
    let is_member =
        |line: &&Vec<String>| group.is_empty() && known.is_some_and(|it| line[3].split(',').any(|name| name == it[0]));
    let further =
        groups.iter().filter(is_member).map(|line| &line[2]).chain(added).map(|it| number(&groups, "group", it));
    let mut groups = further.chain([Ok(ids[1])]).collect::<Result<Vec<_>, _>>()?;
    groups.sort_unstable();
    groups.dedup();
    Ok(User { ids, groups, home: known.map_or("/", |line| &line[5]).to_owned() })
}

/// Returns the lines of a file, split at colons, that have at least `fields` fields.
fn read_table(root: &Root, file: &str, fields: usize) -> Vec<Vec<String>> {
    let mut bytes = Vec::new();
    // An image need not have the file.
    let _ = File::open(root.resolve(file.as_ref())).and_then(|file| file.take(FILE_BYTES_MAX).read_to_end(&mut bytes));
    let split = |line: &str| line.split(':').map(str::to_owned).collect::<Vec<_>>();
    String::from_utf8_lossy(&bytes).lines().map(split).filter(|line| line.len() >= fields).collect()
}
