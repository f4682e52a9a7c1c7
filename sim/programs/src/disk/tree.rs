//! What is on a machine's disk, as its journal tells it, and what a power cut leaves of that.

use std::collections::BTreeMap;

use dacapo_disk::{Content, Cut, Directory, Drawn, Draws, Inode};
use dacapo_preload::{
    abi::{S_IFDIR, S_IFMT},
    files::journal::{DURABLE, Record, TOGETHER, What},
};

/// The top of the tree.
pub(crate) const ROOT: Inode = Inode(1);

/// A file, a folder or a link.
#[derive(Debug, Default)]
pub(crate) struct Node {
    /// Type and permissions.
    pub(crate) mode: u32,
    /// Its bytes; where it leads, if it is a link.
    pub(crate) content: Content,
    /// It has had a name. Without one it will not get another, unlike a file that was made without.
    was_named: bool,
    /// The last name that it got.
    name: String,
    /// Syncs that are under way, by their numbers, with what had been done to the file when they began.
    syncs: BTreeMap<u64, usize>,
}

/// See the module.
#[derive(Debug, Default)]
pub(crate) struct Tree {
    /// A name begins with the number of its folder.
    names: Directory,
    nodes: BTreeMap<Inode, Node>,
    cuts: u64,
}

impl Tree {
    /// Something was done.
    pub(crate) fn apply(&mut self, record: &Record, bytes: &[u8], seed: u64) {
        let file = Inode(record.file);
        match What::of(record.what) {
            Some(What::Write) => self.node(file).content.write(record.at as usize, bytes),
            Some(What::Resize) => self.node(file).content.resize(record.at as usize),
            Some(What::Mode) => {
                let node = self.node(file);
                node.mode = node.mode & S_IFMT | record.mode;
            }
            Some(What::Sync) if self.is_folder(file) => {
                let folder = key(file, "");
                self.names.sync_those(|name| name.starts_with(&folder));
                self.forget_nameless();
            }
            Some(What::SyncBegins) if self.is_folder(file) => {}
            Some(What::SyncBegins) => {
                let node = self.node(file);
                node.syncs.insert(record.at, node.content.operations());
            }
            Some(What::Sync) => {
                let node = self.node(file);
                let begun = node.syncs.remove(&record.at).unwrap_or(usize::MAX);
                node.content.sync_until(begun);
                self.sync_folders_above(file);
            }
            Some(What::SyncFailed) => {
                let reached = |index| seed.happens("reached before the sync failed", &(record.at, index), 500);
                let node = self.node(file);
                node.syncs.remove(&record.at);
                node.content.sync_failed(reached);
            }
            Some(What::Name) => self.name(record, &String::from_utf8_lossy(bytes)),
            None => debug_assert!(false, "a journal of this build: {record:?}"),
        }
    }

    /// The system writes down all that it has.
    pub(crate) fn write_back(&mut self) {
        self.nodes.values_mut().for_each(|node| node.content.sync());
        self.names.sync();
        self.forget_nameless();
    }

    /// The power goes: what was not synced is kept, lost or torn.
    pub(crate) fn cut(&mut self, cut: Cut, seed: u64) {
        self.cuts += 1;
        let number = self.cuts;
        self.names.cut(|index, name| !seed.happens("entry lost", &(number, name, index), cut.entries_lost_permille));
        for (inode, node) in &mut self.nodes {
            let identity = (number, inode.0);
            node.content.cut(&mut Drawn { draws: &seed, identity, cut, is_powersafe: true });
        }
        self.names.sync();
        // Nothing is open any more.
        for node in self.nodes.values_mut() {
            node.was_named = true;
            node.syncs.clear();
        }
        self.forget_nameless();
    }

    /// What is in a folder, in order.
    pub(crate) fn inside(&self, folder: Inode) -> impl Iterator<Item = (&str, Inode, &Node)> {
        let folder = key(folder, "");
        self.names
            .names()
            .filter_map(move |(name, inode)| Some((name.strip_prefix(&folder)?, inode, &self.nodes[&inode])))
    }

    fn node(&mut self, file: Inode) -> &mut Node {
        self.nodes.entry(file).or_default()
    }

    fn is_folder(&self, file: Inode) -> bool {
        file == ROOT || self.nodes.get(&file).is_some_and(|node| node.mode & S_IFMT == S_IFDIR)
    }

    fn name(&mut self, record: &Record, path: &str) {
        let (folder, name) = path.rsplit_once('/').unwrap_or(("", path));
        let Some(folder) = self.find(folder) else {
            debug_assert!(false, "the folder of {path} was made before");
            return;
        };
        let name = key(folder, name);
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

    fn find(&self, path: &str) -> Option<Inode> {
        let names = path.split('/').filter(|name| !name.is_empty());
        names.into_iter().try_fold(ROOT, |folder, name| self.names.find(&key(folder, name)))
    }

    /// POSIX promises nothing about the folders that a synced file is in. But no file system that services run on loses
    /// them, and hardly a program syncs what is above the folder that it has made.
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
    }
}

fn key(folder: Inode, name: &str) -> String {
    format!("{}/{name}", folder.0)
}
