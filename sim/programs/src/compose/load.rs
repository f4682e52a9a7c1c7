//! Loads compose files into one tree, as `docker compose config` shows it: with variables, `include` and `extends` resolved.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
};

use super::{
    ComposeError, Project,
    fields::{Field, Fields},
    merge::{self, merge},
    scalars,
    yaml::{self, Merging, Node, Value},
};

const NAME: &str = "COMPOSE_PROJECT_NAME";

/// The deepest nesting of `include`, and of `extends`.
const DEPTH_MAX: usize = 32;

/// Reads files, each of which overrides those before it. Relative paths in the result start at the project's folder.
pub(super) fn load_all(files: &[PathBuf], project: &mut Project) -> Result<Node, ComposeError> {
    let mut loader = Loader { project, including: Vec::new(), included: BTreeSet::new() };
    let documents = loader.documents(files)?;
    loader.set_name(&documents)?;
    let empty = || ComposeError(format!("{} is empty; it needs `services`", files[0].display()));
    let mut tree = loader.merge_documents(documents, Path::new(""))?.ok_or_else(empty)?;
    // Compose accepts no service without an image, so such a service gets its values as they are written.
    for (name, service) in
        merge::all_services(&mut tree).filter(|(_, it)| it.get("image").or(it.get("build")).is_some())
    {
        let surprises = &mut project.variables.surprises;
        let mut typed = type_values(service.get_mut("environment"));
        typed.extend(type_values(service.get_mut("build").and_then(|build| build.get_mut("args"))));
        if !typed.is_empty() {
            surprises.insert(format!(
                "{name} gets {} in another spelling, as true for True or 3.1 for 3.10; quotation marks keep a text",
                typed.join(", ")
            ));
        }
        split_commands(name, service, surprises);
    }
    Ok(tree)
}

/// In its methods, `folder` is where the relative paths of a file start, relative to the project's folder.
struct Loader<'a> {
    project: &'a mut Project,
    /// The entries of `include` that are being read. `included` has those seen so far. Each is identified by its files.
    including: Vec<Vec<PathBuf>>,
    included: BTreeSet<Vec<PathBuf>>,
}

impl Loader<'_> {
    fn documents(&mut self, files: &[PathBuf]) -> Result<Vec<Node>, ComposeError> {
        let (mut all, here) = (Vec::new(), std::env::current_dir().unwrap_or_default());
        for file in files {
            let shown = file.strip_prefix(&here).unwrap_or(file).to_string_lossy();
            all.extend(yaml::read(&shown, &self.project.read_text(file)?)?);
        }
        Ok(all)
    }

    /// Sets the project's name: from `COMPOSE_PROJECT_NAME`, or else the last file that has one, or else the folder.
    fn set_name(&mut self, documents: &[Node]) -> Result<(), ComposeError> {
        let Project { variables, name, .. } = &mut *self.project;
        let mut own = documents.iter().rev().find_map(|document| document.get("name")).cloned();
        own.iter_mut().try_for_each(|own| variables.fill(own))?;
        let names =
            [variables.values.get(NAME).map(String::as_str), own.as_ref().and_then(Node::text), Some(name.as_str())];
        let mut first = names.into_iter().flatten().find(|it| !it.is_empty()).unwrap_or_default().to_lowercase();
        first.retain(|c| c.is_ascii_alphanumeric() || matches!(c, '-' | '_'));
        first.trim_start_matches(['-', '_']).clone_into(name);
        variables.values.insert(NAME.to_owned(), name.clone());
        Ok(())
    }

    fn merge_documents(&mut self, documents: Vec<Node>, folder: &Path) -> Result<Option<Node>, ComposeError> {
        let mut tree = None::<Node>;
        for mut document in documents {
            let tree = tree.get_or_insert_with(|| document.with(Value::Map(Vec::new())));
            self.normalize(&mut document, folder)?;
            let entries = document.remove("include").map(|node| Field::at("include", node).items()).transpose()?;
            // If two included files define the same thing, the first wins.
            for entry in entries.iter().flatten().rev() {
                if let Some(included) = self.include(entry, folder)? {
                    merge(tree, included, "");
                }
            }
            let before = document.clone();
            for (name, service) in merge::all_services(&mut document) {
                *service = self.extended(name, service.clone(), &[&before, tree], folder, 0)?;
            }
            merge(tree, document, "");
        }
        Ok(tree)
    }

    fn normalize(&mut self, document: &mut Node, folder: &Path) -> Result<(), ComposeError> {
        self.project.variables.fill(document)?;
        merge::expand_short_forms(document);
        if !folder.as_os_str().is_empty() {
            rebase(document, folder);
        }
        // The text before interpolation is kept only where an override file of the top project could use it.
        let is_of_top_project = folder.as_os_str().is_empty() && self.including.is_empty();
        if !is_of_top_project {
            document.forget_written();
        }
        Ok(())
    }

    /// Resolves the file that a field names, which must be local and must exist.
    fn resolve_file(&self, field: &Field, folder: &Path) -> Result<PathBuf, ComposeError> {
        if is_remote(field.text()?) {
            return Err(field.error("names a remote file, and none is fetched; save it, and name the copy"));
        }
        let file = self.project.path(&below(folder, field.text()?));
        if !file.exists() {
            return Err(field.error(format!("names {}, which does not exist; correct the path", file.display())));
        }
        Ok(file)
    }

    fn folder_of(&self, file: &Path) -> PathBuf {
        let folder = file.parent().unwrap_or(file);
        folder.strip_prefix(&self.project.folder).unwrap_or(folder).to_owned()
    }

    /// Reads an entry of `include` as a project of its own. Returns `None` if it was read before.
    fn include(&mut self, entry: &Field, folder: &Path) -> Result<Option<Node>, ComposeError> {
        let mut long = entry.long_form("path")?;
        let files = |long: &mut Fields, key| -> Result<Vec<PathBuf>, ComposeError> {
            long.items(key)?.iter().map(|field| self.resolve_file(field, folder)).collect()
        };
        let (paths, mut defaults) = (files(&mut long, "path")?, files(&mut long, "env_file")?);
        let first = paths.first().ok_or_else(|| entry.error("needs a `path`"))?;
        let own = long.text("project_directory")?.map_or_else(|| self.folder_of(first), |it| below(folder, &it).into());
        long.finish()?;
        let dot_env = self.project.path(&below(&own, ".env"));
        let identity = [&paths[..], &defaults, std::slice::from_ref(&dot_env)].concat();
        if self.including.contains(&identity) || self.including.len() == DEPTH_MAX {
            return Err(entry.error(format!("leads in a circle back to {}; take one out", first.display())));
        }
        if !self.included.insert(identity.clone()) {
            return Ok(None);
        }
        if defaults.is_empty() && dot_env.is_file() {
            defaults.push(dot_env);
        }
        let outer = self.project.variables.values.clone();
        self.project.add_defaults(&defaults)?;
        self.including.push(identity);
        let documents = self.documents(&paths)?;
        let mut tree = self.merge_documents(documents, &own)?;
        for (_, service) in tree.iter_mut().flat_map(services) {
            self.fill_defaults(service, &own);
        }
        self.including.pop();
        self.project.variables.values = outer;
        Ok(tree)
    }

    /// Fills in what an included service takes from its own project: variables without a value, and the build context.
    fn fill_defaults(&self, service: &mut Node, folder: &Path) {
        let pass_on = |map: Option<&mut Node>| {
            for (name, node) in map.into_iter().flat_map(Node::entries_mut) {
                if matches!(node.value, Value::Null) {
                    node.value = self.project.variables.get(name).cloned().map_or(Value::Null, Value::Text);
                }
            }
        };
        pass_on(service.get_mut("environment"));
        if let Some(build) = service.get_mut("build") {
            pass_on(build.get_mut("args"));
            if build.get("context").is_none() {
                build.insert("context", build.with(Value::Text(below(folder, "."))));
            }
        }
    }

    /// Merges a service over the one that it extends. Without a `file`, the base is in the first of `trees` that has it.
    fn extended(
        &mut self,
        name: &str,
        mut service: Node,
        trees: &[&Node],
        folder: &Path,
        depth: usize,
    ) -> Result<Node, ComposeError> {
        let extends = service.remove("extends").filter(|it| it.merging != Merging::Removes);
        let extends = extends.map(|node| Field::at(&format!("services.{name}.extends"), node));
        let Some(field) = extends.filter(|field| !field.is_null()) else { return Ok(service) };
        if depth == DEPTH_MAX {
            return Err(field.error("leads in a circle; take one `extends` out"));
        }
        let mut long = field.long_form("service")?;
        let wanted = long.text("service")?.ok_or_else(|| field.error("needs a `service`"))?;
        let file = long.read("file", |file| self.resolve_file(file, folder))?;
        long.finish()?;
        let folder = file.as_ref().map_or_else(|| folder.to_owned(), |file| self.folder_of(file));
        let mut documents = self.documents(file.as_slice())?;
        documents.iter_mut().try_for_each(|document| self.normalize(document, &folder))?;
        let trees: Vec<&Node> = if file.is_some() { documents.iter().collect() } else { trees.to_vec() };
        let Some(base) = trees.iter().find_map(|tree| tree.get("services")?.get(&wanted)) else {
            let file = file.map_or("this file".to_owned(), |file| file.display().to_string());
            return Err(field.error(format!("names `{wanted}`, which is no service of {file}; correct the name")));
        };
        let base = self.extended(&wanted, base.clone(), &trees, &folder, depth + 1)?;
        let mut merged = service.with(base.value);
        merge(&mut merged, Node { merging: Merging::Usual, ..service.clone() }, "");
        // Its `!reset` and `!override` also hold against earlier files.
        for (key, node) in service.entries_mut().filter(|(_, node)| node.merging != Merging::Usual) {
            merged.insert(key, node.clone());
        }
        Ok(merged)
    }
}

fn services(document: &mut Node) -> impl Iterator<Item = &mut (String, Node)> {
    document.get_mut("services").into_iter().flat_map(Node::entries_mut)
}

/// Rewrites unquoted values as Compose types them, such as `True` to `true`. Returns the names of those that changed.
fn type_values(map: Option<&mut Node>) -> Vec<String> {
    let mut changed = Vec::new();
    for (name, node) in map.into_iter().flat_map(Node::entries_mut).filter(|(_, node)| node.has_type) {
        if let Some(typed) = node.text().and_then(scalars::typed).filter(|typed| node.text() != Some(typed)) {
            node.value = Value::Text(typed);
            changed.push(name.clone());
        }
    }
    changed
}

fn split_commands(name: &str, service: &mut Node, surprises: &mut BTreeSet<String>) {
    for (key, node) in service.entries_mut().filter(|(key, _)| key == "command" || key == "entrypoint") {
        let Some((words, rest)) = node.text().and_then(scalars::split_words) else { continue };
        if let Some(operator) = rest.chars().next() {
            surprises.insert(format!(
                "the {key} of {name} ends before `{operator}`, since no shell reads it; a list keeps all words"
            ));
        } else if node.text().and_then(shlex::split).as_ref() != Some(&words) {
            surprises.insert(format!(
                "a backslash or # in the {key} of {name} is not read as by a shell; a list keeps each word"
            ));
        }
        node.value = Value::List(words.into_iter().map(|word| node.with(Value::Text(word))).collect());
    }
}

fn is_remote(path: &str) -> bool {
    path.contains("://") || path.starts_with("git@")
}

/// Rewrites a path from a file in `folder`, so that it is relative to the project's folder.
fn below(folder: &Path, path: &str) -> String {
    if path.starts_with('~') || is_remote(path) {
        return path.to_owned();
    }
    Path::new(".").join(folder).join(path.strip_prefix("./").unwrap_or(path)).to_string_lossy().into_owned()
}

/// Rewrites all paths in a document with `below`.
fn rebase(document: &mut Node, folder: &Path) {
    let change = |node: Option<&mut Node>| {
        if let Some(Node { value: Value::Text(path), .. }) = node {
            *path = below(folder, path);
        }
    };
    let is_relative = |node: &Node| node.text().is_some_and(|text| text.starts_with('.'));
    for (_, all) in document.entries_mut().filter(|(key, _)| key == "secrets" || key == "configs") {
        all.entries_mut().for_each(|(_, one)| change(one.get_mut("file")));
    }
    for (_, volume) in document.get_mut("volumes").into_iter().flat_map(Node::entries_mut) {
        let device = volume.get_mut("driver_opts").and_then(|options| options.get_mut("device"));
        change(device.filter(|it| is_relative(it)));
    }
    for (key, node) in merge::all_services(document).flat_map(|(_, service)| service.entries_mut()) {
        match (key.as_str(), &mut node.value) {
            ("build", _) => {
                change(node.get_mut("context"));
                let further = node.get_mut("additional_contexts").into_iter().flat_map(Node::entries_mut);
                further.for_each(|(_, context)| change(Some(context).filter(|it| is_relative(it))));
            }
            ("env_file", Value::List(files)) => {
                for file in files {
                    change(if file.text().is_some() { Some(file) } else { file.get_mut("path") });
                }
            }
            ("volumes", Value::List(mounts)) => {
                for mount in mounts {
                    let is_bind = mount.get("type").and_then(Node::text) == Some("bind");
                    change(if is_relative(mount) { Some(mount) } else { mount.get_mut("source").filter(|_| is_bind) });
                }
            }
            _ => {}
        }
    }
}
