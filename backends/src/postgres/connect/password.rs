//! Where a password comes from. Files are read for each connection, so that a changed password needs no restart.

use std::{
    env, fs, io,
    os::unix::fs::PermissionsExt as _,
    path::{Path, PathBuf},
    sync::Once,
};

use dacapo_core::{store::StoreError, text_file};

use super::address::{Address, Host};

const FILE_VARIABLE: &str = "DACAPO_STORE_PASSWORD_FILE";

/// Returns the first password found in: the address, the file that `FILE_VARIABLE` names, `PGPASSWORD`, libpq's `.pgpass`.
pub(super) fn find(address: &Address, host: &Host) -> Result<Option<String>, StoreError> {
    if let Some(password) = address.parameter("password") {
        return Ok(Some(password.to_owned()));
    }
    if let Some(path) = env::var_os(FILE_VARIABLE).filter(|path| !path.is_empty()) {
        let text = read(Path::new(&path))
            .map_err(|why| StoreError::NotAStore(format!("{FILE_VARIABLE}: cannot read {}: {why}", path.display())))?;
        return Ok(text.lines().next().map(str::to_owned));
    }
    Ok(env::var("PGPASSWORD").ok().filter(|password| !password.is_empty()).or_else(|| in_passfile(address, host)))
}

fn read(path: &Path) -> io::Result<String> {
    Ok(text_file::decode(&fs::read(path)?)?)
}

fn in_passfile(address: &Address, host: &Host) -> Option<String> {
    static WARNED: Once = Once::new();
    let path = address.parameter("passfile").map(PathBuf::from).or_else(|| Some(env::home_dir()?.join(".pgpass")))?;
    if fs::metadata(&path).ok()?.permissions().mode() & 0o077 != 0 {
        WARNED.call_once(|| tracing::warn!("{} is ignored, since others may read it; `chmod 600` it", path.display()));
        return None;
    }
    let user = address.config.get_user().unwrap_or_default();
    let wanted = [&host.name, &host.port.to_string(), address.config.get_dbname().unwrap_or(user), user];
    let fits = |index: usize, field: &str| {
        let is_local_host = index == 0 && host.is_socket() && field == "localhost";
        field == "*" || field == wanted[index] || is_local_host
    };
    read(&path).ok()?.lines().filter(|line| !line.starts_with('#')).map(fields).find_map(|fields| {
        let password = fields.get(wanted.len())?;
        (0..wanted.len()).all(|index| fits(index, &fields[index])).then(|| password.clone())
    })
}

/// Splits a line `host:port:database:user:password`, in which a backslash escapes the next character.
fn fields(line: &str) -> Vec<String> {
    let (mut fields, mut field, mut characters) = (Vec::new(), String::new(), line.chars());
    while let Some(character) = characters.next() {
        match character {
            ':' => fields.push(std::mem::take(&mut field)),
            '\\' => field.push(characters.next().unwrap_or('\\')),
            other => field.push(other),
        }
    }
    fields.push(field);
    fields
}
