//! The journal that a partition writes while it runs. It is in JSON Lines, and stays readable wherever it is cut off.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::{self, File},
    io::{self, BufRead as _, BufReader, Seek as _, SeekFrom, Write as _},
    path::{Path, PathBuf},
};

use serde::{
    Deserialize, Serialize,
    de::{DeserializeOwned, IgnoredAny},
};
use serde_json::Value;

use super::Partition;

/// The version of the format.
const VERSION: u32 = 1;

/// The suffix of a journal's file name.
const SUFFIX: &str = ".journal.jsonl";

/// Why journals cannot be written, read or merged.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum JournalError {
    /// A file system operation failed.
    #[error("cannot use {}: {}; check the path, its permissions and the free space", .0.display(), .1)]
    Io(PathBuf, io::Error),
    /// A file is damaged, or of another version.
    #[error("cannot read the journal {}: {}; run that partition again with this version", .0.display(), .1)]
    Malformed(PathBuf, String),
    /// The journals are not all of one campaign. There is a sentence for each that differs.
    #[error("{}; merge only the partitions of one campaign", .0.join("; "))]
    Foreign(Vec<String>),
}

/// The first line.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Head {
    version: u32,
    pub(super) name: String,
    pub(super) partition: Partition,
    /// The settings that must be the same in all partitions.
    pub(super) campaign: Value,
    /// Seeds that were in flight when earlier attempts at this partition stopped.
    pub(super) lost: BTreeSet<u64>,
    /// The digest of the working directory, if the runs can see that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) ran_in: Option<u64>,
}

/// Any further line.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Line<R> {
    Begun(u64),
    Done { place: u64, seed: u64, fingerprint: u64, result: R },
    Ended(Value),
}

/// The journal of a running partition.
#[derive(Debug)]
pub(crate) struct Journal {
    path: PathBuf,
    file: File,
}

impl Journal {
    /// Begins the journal of the campaign `name`, in a file of that name. It replaces an earlier journal, but remembers which
    /// seeds were in flight there.
    pub(crate) fn begin(
        directory: &Path,
        name: &str,
        partition: Partition,
        campaign: &impl Serialize,
    ) -> Result<Self, JournalError> {
        Self::begin_with(directory, name, partition, campaign, None)
    }

    pub(super) fn begin_with(
        directory: &Path,
        name: &str,
        partition: Partition,
        campaign: &impl Serialize,
        ran_in: Option<u64>,
    ) -> Result<Self, JournalError> {
        let (path, campaign) = (directory.join(format!("{name}{SUFFIX}")), to_json(campaign));
        let previous =
            JournalIndex::of(&path).ok().flatten().filter(|it| it.head.campaign == campaign && it.end.is_none());
        let lost = previous.map_or_default(|previous| &previous.head.lost | &previous.in_flight);
        let file = fs::create_dir_all(directory).and_then(|()| File::create(&path)).map_err(io_at(&path))?;
        let mut journal = Self { path, file };
        journal.write(&Head { version: VERSION, name: name.to_owned(), partition, campaign, lost, ran_in })?;
        Ok(journal)
    }

    /// Records that a seed is about to run, and syncs that to disk, since the run may take the machine down.
    pub(crate) fn begun(&mut self, seed: u64) -> Result<(), JournalError> {
        self.write(&Line::<()>::Begun(seed))?;
        self.file.sync_data().map_err(io_at(&self.path))
    }

    /// Records the result of the seed at index `place` of the whole campaign. A later result for that index replaces it.
    pub(crate) fn done(
        &mut self,
        place: u64,
        seed: u64,
        fingerprint: u64,
        result: &impl Serialize,
    ) -> Result<(), JournalError> {
        self.write(&Line::Done { place, seed, fingerprint, result })
    }

    /// Records that the partition has finished.
    pub(crate) fn end(mut self, end: &impl Serialize) -> Result<(), JournalError> {
        self.write(&Line::<()>::Ended(to_json(end)))?;
        self.file.sync_data().map_err(io_at(&self.path))
    }

    pub(super) fn try_clone(&self) -> Result<Self, JournalError> {
        Ok(Self { path: self.path.clone(), file: self.file.try_clone().map_err(io_at(&self.path))? })
    }

    fn write(&mut self, line: &impl Serialize) -> Result<(), JournalError> {
        self.file.write_all(format!("{}\n", to_json(line)).as_bytes()).map_err(io_at(&self.path))
    }
}

/// The journals in a directory and below it, by name. Links to directories are not followed.
pub fn journals_below(directory: &Path) -> Result<Vec<PathBuf>, JournalError> {
    let mut found = Vec::new();
    for entry in fs::read_dir(directory).map_err(io_at(directory))? {
        let entry = entry.map_err(io_at(directory))?;
        // The root of a volume has this directory, which only the administrator may read.
        if entry.file_type().is_ok_and(|kind| kind.is_dir()) && entry.file_name() != "lost+found" {
            found.extend(journals_below(&entry.path())?);
        } else if entry.file_name().to_string_lossy().ends_with(SUFFIX) {
            found.push(entry.path());
        }
    }
    found.sort();
    Ok(found)
}

/// A finished seed. Its result stays in the file: those of a hundred machines need not fit into the memory of one.
#[derive(Debug, Clone, Copy)]
pub(super) struct FinishedSeed {
    pub(super) seed: u64,
    pub(super) fingerprint: u64,
    offset: u64,
}

/// A journal that was read.
#[derive(Debug)]
pub(super) struct JournalIndex {
    pub(super) path: PathBuf,
    pub(super) head: Head,
    /// The finished seeds, by their index in the whole campaign.
    pub(super) done: BTreeMap<u64, FinishedSeed>,
    pub(super) in_flight: BTreeSet<u64>,
    pub(super) end: Option<Value>,
}

impl JournalIndex {
    /// Reads a journal. Returns `None` if it is cut off in its first line.
    pub(super) fn of(path: &Path) -> Result<Option<Self>, JournalError> {
        let mut reader = BufReader::new(File::open(path).map_err(io_at(path))?);
        let Some(head) = read_line::<Value>(&mut reader, path)? else { return Ok(None) };
        if head["version"] != VERSION {
            let why = format!("it has version {}, and this program reads {VERSION}", head["version"]);
            return Err(JournalError::Malformed(path.to_owned(), why));
        }
        let head = Head::deserialize(head).map_err(malformed(path))?;
        let (mut done, mut in_flight, mut end) = (BTreeMap::new(), BTreeSet::new(), None);
        loop {
            let offset = reader.stream_position().map_err(io_at(path))?;
            match read_line::<Line<IgnoredAny>>(&mut reader, path)? {
                Some(Line::Begun(seed)) => drop(in_flight.insert(seed)),
                Some(Line::Done { place, seed, fingerprint, .. }) => {
                    in_flight.remove(&seed);
                    done.insert(place, FinishedSeed { seed, fingerprint, offset });
                }
                Some(Line::Ended(value)) => end = Some(value),
                None => return Ok(Some(Self { path: path.to_owned(), head, done, in_flight, end })),
            }
        }
    }

    pub(super) fn result<R: DeserializeOwned>(&self, done: FinishedSeed) -> Result<R, JournalError> {
        let mut file = File::open(&self.path).map_err(io_at(&self.path))?;
        file.seek(SeekFrom::Start(done.offset)).map_err(io_at(&self.path))?;
        match read_line(&mut BufReader::new(file), &self.path)? {
            Some(Line::Done { seed, result, .. }) if seed == done.seed => Ok(result),
            _ => Err(JournalError::Malformed(self.path.clone(), "it has changed while it was read".to_owned())),
        }
    }

    pub(super) fn decode<T: DeserializeOwned>(&self, value: &Value) -> Result<T, JournalError> {
        T::deserialize(value).map_err(malformed(&self.path))
    }
}

/// Parses the next line. Returns `None` at the end, and for what a power cut leaves of a line: a part of it, or zeros.
fn read_line<T: DeserializeOwned>(reader: &mut BufReader<File>, path: &Path) -> Result<Option<T>, JournalError> {
    let mut line = Vec::new();
    reader.read_until(b'\n', &mut line).map_err(io_at(path))?;
    // An editor may have put a byte order mark before the first line.
    match serde_json::from_slice(line.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&line)) {
        Err(_) if !line.ends_with(b"\n") || line.contains(&0) => Ok(None),
        read => read.map(Some).map_err(malformed(path)),
    }
}

fn to_json(data: &impl Serialize) -> Value {
    serde_json::to_value(data).expect("journals hold plain data")
}

fn io_at(path: &Path) -> impl Fn(io::Error) -> JournalError {
    |error| JournalError::Io(path.to_owned(), error)
}

fn malformed(path: &Path) -> impl Fn(serde_json::Error) -> JournalError {
    |error| JournalError::Malformed(path.to_owned(), error.to_string())
}
