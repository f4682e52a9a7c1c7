//! The model of a machine's disk, built from its journal. It knows what is synced, and computes what a power cut leaves.

use std::collections::BTreeMap;

use dacapo_core::digest::digest_of;
use dacapo_disk::{Content, Cut, Directory, Drawn, Draws, Inode, WholeSectors};
use dacapo_preload::{
    abi::{S_IFDIR, S_IFMT},
    files::journal::{DURABLE, EVERYTHING, REPLACES, Record, TOGETHER, What},
};

use super::{ext4, names, view::MEMORY};

/// The unit in which the system writes back a mapped file.
const PAGE: usize = 4_096;

/// The inode of the root folder.
pub(crate) const ROOT: Inode = Inode(1);

/// The folder whose content is in memory only.
pub(crate) const IN_MEMORY: &str = "/dev/shm";

/// A file, a folder or a link.
#[derive(Debug, Default)]
pub(crate) struct Node {
    /// Type and permissions.
    pub(crate) mode: u32,
    /// Its bytes, or its target if it is a link.
    pub(crate) content: Content,
    /// Whether it has ever had a name. If so, it is forgotten once it has none. A file created without a name may still get one.
    was_named: bool,
    /// The key of the last name that it got.
    name: String,
    /// The syncs in flight, by their numbers.
    syncs: BTreeMap<u64, Syncing>,
    /// The position in the journal of ext4 after the file last got a name or permissions.
    changed_at: usize,
}

/// What a sync makes durable: everything that was done before it began.
#[derive(Debug, Clone, Copy)]
struct Syncing {
    operations: usize,
    /// A position in the journal of ext4.
    commits: usize,
}

/// The files and names of a disk, with what of them is durable.
#[derive(Debug, Default)]
pub(crate) struct Tree {
    /// All names. Each is a key `FOLDER/NAME`, which begins with the inode number of its folder.
    names: Directory,
    /// The changes of `names`, as ext4 journals them. Only a cut decides which of the two models counts.
    pub(super) ext4: ext4::Journal,
    nodes: BTreeMap<Inode, Node>,
    cuts: u64,
    /// Whether each sector of a torn write is old or new. Otherwise it may be noise.
    pub(super) has_whole_sectors: bool,
    /// Whether names survive a cut as on ext4. Otherwise each change in a folder that was not synced may be lost.
    pub(super) has_ordered_names: bool,
}

/// Identifies files by the last part of their paths, and those with the same last part by their order. A cut draws by this, since
/// inode numbers depend on the folders above the project.
#[derive(Default)]
struct Namesakes(BTreeMap<u64, u64>);

impl Namesakes {
    fn identity(&mut self, key: &str) -> u64 {
        let name = digest_of(0, key.split_once('/').map_or(key, |(_folder, name)| name));
        let count = self.0.entry(name).or_default();
        *count += 1;
        digest_of(name, count)
    }
}

impl Tree {
    /// Applies one record of the journal. Its `at` is an offset, a size, the number of a sync, or the flags of a name.
    pub(crate) fn apply(&mut self, record: &Record, bytes: &[u8], seed: u64) {
        let file = Inode(record.file);
        match What::of(record.what) {
            Some(What::Write) => self.node(file).content.write(record.at as usize, bytes),
            Some(What::Resize) => self.node(file).content.resize(record.at as usize),
            Some(What::Mode) => {
                let (position, node) = (self.ext4.position(), self.node(file));
                node.changed_at = position;
                node.mode = node.mode & S_IFMT | record.mode;
            }
            Some(What::Sync) if record.file == EVERYTHING => self.write_back(),
            Some(What::Sync) if self.is_folder(file) => {
                let folder = key(file, "");
                self.names.sync_those(|name| name.starts_with(&folder));
                self.ext4.commit();
                self.forget_nameless();
            }
            Some(What::SyncBegins) if self.is_folder(file) => {}
            Some(What::SyncBegins) => {
                let (position, node) = (self.ext4.position(), self.node(file));
                // Unless the file's bytes have changed, its sync commits the journal of ext4 only up to the file's last change.
                let commits = if node.content.is_synced() { node.changed_at } else { position };
                node.syncs.insert(record.at, Syncing { operations: node.content.operations(), commits });
            }
            Some(What::Sync) => {
                let node = self.node(file);
                // A sync without a `SyncBegins` is not the program's: it fills a link, or the copy of a real file.
                let begun = node.syncs.remove(&record.at).unwrap_or(Syncing { operations: usize::MAX, commits: 0 });
                node.content.sync_until(begun.operations);
                self.ext4.commit_until(begun.commits);
                self.sync_folders_above(file);
            }
            Some(What::SyncFailed) => {
                let reached = |index| seed.happens("reached before the sync failed", &(record.at, index), 500);
                let node = self.node(file);
                node.syncs.remove(&record.at);
                node.content.sync_failed(reached);
            }
            Some(What::Name) => self.apply_name(record, &names::escape(bytes)),
            None => debug_assert!(false, "a journal of this build: {record:?}"),
        }
    }

    /// Adds a name to a folder as if it had always been there, and so is durable.
    pub(super) fn put(&mut self, folder: Inode, name: &[u8], file: Inode, mode: u32) {
        self.name_in(&Record { mode, ..Record::of(What::Name, file.0, DURABLE) }, folder, &names::escape(name));
    }

    /// Sets the initial, durable bytes of a file that has not changed yet.
    pub(super) fn set_initial(&mut self, file: Inode, bytes: Vec<u8>) {
        self.node(file).content = Content::durable(bytes);
    }

    /// Returns the file that has a name in a folder, and its type.
    pub(super) fn named(&self, folder: Inode, name: &[u8]) -> Option<(Inode, u32)> {
        let file = self.names.find(&key(folder, &names::escape(name)))?;
        Some((file, self.nodes.get(&file)?.mode & S_IFMT))
    }

    /// Whether a file has a name, or may get one.
    pub(super) fn has(&self, file: Inode) -> bool {
        self.nodes.contains_key(&file)
    }

    /// Takes the bytes that a mapped file really holds: each differing page was written through memory. The size never changes.
    pub(super) fn observe_bytes(&mut self, file: Inode, bytes: &[u8]) {
        let Some(Node { content, .. }) = self.nodes.get_mut(&file) else { return };
        let bytes = &bytes[..bytes.len().min(content.size())];
        for (at, page) in (0..).step_by(PAGE).zip(bytes.chunks(PAGE)) {
            if content.view()[at..][..page.len()] != *page {
                content.write(at, page);
            }
        }
    }

    /// Makes everything durable, as the system's write-back does.
    pub(crate) fn write_back(&mut self) {
        self.nodes.values_mut().for_each(|node| node.content.sync());
        self.names.sync();
        self.ext4.commit();
        self.forget_nameless();
    }

    /// Cuts the power: what was not synced is kept, lost or torn, and what was in memory is gone. Returns the closest state
    /// that ext4 could have left.
    pub(super) fn cut(&mut self, cut: Cut, seed: u64) -> ext4::RecoveredState {
        self.cuts += 1;
        let number = self.cuts;
        let on_ext4 = self.cut_names(cut.entries_lost_permille, seed);
        let mut namesakes = Namesakes::default();
        for (inode, node) in &mut self.nodes {
            let identity =
                (number, if node.content.is_synced() { inode.0 } else { namesakes.identity(&node.name) as u32 });
            let mut fate = Drawn { draws: &seed, identity, cut, is_powersafe: true };
            if self.has_whole_sectors {
                node.content.cut(&mut WholeSectors(fate));
            } else {
                node.content.cut(&mut fate);
            }
        }
        for folder in [IN_MEMORY, MEMORY].map(|path| self.find(path)).into_iter().flatten() {
            self.clear_folder(folder);
        }
        self.names.sync();
        // Nothing is open any more.
        for node in self.nodes.values_mut() {
            node.was_named = true;
            node.syncs.clear();
            node.changed_at = 0;
        }
        self.forget_nameless();
        on_ext4
    }

    /// Decides which changes of names survive a cut, by either model. Returns the closest state that ext4 could have left.
    fn cut_names(&mut self, lost_permille: u32, seed: u64) -> ext4::RecoveredState {
        let (journal, seen, number) = (std::mem::take(&mut self.ext4), self.names.clone(), self.cuts);
        if !self.has_ordered_names {
            let mut namesakes = Namesakes::default();
            self.names.cut(|_, name| !seed.happens("entry lost", &(number, namesakes.identity(name)), lost_permille));
            let kept = journal.closest_to(&self.names);
            return journal.recover(seen, kept);
        }
        let kept = journal.draw(seed, number, lost_permille);
        let recovered = journal.recover(seen, kept);
        self.names.clone_from(&recovered.names);
        for (file, operations) in &recovered.flushed {
            self.node(*file).content.sync_until(*operations);
        }
        recovered
    }

    /// Returns the entries of a folder, sorted by name.
    pub(crate) fn children(&self, folder: Inode) -> impl Iterator<Item = (&str, Inode, &Node)> {
        self.names.names_after(key(folder, "")).map(|(name, inode)| (name, inode, &self.nodes[&inode]))
    }

    fn clear_folder(&mut self, folder: Inode) {
        let inside: Vec<_> = self.children(folder).map(|(name, inode, _)| (key(folder, name), inode)).collect();
        for (name, inode) in inside {
            self.names.delete(&name);
            self.clear_folder(inode);
        }
    }

    fn node(&mut self, file: Inode) -> &mut Node {
        self.nodes.entry(file).or_default()
    }

    fn is_folder(&self, file: Inode) -> bool {
        file == ROOT || self.nodes.get(&file).is_some_and(|node| node.mode & S_IFMT == S_IFDIR)
    }

    fn apply_name(&mut self, record: &Record, path: &str) {
        let (folder, name) = path.rsplit_once('/').unwrap_or(("", path));
        let Some(folder) = self.find(folder) else {
            debug_assert!(false, "the folder of {path} was made before");
            return;
        };
        self.name_in(record, folder, name);
    }

    /// Applies a `Name` record. A `file` of 0 removes the name, a `mode` of 0 keeps the mode, and `at` holds the flags.
    fn name_in(&mut self, record: &Record, folder: Inode, name: &str) {
        let name = key(folder, name);
        self.update_ext4(record, &name);
        if record.file == 0 {
            self.names.delete(&name);
        } else {
            let node = self.node(Inode(record.file));
            node.was_named = true;
            node.name.clone_from(&name);
            if record.mode != 0 {
                node.mode = record.mode;
            }
            self.names.create(&name, Inode(record.file));
        }
        if record.at & TOGETHER != 0 {
            self.names.join();
        }
        if record.at & DURABLE != 0 {
            self.names.sync_those(|synced| synced == name);
        }
    }

    /// Records in the journal of ext4 that a name is about to change.
    fn update_ext4(&mut self, record: &Record, name: &str) {
        if record.at & DURABLE != 0 {
            if self.ext4.is_pending(name) {
                self.ext4.commit();
            }
            return;
        }
        let (before, after) = (self.names.find(name), (record.file != 0).then_some(Inode(record.file)));
        // If a rename replaces a file, ext4 first flushes what was written to the new one.
        let flushes = after.filter(|_| record.at & REPLACES != 0).map(|file| self.node(file).content.operations());
        let joins_previous = record.at & TOGETHER != 0;
        self.ext4.add(ext4::Change { name: name.to_owned(), before, after, joins_previous, flushes });
        for file in before.into_iter().chain(after) {
            self.node(file).changed_at = self.ext4.position();
        }
    }

    pub(super) fn find(&self, path: &str) -> Option<Inode> {
        find(&self.names, path)
    }

    /// Syncs the names of the folders above a synced file. POSIX does not promise that. But no file system that services run on
    /// loses them, and hardly any program syncs the parents of a folder that it has created.
    fn sync_folders_above(&mut self, file: Inode) {
        if !self.names.is_changed() {
            return;
        }
        let above = |file: &Inode| {
            let (folder, _) = self.nodes.get(file)?.name.split_once('/')?;
            folder.parse().ok().map(Inode)
        };
        let folders = std::iter::successors(above(&file), above);
        let names: Vec<String> = folders.filter_map(|folder| Some(self.nodes.get(&folder)?.name.clone())).collect();
        self.names.sync_those(|name| names.iter().any(|synced| synced == name));
    }

    fn forget_nameless(&mut self) {
        let named = self.names.named();
        self.nodes.retain(|inode, node| !node.was_named || named.contains(inode));
        self.ext4.retain(&named);
    }
}

/// Returns the inode at an absolute path.
pub(super) fn find(names: &Directory, path: &str) -> Option<Inode> {
    path.split('/').filter(|name| !name.is_empty()).try_fold(ROOT, |folder, name| names.find(&key(folder, name)))
}

fn key(folder: Inode, name: &str) -> String {
    format!("{}/{name}", folder.0)
}

#[cfg(test)]
mod tests {
    use dacapo_disk::content::SECTOR;
    use dacapo_preload::abi::S_IFREG;

    use super::{super::losses::Before, *};

    const ALL_TORN: Cut = Cut { written_permille: 0, torn_permille: 1_000, entries_lost_permille: 0 };

    fn make(tree: &mut Tree, file: u32, mode: u32, path: &str) {
        tree.apply(&Record { mode, ..Record::of(What::Name, file, DURABLE) }, path.as_bytes(), 1);
    }

    /// How many sectors are old, new and neither after a write of 64 is torn.
    fn torn(has_whole_sectors: bool) -> [usize; 3] {
        let mut tree = Tree { has_whole_sectors, ..Tree::default() };
        make(&mut tree, 2, S_IFREG, "/data");
        tree.apply(&Record::of(What::Write, 2, 0), &vec![1; 64 * SECTOR], 1);
        tree.write_back();
        tree.apply(&Record::of(What::Write, 2, 0), &vec![2; 64 * SECTOR], 1);
        tree.cut(ALL_TORN, 1);
        let sectors = tree.nodes[&Inode(2)].content.view().chunks(SECTOR);
        let [old, new] = [1, 2].map(|byte| sectors.clone().filter(|sector| *sector == [byte; SECTOR]).count());
        [old, new, 64 - old - new]
    }

    #[test]
    fn a_whole_sector_is_old_or_new_and_another_may_be_noise() {
        assert!(matches!(torn(true), [16..64, 16..64, 0]), "{:?}", torn(true));
        assert!(matches!(torn(false), [1..64, 1..64, 1..64]), "{:?}", torn(false));
    }

    /// What a cut leaves of 32 new files in a project that lies so deep.
    fn left_at_depth(depth: u32) -> Vec<(String, Vec<u8>)> {
        let (mut tree, mut project) = (Tree::default(), String::new());
        for folder in 2..2 + depth {
            project += "/folder";
            make(&mut tree, folder, S_IFDIR, &project);
        }
        for (file, name) in (2 + depth..).zip(0..32) {
            let named = Record { mode: S_IFREG, ..Record::of(What::Name, file, 0) };
            tree.apply(&named, format!("{project}/{name}").as_bytes(), 1);
            tree.apply(&Record::of(What::Write, file, 0), b"written", 1);
        }
        tree.cut(Cut::default(), 1);
        let left = tree.children(tree.find(&project).unwrap());
        left.map(|(name, _, node)| (name.to_owned(), node.content.view().to_vec())).collect()
    }

    #[test]
    fn a_power_cut_does_not_depend_on_the_depth_of_the_project() {
        assert_eq!(left_at_depth(1), left_at_depth(4));
    }

    #[test]
    fn a_power_cut_empties_shared_memory_and_that_is_no_loss() {
        let mut tree = Tree::default();
        for (file, path) in (2..).zip(["/dev", "/dev/shm", "/dev/shm/folder"]) {
            make(&mut tree, file, S_IFDIR, path);
        }
        for (file, path) in (5..).zip(["/dev/shm/one", "/dev/shm/folder/other", "/kept"]) {
            make(&mut tree, file, S_IFREG, path);
        }
        let before = Before::of(&tree);
        let on_ext4 = tree.cut(ALL_TORN, 1);
        assert_eq!(tree.nodes.keys().map(|file| file.0).collect::<Vec<_>>(), [2, 3, 7]);
        assert_eq!(before.losses(&tree, &on_ext4), []);
    }
}
