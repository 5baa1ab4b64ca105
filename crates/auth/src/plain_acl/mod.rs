//! Imports the accounts of ACL 1.0 from `plain_acl.yml` (`auth/migration/AuthMigrator.java`).

mod account;
mod yaml;

use std::path::{Path, PathBuf};

use rocketmq_env::Fs;

use crate::config::AclConfig;
use crate::error::SecurityError;
use crate::text_file::read_text;
use crate::user::Users;

/// What ACL 1.0 allowed to every account.
pub(crate) const NOT_GRANTED: &str = "an imported account without admin can no longer list a broker's topics, groups or settings, reset offsets \
    for a group, or look at what it cannot consume: grant List, Update or Get with the acl command where that is needed";

/// The accounts of all files that `config` names; `None` if it asks for no import.
pub(crate) fn read_accounts(
    config: &AclConfig,
    fs: &dyn Fs,
    warnings: &mut Vec<String>,
) -> Result<Option<Users>, SecurityError> {
    let mut files = Vec::new();
    if let Some(path) = &config.plain_acl_file {
        find_files(fs, path, &mut files)?;
    } else if config.migrate_from_v1 {
        let home = config.home.clone().or_else(|| std::env::var_os("ROCKETMQ_HOME").map(Into::into));
        let conf = home.unwrap_or_default().join("conf");
        for path in [conf.join("acl"), conf.join("plain_acl.yml")] {
            if fs.exists(&path).map_err(|error| SecurityError::file(&path, error))? {
                find_files(fs, &path, &mut files)?;
            }
        }
        if files.is_empty() {
            let cause = "aclEnable or migrateAuthFromV1Enabled imports it, but it does not exist; set plainAclFile or rocketmqHome";
            return Err(SecurityError::file(&conf.join("plain_acl.yml"), cause));
        }
    } else {
        return Ok(None);
    }
    let mut accounts = Users::default();
    for path in files {
        let mut warn = |warning: String| warnings.push(format!("{}: {warning}", path.display()));
        parse(&read_text(fs, &path)?, &mut accounts, &mut warn).map_err(|cause| SecurityError::file(&path, cause))?;
    }
    if accounts.by_name.is_empty() {
        warnings.push("the ACL file has no accounts to import".to_owned());
    }
    Ok(Some(accounts))
}

/// Adds `path`, or the YAML files below it. `tools.yml` has mqadmin's credentials, not accounts.
fn find_files(fs: &dyn Fs, path: &Path, files: &mut Vec<PathBuf>) -> Result<(), SecurityError> {
    let failed = |error| SecurityError::file(path, error);
    if !fs.metadata(path).map_err(failed)?.is_dir {
        files.push(path.to_owned());
        return Ok(());
    }
    let mut entries = fs.read_dir(path).map_err(failed)?;
    entries.sort_by(|left, right| left.name.cmp(&right.name));
    for entry in entries {
        let name = entry.name.to_string_lossy();
        if !name.starts_with('.')
            && name != "tools.yml"
            && (entry.is_dir || name.ends_with(".yml") || name.ends_with(".yaml"))
        {
            find_files(fs, &path.join(&entry.name), files)?;
        }
    }
    Ok(())
}

fn parse(text: &str, accounts: &mut Users, warn: &mut dyn FnMut(String)) -> Result<(), String> {
    for document in yaml::parse(text)? {
        for (key, value) in document.entries("the file")? {
            match key.text("a key")? {
                "accounts" => {
                    for node in value.items() {
                        let user = account::parse(node, warn)?;
                        match accounts.get(&user.name) {
                            Some(_) => warn(
                                node.message(format_args!("{} is listed again; its first account counts", user.name)),
                            ),
                            None => accounts.insert(user),
                        }
                    }
                }
                "globalWhiteRemoteAddresses" => account::warn_of_address_list(key, value, warn),
                "dataVersion" => {}
                name if account::KEYS.contains(&name) => {
                    return Err(key.message(format_args!("{name} must be indented under an item of \"accounts:\"")));
                }
                _ => warn(key.message("unknown key, ignored; accounts are listed under \"accounts:\"")),
            }
        }
    }
    Ok(())
}
