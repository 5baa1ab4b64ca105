//! `users.json`: readable by its owner only, and replaced atomically.
//!
//! Unlike the broker's other tables it has no `.bak`: falling back to an older version would restore revoked rights.

use std::collections::BTreeSet;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use rocketmq_codec::body::{PolicyInfo, Secret, UserInfo};
use rocketmq_codec::json;
use rocketmq_env::Fs;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::differences::StoredDifference;
use crate::error::SecurityError;
use crate::policy::Rule;
use crate::text_file::{MAX_FILE_BYTES, read_text};
use crate::user::{User, Users};

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Content {
    #[serde(default)]
    pub(crate) imported: BTreeSet<String>,
    pub(crate) users: Vec<StoredUser>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) differences: Vec<StoredDifference>,
}

impl Content {
    /// The users and the imported names.
    pub(crate) fn decode(self) -> Result<(Users, BTreeSet<String>), String> {
        let mut users = Users::default();
        for stored in self.users {
            let user = stored.decode()?;
            if users.get(&user.name).is_some() {
                return Err(format!("user {:?}: it is listed twice", user.name));
            }
            users.insert(user);
        }
        for StoredDifference { username, set, user } in self.differences {
            let version = user.map(StoredUser::decode).transpose()?.map(Arc::new);
            users.differences.entry(username).or_default().insert(set, version);
        }
        Ok((users, self.imported))
    }
}

pub(crate) fn parse<T: DeserializeOwned>(text: &str) -> Result<T, String> {
    // serde's own message may quote a password.
    serde_json::from_str(text).map_err(|error| {
        let what = if error.is_data() { "a member is missing, unknown or of the wrong type" } else { "malformed JSON" };
        format!("line {}, column {}: {what}", error.line(), error.column())
    })
}

pub(crate) fn encode(users: &Users, imported: &BTreeSet<String>) -> Vec<u8> {
    json::to_vec_pretty(&Content {
        imported: imported.clone(),
        users: users.stored().map(|user| StoredUser::of(user)).collect(),
        differences: users.differences.keys().flat_map(|name| users.stored_differences(name)).collect(),
    })
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct StoredUser {
    username: String,
    password: Secret,
    user_type: Option<String>,
    user_status: Option<String>,
    #[serde(default)]
    policies: Vec<PolicyInfo>,
}

impl StoredUser {
    fn decode(self) -> Result<User, String> {
        let Self { username, password, user_type, user_status, policies } = self;
        let info = UserInfo { username, password: Some(password), user_type, user_status };
        let invalid = |cause: String| format!("user {:?}: {cause}", info.username);
        let mut user = User::from_info(&info).map_err(invalid)?;
        user.rules.put(Rule::parse_all(&policies).map_err(invalid)?);
        Ok(user)
    }

    pub(crate) fn of(user: &User) -> Self {
        let UserInfo { username, user_type, user_status, .. } = user.info();
        Self { username, password: user.password.clone(), user_type, user_status, policies: user.rules.info("") }
    }
}

#[derive(Debug)]
pub(crate) struct UserFile {
    fs: Arc<dyn Fs>,
    directory: PathBuf,
    /// The names that no start creates a user for: accounts that were imported from a `plain_acl.yml`, and
    /// administrators that were deleted. Otherwise a deleted user would return.
    pub(crate) imported: BTreeSet<String>,
    /// A copy from the master applies, but could not be written.
    pub(crate) is_outdated: bool,
}

impl UserFile {
    pub(crate) fn new(fs: Arc<dyn Fs>, directory: PathBuf) -> Self {
        Self { fs, directory, imported: BTreeSet::new(), is_outdated: false }
    }

    pub(crate) fn path(&self) -> PathBuf {
        self.directory.join("users.json")
    }

    pub(crate) fn exists(&self) -> Result<bool, SecurityError> {
        self.fs.exists(&self.path()).map_err(|error| SecurityError::file(&self.path(), error))
    }

    pub(crate) fn load(&mut self) -> Result<Users, SecurityError> {
        if !self.exists()? {
            return Ok(Users::default());
        }
        let content: Result<Content, _> = parse(&read_text(&*self.fs, &self.path())?);
        let (users, imported) = content.and_then(Content::decode).map_err(|cause| {
            SecurityError::file(&self.path(), format_args!("{cause}; fix the file or restore it from a backup"))
        })?;
        self.imported = imported;
        Ok(users)
    }

    pub(crate) fn save(&self, users: &Users) -> Result<(), SecurityError> {
        self.write(&encode(users, &self.imported))
    }

    pub(crate) fn write(&self, encoded: &[u8]) -> Result<(), SecurityError> {
        self.replace(encoded)
            .map_err(|error| SecurityError::file(&self.path(), format_args!("writing failed: {error}")))
    }

    fn replace(&self, bytes: &[u8]) -> io::Result<()> {
        if bytes.len() as u64 > MAX_FILE_BYTES {
            return Err(io::Error::other(format!("users and policies would exceed {MAX_FILE_BYTES} bytes")));
        }
        let temporary = self.directory.join("users.json.tmp");
        self.fs.create_dir_all_durably(&self.directory)?;
        if self.fs.exists(&temporary)? {
            self.fs.remove_file(&temporary)?;
        }
        let file = self.fs.create_private(&temporary)?;
        file.write_all_at(bytes, 0)?;
        file.sync_all()?;
        drop(file);
        self.fs.rename(&temporary, &self.path())?;
        self.fs.sync_dir(&self.directory)
    }
}
