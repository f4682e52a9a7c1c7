//! Archives of each form, damaged ones too, are read and unpacked. `cli/tests/suite/images/` runs some.

use std::{
    fs,
    io::{self, Write as _},
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
};

use dacapo_testkit::Scratch;
use flate2::write::GzEncoder;
use ruzstd::encoding::{CompressionLevel, compress_to_vec};
use serde_json::json;
use tar::{Builder, EntryType, Header};

use super::{
    Image, archive,
    config::{Config, digest, own_platform},
    export,
    layer::Layer,
    limits::{Budget, Limits},
    name,
    store::{Store, key, root_in},
    tree::Tree,
    users,
};

/// A tar file of `FOLDER/`, `FILE=TEXT`, `LINK->TARGET` and `HARD=>TARGET`. Names are written unchecked.
fn layer(entries: &[&str]) -> Vec<u8> {
    let mut tar = Builder::new(Vec::new());
    for entry in entries {
        let kinds = [("->", EntryType::Symlink), ("=>", EntryType::Link), ("=", EntryType::Regular)];
        let found = kinds.iter().find_map(|(sign, kind)| Some((entry.split_once(sign)?, *kind)));
        let ((name, rest), kind) = found.unwrap_or(((entry, ""), EntryType::Directory));
        let (mut header, (text, target)) = (Header::new_gnu(), if kind.is_file() { (rest, "") } else { ("", rest) });
        header.as_old_mut().name[..name.len()].copy_from_slice(name.as_bytes());
        header.as_old_mut().linkname[..target.len()].copy_from_slice(target.as_bytes());
        header.set_entry_type(kind);
        header.set_mode(0);
        header.set_size(text.len() as u64);
        header.set_cksum();
        tar.append(&header, text.as_bytes()).unwrap();
    }
    tar.into_inner().unwrap()
}

/// All below a folder, written in the same way.
fn listing(folder: &Path) -> Vec<String> {
    let mut all = Vec::new();
    for entry in fs::read_dir(folder).unwrap().flatten() {
        let (path, name) = (entry.path(), entry.file_name().into_string().unwrap());
        match fs::read_link(&path) {
            Ok(target) => all.push(format!("{name}->{}", target.display())),
            _ if path.is_dir() => all.extend(listing(&path).iter().map(|inner| format!("{name}/{inner}"))),
            _ => all.push(format!("{name}={}", fs::read_to_string(path).unwrap())),
        }
    }
    all.sort();
    all
}

fn unpacked(scratch: &Scratch, layers: &[Vec<u8>], limits: Limits) -> io::Result<Vec<String>> {
    let root = root_in(scratch.path());
    let _ = fs::remove_dir_all(&root.folder);
    let (mut tree, mut budget) = (Tree::new(limits), Budget::new(limits));
    for layer in layers {
        let folder = crate::cache::new_folder(scratch.path(), "layer")?;
        tree.add(&Layer::unpack(&mut &layer[..], &digest(layer), &folder, &mut budget)?)?;
    }
    tree.write(&root)?;
    Ok(listing(&root.folder))
}

/// A folder in the form of `docker save`, whose layers have their places as names.
fn saved(folder: PathBuf, layers: &[&[&str]]) -> PathBuf {
    fs::create_dir_all(&folder).unwrap();
    let (mut names, mut digests) = (Vec::new(), Vec::new());
    for (n, entries) in layers.iter().enumerate() {
        fs::write(folder.join(n.to_string()), layer(entries)).unwrap();
        names.push(n.to_string());
        digests.push(digest(&layer(entries)));
    }
    fs::write(folder.join("config"), json!({ "rootfs": { "diff_ids": digests } }).to_string()).unwrap();
    fs::write(folder.join("manifest.json"), json!([{ "Config": "config", "Layers": names }]).to_string()).unwrap();
    folder
}

/// A child of another test may have inherited a lock for a moment. So this first waits until the cache and these roots are free.
fn trim(store: &Store, unused: &[&Path]) {
    for folder in unused.iter().filter_map(|root| root.parent()).chain([store.folder.as_path()]) {
        let file = fs::File::open(folder).unwrap();
        file.lock().and_then(|()| file.unlock()).unwrap();
    }
    store.trim();
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut packed = GzEncoder::new(Vec::new(), flate2::Compression::fast());
    packed.write_all(bytes).unwrap();
    packed.finish().unwrap()
}

/// An OCI layout with an index in its index, and one layer that is stored in this form.
fn layout(folder: PathBuf, layer: &[u8], stored: &[u8]) -> PathBuf {
    fs::create_dir_all(folder.join("blobs/sha256")).unwrap();
    let blob = |bytes: &[u8]| {
        fs::write(folder.join("blobs").join(digest(bytes).replace(':', "/")), bytes).unwrap();
        json!({ "digest": digest(bytes), "mediaType": "application/vnd.oci.image.config.v1+json" })
    };
    let of_json = |value: serde_json::Value| blob(value.to_string().as_bytes());
    let config = of_json(json!({
        "os": "linux", "architecture": own_platform()["linux/".len()..], "created": folder,
        "config": { "Cmd": ["a"], "Env": null }, "rootfs": { "diff_ids": [digest(layer)] },
    }));
    let manifest = of_json(json!({ "config": config, "layers": [blob(stored)] }));
    let index = of_json(json!({ "manifests": [manifest, { "digest": digest(b"of another platform") }] }));
    fs::write(folder.join("index.json"), json!({ "manifests": [index] }).to_string()).unwrap();
    folder
}

fn store(scratch: &Scratch, name: &str, bytes_max: u64) -> Store {
    fs::create_dir_all(scratch.join(name)).unwrap();
    Store { folder: scratch.join(name), bytes_max }
}

fn put(store: &Store, archive: &Path) -> io::Result<Image> {
    store.put(&archive::read(archive, None, store)?[0], "tiny", None)
}

#[test]
fn a_later_layer_replaces_and_hides_only_what_earlier_ones_have() {
    let lower = layer(&[
        "a/old=1",
        "a/sub/old=1",
        "gone/x=1",
        "file=1",
        "twin=>file",
        "folder/x=1",
        "lib->/usr/lib",
        "kept/x=1",
    ]);
    let upper = layer(&[
        "a/sub/new=2",
        "a/.wh..wh..opq=",
        ".wh.gone=",
        "file=2",
        ".wh.file=",
        "folder=2",
        "folder/.wh.x=",
        "lib/c=2",
        "kept/=",
    ]);
    assert_eq!(
        unpacked(&Scratch::new("images-layers"), &[lower, upper], Limits::DEFAULT).unwrap(),
        ["a/sub/new=2", "file=2", "folder=2", "kept/x=1", "lib->/usr/lib", "twin=1", "usr/lib/c=2"]
    );
}

#[test]
fn no_name_link_or_whiteout_reaches_outside_the_folder() {
    let scratch = Scratch::new("images-outside");
    fs::create_dir(scratch.join("out")).unwrap();
    fs::write(scratch.join("out/own"), "mine").unwrap();
    for (entries, expected) in [
        (&["../out/own=x"][..], "out/own=x"),
        (&["l->../out", "l/own=x"], "l->../out out/own=x"),
        (&["l->../out/own", "l=x"], "l=x"),
        (&["l->../out", "l/.wh.own=", "l/.wh..wh..opq="], "l->../out"),
        (&["l->../out", "h=>l", "h/new=x"], "h->../out l->../out out/new=x"),
        (&["l/", "l->../out", "l/new=x"], "l->../out out/new=x"),
        (&["l->../out", "h=>l/own"], "it has a hard link to /l/own, which is no file of it"),
        (&["h=>../out/own"], "it has a hard link to /out/own, which is no file of it"),
        (&[".wh...="], "its .wh... hides no name"),
        (&["l->l", "l/x=x"], "the links above its /l/x form a circle"),
    ] {
        let layers: Vec<_> = entries.iter().map(|entry| layer(&[entry])).collect();
        let found = unpacked(&scratch, &layers, Limits::DEFAULT).map_or_else(|it| it.to_string(), |it| it.join(" "));
        assert_eq!((found.as_str(), listing(&scratch.join("out"))), (expected, vec!["own=mine".to_owned()]));
    }
    fs::create_dir_all(scratch.join("root")).unwrap();
    fs::write(scratch.join("root/manifest.json"), r#"[{"Config": "../out/own", "Layers": []}]"#).unwrap();
    let refused = put(&store(&scratch, "cache", 0), &scratch.join("root")).unwrap_err();
    assert_eq!(refused.to_string(), "it has no file ../out/own");
}

#[test]
fn an_image_beyond_a_limit_is_refused() {
    let (scratch, usual, small) = (Scratch::new("images-limits"), Limits::DEFAULT, layer(&["a/b/c=1"]));
    let named = |length| {
        let mut tar = Builder::new(Vec::new());
        let mut header = Header::new_gnu();
        header.set_size(0);
        tar.append_data(&mut header, "n".repeat(length), io::empty()).unwrap();
        tar.into_inner().unwrap()
    };
    for (layers, limits, words) in [
        (vec![small.clone()], Limits { entries: 2, ..usual }, "2 entries"),
        (vec![small.clone()], Limits { name_bytes: 8, ..usual }, "of names"),
        (vec![small; 2], Limits { layers: 1, ..usual }, "1 layers"),
        (vec![layer(&[&format!("a={:6000}", "")]); 2], Limits { bytes: 10_000, ..usual }, "GiB"),
        (vec![gzip(&vec![0; 20_000])], Limits { bytes: 10_000, ..usual }, "GiB"),
        (vec![named(5_000)], usual, "bytes in a path"),
        (vec![named(1 << 20)], usual, "MiB of headers"),
    ] {
        let error = unpacked(&scratch, &layers, limits).unwrap_err().to_string();
        assert!(error.contains(words), "{error}");
    }
}

#[test]
fn an_image_has_one_pin_in_each_form() {
    let (scratch, layer) = (Scratch::new("images-forms"), layer(&["a=1"]));
    let frames = layer.chunks(700).flat_map(|part| compress_to_vec(part, CompressionLevel::Fastest));
    let zstd: Vec<u8> = frames.chain([0x50, 0x2a, 0x4d, 0x18, 1, 0, 0, 0, 9]).collect();
    let plain = layout(scratch.join("plain"), &layer, &layer);
    layout(scratch.join("zstd"), &layer, &zstd);
    export::write(&archive::read(&plain, None, &store(&scratch, "cache", 0)).unwrap(), &scratch.join("exported"))
        .unwrap();
    let mut tar = Builder::new(Vec::new());
    tar.append_dir_all(".", scratch.join("exported")).unwrap();
    fs::write(scratch.join("saved.tgz"), gzip(&tar.into_inner().unwrap())).unwrap();
    // Saved plans hold the digest of this text.
    let settings = r#"{"Entrypoint":[],"Cmd":["a"],"Env":[],"User":"","WorkingDir":"","StopSignal":"","Healthcheck":{"Test":[]},"Volumes":[],"ExposedPorts":[]}"#;
    for form in ["plain", "zstd", "exported", "saved.tgz"] {
        let image = put(&store(&scratch, &format!("cache-{form}"), 0), &scratch.join(form)).unwrap();
        assert_eq!(listing(&image.root.folder), ["a=1"]);
        assert_eq!(
            (image.pin.layers, image.pin.settings),
            (digest(digest(&layer).as_bytes()), digest(settings.as_bytes()))
        );
    }
}

#[test]
fn a_changed_layer_is_refused_and_leaves_nothing() {
    let scratch = Scratch::new("images-changed");
    let store = store(&scratch, "cache", 0);
    let error = put(&store, &layout(scratch.join("image"), &layer(&["a=1"]), &layer(&["a=2"]))).unwrap_err();
    assert_eq!(
        (error.to_string().as_str(), crate::cache::folders(&store.folder).len()),
        ("its layer 1 does not fit its digest", 0)
    );
}

#[test]
fn beyond_its_bound_the_cache_loses_the_oldest_images_that_are_not_in_use() {
    let scratch = Scratch::new("images-bound");
    let store = store(&scratch, "cache", 3_000);
    // They are made by hand, so that no child of another test can have inherited a lock.
    for (name, age_s) in [("used", 1), ("stale", 2), ("fresh", 3)] {
        let entry = store.folder.join(name);
        fs::create_dir(&entry).unwrap();
        fs::write(entry.join("bytes"), "2000").unwrap();
        fs::File::open(entry)
            .unwrap()
            .set_modified(std::time::UNIX_EPOCH + std::time::Duration::from_secs(age_s))
            .unwrap();
    }
    fs::create_dir(store.folder.join("new-1")).unwrap();
    let used = fs::File::open(store.folder.join("used")).unwrap();
    used.lock_shared().unwrap();
    store.trim();
    assert_eq!(crate::cache::folders(&store.folder), ["fresh", "used"].map(|name| store.folder.join(name)));
}

#[test]
fn an_edit_needs_only_its_layer_and_the_earlier_build_keeps_only_its_own() {
    let scratch = Scratch::new("images-edit");
    let (mut store, base) = (store(&scratch, "cache", u64::MAX), &["lib/big=1", "lib/gone=1"][..]);
    let first = put(&store, &saved(scratch.join("first"), &[base, &["app=1"]])).unwrap();
    let edited = saved(scratch.join("second"), &[base, &["app=2", "lib/.wh.gone="]]);
    fs::remove_file(edited.join("0")).unwrap();
    let second = put(&store, &edited).unwrap();
    let inode = |image: &Image| image.root.folder.join("lib/big").metadata().unwrap().ino();
    assert_eq!(inode(&first), inode(&second));

    let (pin, root) = (first.pin.clone(), first.root.folder.clone());
    fs::File::open(root.parent().unwrap()).unwrap().set_modified(std::time::UNIX_EPOCH).unwrap();
    trim(&store, &[]);
    assert!(root.exists(), "it is in use");
    drop(first);
    trim(&store, &[&root]);
    assert!(!root.exists());
    fs::create_dir_all(root.join("app/of a killed process")).unwrap();
    assert_eq!(listing(&store.get(&pin).unwrap().root.folder), ["app=1", "lib/big=1", "lib/gone=1"]);

    store.bytes_max = 0;
    trim(&store, &[&root]);
    assert_eq!(crate::cache::folders(&store.folder).len(), 3, "the second image and its two layers");
    assert_eq!(listing(&second.root.folder), ["app=2", "lib/big=1"]);
}

#[test]
#[cfg(target_os = "linux")]
fn a_plan_of_version_0_2_finds_its_image_in_that_cache_and_as_it_was_read() {
    let scratch = Scratch::new("images-former");
    let (store, text) = (store(&scratch, "cache", u64::MAX), r#"{"config": {"env": ["A=1"]}, "rootfs": {}}"#);
    let pin = serde_json::from_str::<Config>(text).unwrap().pin("tiny");
    let entry = store.folder.join(format!("{}-0000000001", key(&pin)));
    let root = root_in(&entry);
    fs::create_dir_all(&root.folder).unwrap();
    root.seal(&std::collections::BTreeMap::new(), |_| None).unwrap();
    fs::write(&root.index, b"indx\x01\0\0\0\0\0\0\0\0\0\0\0").unwrap();
    fs::write(entry.join("config.json"), text).unwrap();
    let image = store.get(&pin).unwrap();
    assert_eq!((image.root, image.settings.env), (root, Vec::new()));
}

#[test]
fn a_pin_has_the_shell_and_the_times_of_a_health_check_and_a_pin_without_them_gets_none() {
    let read = |settings: &str| Config::read(format!(r#"{{"config": {settings}, "rootfs": {{}}}}"#).into()).unwrap();
    let bare = read("{}").pin("tiny");
    assert_eq!(read(r#"{"Healthcheck": {"Interval": 0}, "Shell": null}"#).pin("tiny"), bare);
    for settings in [r#"{"Healthcheck": {"Interval": 5}}"#, r#"{"Shell": ["bash"]}"#] {
        let config = read(settings);
        assert!(read("{}").as_pinned(&config.pin("tiny")).is_none(), "{settings}");
        let former = config.as_pinned(&bare).unwrap().settings;
        assert_eq!((former.healthcheck.interval, former.shell), (None, Vec::new()));
    }
}

#[test]
fn settings_and_layers_are_read_as_leniently_as_by_docker() {
    let text = r#"{"Config": {"cmd": "a", "healthcheck": {"TEST": ["NONE"]}, "volumes": {"/Data": {}}}, "RootFS": {}}"#;
    let config = Config::read(text.into()).unwrap();
    assert_eq!(config.platform(), own_platform());
    let settings = config.settings;
    assert_eq!([settings.cmd, settings.healthcheck.test, settings.volumes], [["a"], ["NONE"], ["/Data"]]);

    let scratch = Scratch::new("images-padding");
    let cut_at = |end: usize| unpacked(&scratch, &[layer(&["a=123"])[..end].to_vec()], Limits::DEFAULT);
    assert_eq!(cut_at(515).unwrap(), ["a=123"]);
    assert_eq!(cut_at(514).unwrap_err().to_string(), "its layer 1 ends inside a file");
}

#[test]
fn users_and_groups_are_those_of_the_image() {
    let scratch = Scratch::new("images-users");
    let layer =
        layer(&["etc/passwd->/users", "users=ann:x:7:8::/home/ann:sh", "etc/group=staff:x:9:bob,ann\nlog:x:4:"]);
    let image = put(&store(&scratch, "cache", 0), &layout(scratch.join("image"), &layer, &layer)).unwrap();
    let find = |name| {
        users::find(&image.root, name, &[])
            .map_or_else(|why| why, |it| format!("{:?} {:?} {}", it.ids, it.groups, it.home))
    };
    assert_eq!(
        ["ann", "7:log", "55", "", "daemon"].map(find),
        ["[7, 8] [8, 9] /home/ann", "[7, 4] [4] /home/ann", "[55, 0] [0] /", "[0, 0] [0] /", "user daemon"]
    );
}

#[test]
fn a_name_is_completed_as_compose_does_and_a_tag_is_no_content() {
    assert!(
        name::is_same("redis", &name::qualified("library/redis:latest"))
            && name::is_same("localhost/app:latest", "app")
    );
    assert!(!name::is_same("redis", "redis:7") && !name::is_same("redis", "host:5000/redis"));
    let id = digest(b"");
    assert_eq!(
        [&id, &format!("a/b@{id}"), &format!("-o@{id}"), "redis:7"].map(name::is_immutable),
        [true, true, false, false]
    );
}
