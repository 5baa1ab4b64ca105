//! The users of a broker: loaded at start-up, read without a lock, changed durably.

use std::ops::Deref;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use arc_swap::ArcSwap;
use parking_lot::Mutex;
use rocketmq_env::Fs;

use crate::change::{Change, ChangeError};
use crate::config::AclConfig;
use crate::error::SecurityError;
use crate::plain_acl;
use crate::sealed::{seal, unseal};
use crate::user::{User, Users};
use crate::user_file::UserFile;

/// The users and policies of one broker.
#[derive(Debug)]
pub struct AccessControl {
    config: AclConfig,
    users: ArcSwap<Users>,
    version: AtomicU64,
    /// Held during a change.
    file: Mutex<UserFile>,
}

impl AccessControl {
    /// Loads `users.json` from `directory`, and adds the users that `config` creates or imports. If `config` does not enable
    /// users, no file is read or written.
    ///
    /// # Errors
    /// A file that cannot be read, understood or written; authentication without any user.
    pub fn open(
        config: AclConfig,
        fs: &Arc<dyn Fs>,
        directory: &Path,
        warnings: &mut Vec<String>,
    ) -> Result<Self, SecurityError> {
        let mut file = UserFile::new(Arc::clone(fs), directory.to_owned());
        let users =
            if config.manages_users() { initial_users(&config, &**fs, &mut file, warnings)? } else { Users::default() };
        if !config.authentication_enabled && file.exists() == Ok(true) {
            let path = file.path();
            warnings.push(format!("the users in {} are not checked: set authenticationEnabled=true", path.display()));
        }
        Ok(Self { config, users: ArcSwap::from_pointee(users), version: AtomicU64::new(0), file: Mutex::new(file) })
    }

    /// The settings that it was opened with.
    pub fn config(&self) -> &AclConfig {
        &self.config
    }

    /// The current snapshot. Cheap enough to take for every request.
    pub fn users(&self) -> impl Deref<Target = Arc<Users>> + use<> {
        self.users.load()
    }

    /// Applies a change on behalf of `caller`. Blocks until it is on disk; only then do requests see it.
    pub fn apply(&self, change: &Change, caller: Option<&User>) -> Result<(), ChangeError> {
        if !self.config.manages_users() {
            return Err(ChangeError::Invalid(
                "this broker has no users: start it with authenticationEnabled=true".to_owned(),
            ));
        }
        let file = self.file.lock();
        let mut users = Users::clone(&self.users.load());
        let by_super_user = !self.config.authentication_enabled
            || caller.is_some_and(|caller| users.reauthenticate(caller).is_ok_and(|caller| caller.is_super));
        change.apply(&mut users, by_super_user)?;
        Ok(self.publish(&file, users)?)
    }

    fn publish(&self, file: &UserFile, users: Users) -> Result<(), SecurityError> {
        file.save(&users)?;
        self.users.store(Arc::new(users));
        self.version.fetch_add(1, Ordering::Release);
        Ok(())
    }

    /// How many changes there were since the start.
    pub fn version(&self) -> u64 {
        self.version.load(Ordering::Acquire)
    }

    /// All users and policies for a slave, encrypted with `innerClientAuthenticationCredentials`.
    pub fn export(&self) -> Result<Vec<u8>, SecurityError> {
        let bytes = self.file.lock().encode(&self.users.load());
        self.with_inner_secret(|secret| seal(secret, bytes))
    }

    /// Replaces all users and policies by the master's [`export`](Self::export), and returns whether they differed. Blocks.
    pub fn replace(&self, exported: &[u8]) -> Result<bool, SecurityError> {
        let (text, mut file) = (self.with_inner_secret(|secret| unseal(secret, exported))?, self.file.lock());
        if file.encode(&self.users.load()) == text.as_bytes() {
            return Ok(false);
        }
        let users = file.decode(&text)?;
        self.publish(&file, users).map(|()| true)
    }

    fn with_inner_secret<T>(&self, apply: impl FnOnce(&str) -> Option<T>) -> Result<T, SecurityError> {
        let remedy = "users cannot be copied: all replicas need the same innerClientAuthenticationCredentials";
        let applied = self.config.inner_credentials.as_ref().and_then(|inner| apply(inner.secret_key.expose()));
        applied.ok_or_else(|| SecurityError::Settings(remedy.to_owned()))
    }
}

fn initial_users(
    config: &AclConfig,
    fs: &dyn Fs,
    file: &mut UserFile,
    warnings: &mut Vec<String>,
) -> Result<Users, SecurityError> {
    let mut users = file.load()?;
    let stored = users.0.len();
    for configured in Users::administrators(config.administrators()).map_err(SecurityError::Settings)?.iter() {
        match users.get(&configured.name) {
            None => users.insert(User::clone(configured)),
            Some(user) if user.password == configured.password => {}
            Some(user) => warnings.push(format!(
                "User:{} keeps its stored password, which differs from the one in the settings",
                user.name
            )),
        }
    }
    if let Some(accounts) = plain_acl::read_accounts(config, fs, warnings)? {
        import(&accounts, &mut users, file, warnings);
    }
    if config.authentication_enabled && users.0.is_empty() {
        return Err(SecurityError::Settings(
            r#"authentication is enabled, but there is no user: set initAuthenticationUser={"username":"...","password":"..."}"#.to_owned(),
        ));
    }
    // Also when nothing changed: a file restored from a backup may be readable by others. A full disk must not prevent that start.
    match file.save(&users) {
        Err(error) if users.0.len() == stored => warnings.push(error.to_string()),
        saved => saved?,
    }
    Ok(users)
}

/// Each account is imported once. Later edits of its file have no effect, which the operator has to know.
fn import(accounts: &Users, users: &mut Users, file: &mut UserFile, warnings: &mut Vec<String>) {
    for account in accounts.iter() {
        let is_new = file.imported.insert(account.name.clone());
        match users.get(&account.name) {
            None if is_new => users.insert(User::clone(account)),
            Some(user) if user.password == account.password && user.is_super == account.is_super && user.rules == account.rules => {}
            _ => warnings.push(format!(
                "User:{} differs from its account in the ACL file, which is imported only once: use the users and acl commands",
                account.name
            )),
        }
    }
    for name in file.imported.iter().filter(|name| accounts.get(name).is_none() && users.get(name).is_some()) {
        warnings.push(format!(
            "User:{name} is no longer in the ACL file, but still exists: delete it with the users command"
        ));
    }
}
