//! File operations of the store outside SQLite, on the same simulated disk.

use std::{
    fmt,
    io::{self, ErrorKind},
    path::Path,
    sync::Arc,
};

use dacapo_backends::sqlite::{Files, Held, Pace};

use super::{
    ffi::Shared,
    model::{DiskError, Handle, Model, OpenMode},
};

/// Access to the disk's files that bypasses SQLite.
pub(super) struct DirectFiles(pub(super) Arc<Shared>);

impl fmt::Debug for DirectFiles {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Beside")
    }
}

impl Files for DirectFiles {
    fn read(&self, path: &Path) -> io::Result<Option<Vec<u8>>> {
        self.read_at(path, 0, usize::MAX)
    }

    fn read_at(&self, path: &Path, at: u64, length: usize) -> io::Result<Option<Vec<u8>>> {
        let name = name(path)?;
        let at = usize::try_from(at).unwrap_or(usize::MAX);
        match with_file(&mut self.0.model(), &name, OpenMode::default(), |model, handle| {
            let mut content = vec![0; model.file_size(handle)?.saturating_sub(at).min(length)];
            model.read(handle, &mut content, at)?;
            Ok(content)
        }) {
            Ok(content) => Ok(Some(content)),
            Err(DiskError::Missing) => Ok(None),
            Err(error) => Err(io_error(error)),
        }
    }

    fn overwrite(&self, path: &Path, content: &[u8]) -> io::Result<()> {
        let name = name(path)?;
        // The first sync of a file that is opened as a journal also syncs the directory.
        let mode = OpenMode { create: true, is_journal: true, is_log: name.ends_with("-wal") };
        with_file(&mut self.0.model(), &name, mode, |model, handle| {
            model.write(handle, content, 0)?;
            model.sync(handle)
        })
        .map_err(io_error)
    }

    fn sync(&self, path: &Path) -> io::Result<()> {
        let name = name(path)?;
        let mode = OpenMode { is_log: name.ends_with("-wal"), ..OpenMode::default() };
        with_file(&mut self.0.model(), &name, mode, Model::sync).map_err(io_error)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        let name = name(path)?;
        let mut model = self.0.model();
        match model.delete(&name, true) {
            Err(DiskError::Missing) => model.sync_directory(),
            done => done,
        }
        .map_err(io_error)
    }

    fn exists(&self, path: &Path) -> bool {
        name(path).is_ok_and(|name| self.0.model().has(&name))
    }

    fn size(&self, path: &Path) -> io::Result<u64> {
        let name = name(path)?;
        let size = with_file(&mut self.0.model(), &name, OpenMode::default(), Model::file_size);
        size.map(|bytes| bytes as u64).map_err(io_error)
    }

    fn link(&self, path: &Path, other: &Path) -> io::Result<()> {
        let (name, other) = (name(path)?, name(other)?);
        self.0.model().link(&name, &other).map_err(io_error)
    }

    fn rename(&self, path: &Path, other: &Path) -> io::Result<()> {
        let (name, other) = (name(path)?, name(other)?);
        self.0.model().rename(&name, &other).map_err(io_error)
    }

    /// Ignores the rate, since simulated time passes only between calls.
    fn pace(&self, _: &Path, _: Option<u64>) -> Option<Pace> {
        self.0.during_backup().take()
    }

    /// Always succeeds, since only one process runs at a time.
    fn hold_alone(&self, _: &Path) -> io::Result<Option<Held>> {
        Ok(Some(Box::new(())))
    }

    fn hold_together(&self, _: &Path) -> io::Result<Held> {
        Ok(Box::new(()))
    }
}

fn with_file<T>(
    model: &mut Model,
    name: &str,
    mode: OpenMode,
    work: impl FnOnce(&mut Model, Handle) -> Result<T, DiskError>,
) -> Result<T, DiskError> {
    let handle = model.open(name, mode)?;
    let done = work(model, handle);
    model.close(handle);
    done
}

fn name(path: &Path) -> io::Result<String> {
    let name = path.to_str().ok_or_else(|| io::Error::new(ErrorKind::InvalidInput, "the name is not valid UTF-8"))?;
    Ok(name.to_owned())
}

fn io_error(error: DiskError) -> io::Error {
    let kind = match error {
        DiskError::Full => ErrorKind::StorageFull,
        DiskError::Taken => ErrorKind::AlreadyExists,
        _ => ErrorKind::Other,
    };
    io::Error::new(kind, format!("the disk refused ({error:?})"))
}
