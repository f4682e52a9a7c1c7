//! Writes images into a folder, in the format of `docker save`. Layers are compressed, and shared layers are written once.

use std::{
    fs::{self, File},
    io::{self, BufReader},
    path::{Path, PathBuf},
};

use flate2::write::GzEncoder;

use super::{
    archive::{ArchiveImage, DOCKER_INDEX, ManifestEntry},
    config::digest,
    streams::Compression,
};

/// Replaces the folder. The images get no tags, so that loading them changes no name on another machine.
pub(super) fn write(images: &[ArchiveImage], folder: &Path) -> io::Result<()> {
    // The images may be read from the folder that is being replaced.
    let unfinished = folder.with_extension("unfinished");
    let _ = fs::remove_dir_all(&unfinished);
    fs::create_dir_all(&unfinished)?;
    let entries = images.iter().map(|image| add(image, &unfinished)).collect::<io::Result<Vec<_>>>()?;
    fs::write(unfinished.join(DOCKER_INDEX), serde_json::to_vec(&entries)?)?;
    let _ = fs::remove_dir_all(folder);
    fs::rename(unfinished, folder)
}

fn add(image: &ArchiveImage, folder: &Path) -> io::Result<ManifestEntry> {
    let file = |digest: &str, ending: &str| {
        PathBuf::from(digest.trim_start_matches("sha256:").replace(|c: char| !c.is_ascii_hexdigit(), "") + ending)
    };
    let text = &image.config.text;
    let config = file(&digest(text), ".json");
    fs::write(folder.join(&config), text)?;
    let layers: Vec<PathBuf> = image.config.rootfs.diff_ids.iter().map(|id| file(id, ".layer")).collect();
    for (from, to) in image.manifest_entry.layers.iter().zip(&layers).filter(|(_, to)| !folder.join(to).exists()) {
        let (mut from, mut to) = (BufReader::new(image.archive.open(from)?), File::create(folder.join(to))?);
        if Compression::detect(&mut from)? == Compression::None {
            let mut to = GzEncoder::new(to, flate2::Compression::fast());
            io::copy(&mut from, &mut to)?;
            to.finish()?;
        } else {
            io::copy(&mut from, &mut to)?;
        }
    }
    Ok(ManifestEntry { config, repo_tags: Vec::new(), layers })
}
