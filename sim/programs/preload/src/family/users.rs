//! Simulated users and groups, which are only numbers. The kernel still sees the real user who has started the run, since
//! another user could not write to the host's disk.

use crate::{
    abi::{errno, nr},
    exceptions,
    files::{known, lower, owners, paths::Place},
    life::{Life, life, own},
    linux,
    raw::{self, Arguments, failed},
    scheduling::BOUNDING_SET,
};

const NOBODY: u32 = 65_534;

/// The most supplementary groups that are stored for a process.
const GROUPS_MAX: usize = 64;

/// Supplementary groups, and their count.
pub(crate) type Groups = ([u32; GROUPS_MAX], usize);

impl Life {
    /// Sets the supplementary groups of the user that the host's rules name.
    pub fn set_groups(&self, groups: &[u32]) {
        let mut all = [0; GROUPS_MAX];
        let count = all.iter_mut().zip(groups).map(|(to, from)| *to = *from).count();
        self.groups.set((all, count));
    }
}

/// A process's credentials. `uids` and `gids` hold the real, effective and saved id.
#[repr(C)]
#[derive(Clone, Copy)]
pub(crate) struct Users {
    uids: [u32; 3],
    gids: [u32; 3],
    extra_groups: Groups,
    /// As root, the process has asked to keep its capabilities when it becomes another user. `exec` ends that.
    keeps_capabilities: bool,
    /// The process has not changed its user yet. Until then it may become any user, whoever runs the test.
    is_first: bool,
}

impl Users {
    /// Returns the credentials of whoever has started the run.
    pub(crate) fn real() -> Self {
        // SAFETY: neither call takes an argument.
        let [user, group] = [nr::GETEUID, nr::GETEGID].map(|number| unsafe { raw::call(number, [0; 6]) } as u32);
        let mut groups = [0; GROUPS_MAX];
        // SAFETY: the kernel writes at most as many as the local array has.
        let count = unsafe { raw::call(nr::GETGROUPS, [GROUPS_MAX, &raw mut groups as usize, 0, 0, 0, 0]) };
        Self {
            uids: [user; 3],
            gids: [group; 3],
            extra_groups: (groups, count.max(0) as usize),
            is_first: true,
            keeps_capabilities: false,
        }
    }

    /// Returns the credentials with which a host starts. Many programs fail for a user without a name, so `nobody` replaces one.
    pub(crate) fn initial() -> Self {
        if let Some(named) = linux::rules().user {
            return Self { extra_groups: life().groups.get(), ..Self::of(named) };
        }
        let real = Self::real();
        if real.user() != 0 && crate::passwd::lacks(real.user()) {
            Self { is_first: true, ..Self::of([NOBODY; 2]) }
        } else {
            real
        }
    }

    /// Returns the credentials of this user and group, without supplementary groups.
    pub(crate) const fn of([user, group]: [u32; 2]) -> Self {
        Self {
            uids: [user; 3],
            gids: [group; 3],
            extra_groups: ([0; GROUPS_MAX], 0),
            is_first: false,
            keeps_capabilities: false,
        }
    }

    pub(crate) const fn user(self) -> u32 {
        self.uids[1]
    }

    pub(crate) const fn group(self) -> u32 {
        self.gids[1]
    }

    pub(crate) fn is_in(&self, group: u32) -> bool {
        self.group() == group || self.extra_groups.0.iter().take(self.extra_groups.1).any(|other| *other == group)
    }

    /// Returns the capabilities that are reported to the process.
    pub(crate) const fn capabilities(&self) -> u64 {
        if self.user() == 0 || self.keeps_capabilities { BOUNDING_SET } else { 0 }
    }
}

/// `PR_SET_KEEPCAPS`
pub(crate) fn keep_capabilities(keeps: bool) {
    own().users.change(|users| if users.user() == 0 { Users { keeps_capabilities: keeps, ..users } } else { users });
}

/// Called when the process executes a file. In a container, its set-user-id and set-group-id bits take effect.
pub(super) fn on_exec(program: &Place) {
    let mut users = Users { keeps_capabilities: false, ..own().users.get() };
    if let Some(Ok(status)) = lower::is_image().then(|| program.status()) {
        let owner = owners::of(&status);
        let user = if owner.mode & owners::SET_USER == 0 { users.user() } else { owner.user };
        let group = if owner.mode & owners::SET_GROUP == 0 { users.group() } else { owner.group };
        users.uids[1..].fill(user);
        users.gids[1..].fill(group);
    }
    own().users.set(users);
}

/// Called when the process starts this program. Outside of images, root becomes `nobody` if the program refuses root.
pub(crate) fn begin_program(name: &[u8]) {
    if own().users.get().user() == 0 && !lower::is_image() && exceptions::refuses_root(name) {
        own().users.set(Users::of([NOBODY; 2]));
    }
}

/// Maps a file's real owner and group to those that a program sees. The caller gets the rights that the real user has.
pub(crate) fn owner([user, group]: [u32; 2]) -> [u32; 2] {
    let (real, caller) = (life().real_users.get().user(), own().users.get());
    let has_owners_rights = real == 0 || real == user;
    if caller.user() != real && has_owners_rights { [caller.user(), caller.group()] } else { [user, group] }
}

/// `getgroups` and `setgroups`
///
/// # Safety
/// `list` points to `count` aligned `u32`s, which are writable for `getgroups`.
pub(crate) unsafe fn get_or_set_groups(number: usize, [count, list, ..]: Arguments) -> isize {
    let (mut users, count, list) = (own().users.get(), count as u32 as usize, list as *mut u32);
    let (groups, stored) = &mut users.extra_groups;
    if number == nr::SETGROUPS {
        *stored = count.min(GROUPS_MAX);
        // SAFETY: the caller guarantees `count` entries.
        groups.iter_mut().take(count).enumerate().for_each(|(n, group)| *group = unsafe { list.add(n).read() });
        own().users.set(users);
        return 0;
    }
    // The list is too short. With a count of 0, the program only asks how many groups there are.
    if (1..*stored).contains(&count) {
        return failed(errno::EINVAL);
    }
    // SAFETY: the caller guarantees room for `count`, and no more are written.
    groups.iter().take(count.min(*stored)).enumerate().for_each(|(n, group)| unsafe { list.add(n).write(*group) });
    *stored as isize
}

/// Handles the calls that get and set user and group ids.
///
/// # Safety
/// The three arguments of `getresuid` and `getresgid` point to writable `u32`s.
pub(crate) unsafe fn answer(number: usize, [a, b, c, ..]: Arguments) -> isize {
    const UNCHANGED: u32 = u32::MAX;
    let mut users = own().users.get();
    let is_gid_call = matches!(
        number,
        nr::GETGID | nr::GETEGID | nr::GETRESGID | nr::SETGID | nr::SETREGID | nr::SETRESGID | nr::SETFSGID
    );
    let old = if is_gid_call { users.gids } else { users.uids };
    let [first, second, third] = [a, b, c].map(|id| id as u32);
    // Changing groups is always allowed, since tools that keep their capabilities set the groups last.
    let is_privileged = is_gid_call || users.is_first || users.user() == 0;
    let wanted = match number {
        nr::GETUID | nr::GETGID => return old[0] as isize,
        nr::GETRESUID | nr::GETRESGID => {
            // SAFETY: the caller guarantees the three.
            [a, b, c].into_iter().zip(old).for_each(|(place, id)| unsafe { (place as *mut u32).write(id) });
            return 0;
        }
        nr::SETUID | nr::SETGID if is_privileged => [first; 3],
        nr::SETUID => [UNCHANGED, first, UNCHANGED],
        nr::SETREUID | nr::SETREGID => [first, second, if first == UNCHANGED { UNCHANGED } else { second }],
        nr::SETRESUID | nr::SETRESGID => [first, second, third],
        _ => return old[1] as isize, // `geteuid`, `getegid`, `setfsuid` and `setfsgid`
    };
    let new = [0, 1, 2].map(|n| if wanted[n] == UNCHANGED { old[n] } else { wanted[n] });
    if !is_privileged && new.iter().any(|id| !old.contains(id)) {
        return failed(errno::EPERM);
    }
    if is_gid_call {
        users.gids = new;
    } else {
        users.uids = new;
        users.is_first = users.is_first && new.contains(&life().real_users.get().user());
    }
    own().users.set(users);
    // The new user may not be allowed into the folders that were cached for the old one.
    known::forget();
    0
}
