//! Finds the user and groups that a container starts with, in the `/etc/passwd` and `/etc/group` of its image.

use std::{fs::File, io::Read as _};

use crate::root::Root;

/// At most this many bytes of each file are read.
const FILE_BYTES_MAX: u64 = 4 << 20;

/// Fields of a line. `/etc/passwd` has `name:password:id:group:comment:home`, and `/etc/group` has `name:password:id:members`.
const NAME: usize = 0;
const ID: usize = 2;
const PRIMARY_GROUP: usize = 3;
const MEMBERS: usize = 3;
const HOME: usize = 5;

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
    let (users, groups) = (read_table(root, "/etc/passwd", HOME + 1), read_table(root, "/etc/group", MEMBERS + 1));
    // A name that the table lacks may be a number itself.
    let id_of = |table: &[Vec<String>], kind: &str, name: &str| {
        let text = table.iter().find(|line| line[NAME] == name).map_or(name, |line| &line[ID]);
        text.parse::<u32>().map_err(|_| format!("{kind} {name}"))
    };
    let known = users.iter().find(|line| line[NAME] == user || line[ID] == user);
    let primary = if group.is_empty() { known.map_or("0", |line| &line[PRIMARY_GROUP]) } else { group };
    let (user_id, group_id) = (id_of(&users, "user", user)?, id_of(&groups, "group", primary)?);
    // An explicit group replaces all of the user's own groups.
    let is_member = |line: &&Vec<String>| {
        group.is_empty() && known.is_some_and(|it| line[MEMBERS].split(',').any(|name| name == it[NAME]))
    };
    let own_groups = groups.iter().filter(is_member).map(|line| &line[ID]);
    let further = own_groups.chain(added).map(|it| id_of(&groups, "group", it));
    let mut groups = further.chain([Ok(group_id)]).collect::<Result<Vec<_>, _>>()?;
    groups.sort_unstable();
    groups.dedup();
    Ok(User { ids: [user_id, group_id], groups, home: known.map_or("/", |line| &line[HOME]).to_owned() })
}

/// Returns the lines of a file, split at colons, that have at least `fields` fields.
fn read_table(root: &Root, file: &str, fields: usize) -> Vec<Vec<String>> {
    let mut bytes = Vec::new();
    // An image need not have the file.
    let _ = File::open(root.resolve(file.as_ref())).and_then(|file| file.take(FILE_BYTES_MAX).read_to_end(&mut bytes));
    let split = |line: &str| line.split(':').map(str::to_owned).collect::<Vec<_>>();
    String::from_utf8_lossy(&bytes).lines().map(split).filter(|line| line.len() >= fields).collect()
}
