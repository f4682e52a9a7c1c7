//! Merges the layers of an image in a table, and writes the result as a folder whose files are hard links into the layers.
//!
//! The kernel never follows a link of the image here. Paths are resolved in the table, so the parents of every real path are
//! folders that this module has created, and no name is ever overwritten. Owners and modes are stored in the index.

use std::{
    collections::BTreeMap,
    ffi::OsStr,
    fs, io,
    os::unix::{ffi::OsStrExt as _, fs::symlink},
    path::{Path, PathBuf},
};

use super::{
    archive::plain,
    layer::{Layer, Member, MemberKind},
    limits::{Budget, Limits},
};
use crate::root::{Attributes, Pipe, Root, follow_links};

/// Roughly the disk space of a folder, and of any other name together with its entry in the index.
const FOLDER_BYTES: u64 = 4_096;
const NAME_BYTES: u64 = 64;

/// The attributes of a folder that no layer describes.
const IMPLIED: Attributes = Attributes { user: 0, group: 0, mode: 0o755, modified: 0 };

#[derive(Debug, Clone, PartialEq, Eq)]
enum Kind {
    Folder,
    /// The file's index among the members of all layers. It is the same in each image that begins with these layers.
    File(usize),
    Link(PathBuf),
    Pipe,
    /// Devices are not written to the folder.
    Device,
}

struct Node {
    kind: Kind,
    attributes: Attributes,
    /// The last layer that has this node, or something inside it.
    layer: usize,
}

/// The file tree of the layers that have been added so far.
pub(super) struct Tree {
    /// The nodes by their paths from the root, with links resolved.
    nodes: BTreeMap<PathBuf, Node>,
    /// The real file of each member so far.
    contents: Vec<PathBuf>,
    layer: usize,
    /// The tree has its own budget, since links and implied folders can make it larger than its layers.
    budget: Budget,
}

impl Tree {
    pub(super) fn new(limits: Limits) -> Self {
        Self { nodes: BTreeMap::new(), contents: Vec::new(), layer: 0, budget: Budget::new(limits) }
    }

    pub(super) fn add(&mut self, layer: &Layer) -> io::Result<()> {
        self.layer += 1;
        for (index, member) in layer.members.iter().enumerate() {
            self.apply(member)?;
            self.contents.push(layer.content_path(index));
        }
        Ok(())
    }

    /// Writes the folder of a root, and seals it. Returns the disk space that it takes besides the layers.
    pub(super) fn write(&self, root: &Root) -> io::Result<u64> {
        fs::create_dir(&root.folder)?;
        let (mut shared, mut pipes, mut bytes) = (BTreeMap::new(), Vec::new(), 0);
        for (path, node) in &self.nodes {
            let (real, inside) = (root.folder.join(path), Path::new("/").join(path));
            bytes += if node.kind == Kind::Folder { FOLDER_BYTES } else { NAME_BYTES };
            match &node.kind {
                Kind::Folder => fs::create_dir(real)?,
                Kind::Link(target) => symlink(target, real)?,
                Kind::File(index) => {
                    bytes += link_or_copy(&self.contents[*index], &real)?;
                    shared.insert(inside, *index);
                }
                Kind::Pipe => pipes.push(Pipe { path: inside.into(), attributes: node.attributes }),
                Kind::Device => {}
            }
        }
        fs::write(root.pipes_file(), serde_json::to_vec(&pipes)?)?;
        root.seal(&shared, |inside| Some(self.nodes.get(&plain(inside)).map_or(IMPLIED, |node| node.attributes)))?;
        Ok(bytes)
    }

    /// Adds a member, unless it is a *whiteout*: `.wh.NAME` hides `NAME` of earlier layers, and `.wh..wh..opq` all in its folder.
    fn apply(&mut self, member: &Member) -> io::Result<()> {
        let (named, target) = (Path::new(&member.path), Path::new(&member.target));
        let Some(name) = named.file_name() else { return Ok(()) };
        let parent = self.parent_of(named)?;
        let hidden = name.as_bytes().strip_prefix(b".wh.");
        // Some builders hide the content of a folder that they have just replaced with a file.
        let is_file = |path: &Path| self.nodes.get(path).is_some_and(|node| node.kind != Kind::Folder);
        if hidden.is_some() && parent.ancestors().any(is_file) {
            return Ok(());
        }
        self.make_folders(&parent)?;
        let path = parent.join(name);
        self.budget.take_entry(&path, target)?;
        match hidden {
            Some(b".wh..opq") => self.remove(&parent, self.layer),
            Some(b"" | b"." | b"..") => return Err(io::Error::other(format!("its {} hides no name", named.display()))),
            Some(hidden) => self.remove(&parent.join(OsStr::from_bytes(hidden)), self.layer),
            None => self.put(path, member)?,
        }
        Ok(())
    }

    /// Inserts a member. A folder keeps the content of an existing folder at its path. Anything else replaces what is there.
    fn put(&mut self, path: PathBuf, member: &Member) -> io::Result<()> {
        if member.kind != MemberKind::Folder {
            self.remove(&path, usize::MAX);
        }
        let mut attributes = member.attributes;
        let kind = match member.kind {
            MemberKind::Folder => Kind::Folder,
            MemberKind::File => Kind::File(self.contents.len()),
            MemberKind::SymbolicLink => Kind::Link(member.target.clone().into()),
            MemberKind::Pipe => Kind::Pipe,
            MemberKind::Device => Kind::Device,
            MemberKind::HardLink => {
                let original = self.link_source(&plain(member.target.as_ref()))?;
                attributes = original.attributes;
                original.kind.clone()
            }
        };
        self.nodes.insert(path, Node { kind, attributes, layer: self.layer });
        Ok(())
    }

    /// Returns the node that a hard link refers to.
    fn link_source(&self, target: &Path) -> io::Result<&Node> {
        let path = self.parent_of(target)?.join(target.file_name().unwrap_or_default());
        match self.nodes.get(&path) {
            Some(node) if node.kind != Kind::Folder => Ok(node),
            _ => Err(io::Error::other(format!("it has a hard link to /{}, which is no file of it", target.display()))),
        }
    }

    /// Returns the folder that contains a path. Links are followed as if the image were the root.
    fn parent_of(&self, path: &Path) -> io::Result<PathBuf> {
        let link = |inside: &Path| match &self.nodes.get(inside.strip_prefix("/").ok()?)?.kind {
            Kind::Link(target) => Some(target.clone()),
            _ => None,
        };
        let circle = || io::Error::other(format!("the links above its /{} form a circle", path.display()));
        Ok(plain(&follow_links(path.parent().unwrap_or(path), link).ok_or_else(circle)?))
    }

    fn make_folders(&mut self, folder: &Path) -> io::Result<()> {
        let (mut path, layer) = (PathBuf::new(), self.layer);
        for name in folder {
            path.push(name);
            match self.nodes.get_mut(&path) {
                Some(node) if node.kind == Kind::Folder => node.layer = layer,
                None | Some(Node { kind: Kind::Device, .. }) => {
                    self.budget.take_entry(&path, Path::new(""))?;
                    self.nodes.insert(path.clone(), Node { kind: Kind::Folder, attributes: IMPLIED, layer });
                }
                Some(_) => return Err(io::Error::other(format!("it has an entry below the file /{}", path.display()))),
            }
        }
        Ok(())
    }

    /// Removes the nodes at `top` and below it that belong to layers before `layer`.
    fn remove(&mut self, top: &Path, layer: usize) {
        let below = self.nodes.range(top.to_owned()..).take_while(|(path, _)| path.starts_with(top));
        let gone: Vec<PathBuf> = below.filter(|(_, node)| node.layer < layer).map(|(path, _)| path.clone()).collect();
        for path in gone {
            self.nodes.remove(&path);
        }
    }
}

/// Copies if linking fails: some file systems have no hard links, and all limit their number. Returns the bytes copied.
fn link_or_copy(from: &Path, to: &Path) -> io::Result<u64> {
    match fs::hard_link(from, to) {
        Ok(()) => Ok(0),
        Err(_) => io::copy(&mut fs::File::open(from)?, &mut fs::File::create_new(to)?),
    }
}
