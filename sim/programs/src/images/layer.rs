//! Unpacks one layer into a list of its members, and a folder with each file's content, named by its index in that list.
//!
//! The paths of members are never passed to the kernel here.

use std::{
    cell::Cell,
    ffi::OsString,
    fs::{self, File},
    io::{self, BufWriter, Read, Write as _},
    path::{Path, PathBuf},
};

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use tar::{Entry, EntryType};

use super::{
    archive::plain,
    limits::Budget,
    streams::{BUFFER_BYTES, HEADER_BYTES_MAX, TeeReader, decompressed, spend},
};
use crate::root::Attributes;

const MEMBERS_FILE: &str = "members.json";

/// Roughly the disk space that a member takes besides its content.
const MEMBER_BYTES: u64 = 2_048;

/// Go accepts a layer without zeros after its last file. This many are appended, to complete the block and end the archive.
const PADDING_BYTES: u64 = 1_024;

pub(super) struct Layer {
    folder: PathBuf,
    pub(super) members: Vec<Member>,
}

/// An entry of a layer's tar file. It may be a whiteout.
#[derive(Serialize, Deserialize)]
pub(super) struct Member {
    /// The path from the root, without `.` and `..`.
    pub(super) path: OsString,
    pub(super) kind: MemberKind,
    /// The target, if the member is a link.
    pub(super) target: OsString,
    pub(super) attributes: Attributes,
    /// The size of a sparse file includes its holes.
    bytes: u64,
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum MemberKind {
    Folder,
    File,
    SymbolicLink,
    HardLink,
    Pipe,
    Device,
}

impl Layer {
    /// Unpacks a stream into an empty folder, and checks that its decompressed content has this digest.
    pub(super) fn unpack(stream: &mut dyn Read, digest: &str, folder: &Path, budget: &mut Budget) -> io::Result<Self> {
        let (number, limits) = (budget.take_layer()?, budget.limits);
        // `header_left` limits the bytes that are read for one member's headers. It is lifted while anything else is read.
        // `length` counts the decompressed bytes, without the padding.
        let (mut hash, header_left, length) = (Sha256::new(), Cell::new(HEADER_BYTES_MAX), Cell::new(0));
        let hashed = TeeReader(decompressed(stream)?, |read: &[u8]| {
            hash.update(read);
            length.set(length.get() + read.len() as u64);
            limits.check_bytes(length.get()).and_then(|()| spend(&header_left, read))
        });
        let mut tar = tar::Archive::new(hashed.chain(io::repeat(0).take(PADDING_BYTES)));
        let mut layer = Self { folder: folder.to_owned(), members: Vec::new() };
        for entry in tar.entries()? {
            let mut entry = entry?;
            header_left.set(u64::MAX);
            if entry.header().entry_type() != EntryType::XGlobalHeader {
                layer.add(&mut entry, budget)?;
            }
            io::copy(&mut entry, &mut io::sink())?;
            let ends_in_padding = || entry.raw_file_position() + entry.size() > length.get();
            if entry.header().entry_type().is_file() && ends_in_padding() {
                return Err(io::Error::other(format!("its layer {number} ends inside a file")));
            }
            header_left.set(HEADER_BYTES_MAX);
        }
        // The digest also covers what follows the last member.
        header_left.set(u64::MAX);
        io::copy(&mut tar.into_inner(), &mut io::sink())?;
        if format!("sha256:{}", dacapo_core::access::hex(&hash.finalize())) != digest {
            return Err(io::Error::other(format!("its layer {number} does not fit its digest")));
        }
        fs::write(folder.join(MEMBERS_FILE), serde_json::to_vec(&layer.members)?)?;
        Ok(layer)
    }

    /// Reads what [`unpack`](Self::unpack) has left in a folder.
    pub(super) fn open(folder: &Path, budget: &mut Budget) -> io::Result<Self> {
        let members: Vec<Member> = serde_json::from_slice(&fs::read(folder.join(MEMBERS_FILE))?)?;
        budget.take_layer()?;
        members.iter().try_for_each(|member| member.charge_to(budget))?;
        Ok(Self { folder: folder.to_owned(), members })
    }

    /// Returns the path of the file that holds the content of the member with this index.
    pub(super) fn content_path(&self, index: usize) -> PathBuf {
        self.folder.join(index.to_string())
    }

    /// Returns the disk space that the layer takes.
    pub(super) fn bytes(&self) -> u64 {
        self.members.iter().map(|member| member.bytes + MEMBER_BYTES).sum()
    }

    fn add(&mut self, entry: &mut Entry<'_, impl Read>, budget: &mut Budget) -> io::Result<()> {
        let member = Member::from_entry(entry)?;
        member.charge_to(budget)?;
        if member.kind == MemberKind::File {
            let file = File::create_new(self.content_path(self.members.len()))?;
            let mut file = BufWriter::with_capacity(BUFFER_BYTES.min(member.bytes as usize), file);
            io::copy(entry, &mut file)?;
            file.flush()?;
        }
        self.members.push(member);
        Ok(())
    }
}

impl Member {
    fn from_entry(entry: &Entry<'_, impl Read>) -> io::Result<Self> {
        let header = entry.header();
        let kind = match header.entry_type() {
            EntryType::Directory => MemberKind::Folder,
            // The oldest format marks a folder only by its slash.
            EntryType::Regular if entry.path_bytes().ends_with(b"/") => MemberKind::Folder,
            EntryType::Regular | EntryType::Continuous | EntryType::GNUSparse => MemberKind::File,
            EntryType::Symlink => MemberKind::SymbolicLink,
            EntryType::Link => MemberKind::HardLink,
            EntryType::Fifo => MemberKind::Pipe,
            _ => MemberKind::Device,
        };
        // Go reads an empty number as 0.
        let attributes = Attributes {
            user: header.uid().unwrap_or_default() as u32,
            group: header.gid().unwrap_or_default() as u32,
            mode: header.mode().unwrap_or_default() & 0o7777,
            modified: header.mtime().unwrap_or_default() as i64,
        };
        let target = entry.link_name()?.unwrap_or_default().into_owned().into();
        Ok(Self { path: plain(&entry.path()?).into(), kind, target, attributes, bytes: entry.size() })
    }

    fn charge_to(&self, budget: &mut Budget) -> io::Result<()> {
        budget.take_entry(self.path.as_ref(), self.target.as_ref())?;
        budget.take_bytes(self.bytes)
    }
}
