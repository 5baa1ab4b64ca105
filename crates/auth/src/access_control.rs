//! The users of a broker: loaded at start-up, read without a lock, changed durably.

use std::collections::BTreeSet;
use std::ops::Deref;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use arc_swap::ArcSwap;
use parking_lot::Mutex;
use ring::digest::{Digest, SHA256, digest};
use ring::hmac;
use rocketmq_codec::json;
use rocketmq_env::Fs;

use crate::change::{Change, ChangeError};
use crate::config::{AclConfig, Credentials};
use crate::error::SecurityError;
use crate::node_users::NodeUsers;
use crate::plain_acl;
use crate::sealed::seal;
use crate::selection::{ExportedUsers, Part, Scope, Selection};
use crate::user::{User, Users};
use crate::user_file::{UserFile, encode, parse};

/// The users and policies of one broker.
#[derive(Debug)]
pub struct AccessControl {
    config: AclConfig,
    nodes: NodeUsers,
    /// The first broker name of this node's set.
    set: String,
    /// The users of the cluster, with the differences of all sets.
    shared: ArcSwap<Users>,
    /// Those that apply on this node.
    users: ArcSwap<Users>,
    version: AtomicU64,
    /// Counts changes and copies, also those that changed nothing.
    updates: AtomicU64,
    /// The hash of the stored users, and the version that it is of.
    hash: Mutex<Option<(u64, Digest)>>,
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
        let nodes = NodeUsers::new(&config)?;
        let users = if config.manages_users() {
            initial_users(&config, &nodes, &**fs, &mut file, warnings)?
        } else {
            Users::default()
        };
        if !config.authentication_enabled && file.exists() == Ok(true) {
            let path = file.path();
            warnings.push(format!("the users in {} are not checked: set authenticationEnabled=true", path.display()));
        }
        let users = Arc::new(users);
        Ok(Self {
            config,
            nodes,
            set: String::new(),
            shared: ArcSwap::new(Arc::clone(&users)),
            users: ArcSwap::new(users),
            version: AtomicU64::new(0),
            updates: AtomicU64::new(0),
            hash: Mutex::default(),
            file: Mutex::new(file),
        })
    }

    /// For the first start of a replica after an upgrade, before [`open`](Self::open). Releases before 0.7.0 kept no
    /// note of a deleted administrator, but a replica's users lack the one of its settings only after a deletion.
    pub fn note_earlier_deletion(config: &AclConfig, fs: &Arc<dyn Fs>, directory: &Path) -> Result<(), SecurityError> {
        if !config.manages_users() {
            return Ok(());
        }
        let Some(configured) = &config.init_user else { return Ok(()) };
        let mut file = UserFile::new(Arc::clone(fs), directory.to_owned());
        let users = file.load()?;
        let has_other_administrator = users.iter().any(|user| user.is_super);
        if has_other_administrator && users.get(&configured.access_key).is_none() {
            file.imported.insert(configured.access_key.clone());
            file.save(&users)?;
        }
        Ok(())
    }

    /// Whether the settings name this user as the administrator.
    fn is_configured(&self, name: &str) -> bool {
        self.config.init_user.as_ref().is_some_and(|configured| configured.access_key == name)
    }

    /// For a node whose first broker has this name: where its set of nodes differs from the cluster, the set's version
    /// applies.
    #[must_use]
    pub fn in_set(mut self, set: &str) -> Self {
        set.clone_into(&mut self.set);
        self.publish(Users::clone(&self.shared.load()));
        self
    }

    /// Fails and warns as [`open`](Self::open) would, but changes nothing.
    pub fn examine(
        config: &AclConfig,
        fs: &Arc<dyn Fs>,
        directory: &Path,
        warnings: &mut Vec<String>,
    ) -> Result<(), SecurityError> {
        let (mut file, nodes) = (UserFile::new(Arc::clone(fs), directory.to_owned()), NodeUsers::new(config)?);
        if config.manages_users() {
            completed(file.load()?, config, &nodes, &**fs, &mut file, warnings)?;
        }
        Ok(())
    }

    /// The settings that it was opened with.
    pub fn config(&self) -> &AclConfig {
        &self.config
    }

    /// The current snapshot. Cheap enough to take for every request.
    pub fn users(&self) -> impl Deref<Target = Arc<Users>> + use<> {
        self.users.load()
    }

    /// Applies a change on behalf of `caller`, and returns the name of the affected user. Blocks until it is on disk; only then do
    /// requests see it.
    pub fn apply(&self, change: &Change, caller: Option<&User>) -> Result<String, ChangeError> {
        if !self.config.manages_users() {
            return Err(ChangeError::Invalid(
                "this broker has no users: start it with authenticationEnabled=true".to_owned(),
            ));
        }
        let mut file = self.file.lock();
        self.updates.fetch_add(1, Ordering::AcqRel);
        let before = self.shared.load_full();
        let mut users = Users::clone(&before);
        let by_super_user = !self.config.authentication_enabled
            || caller.is_some_and(|caller| self.users().reauthenticate(caller).is_ok_and(|caller| caller.is_super));
        let name = change.apply(&mut users, by_super_user)?;
        self.nodes.complete(&mut users);
        // Any super user may be the administrator in the settings of another node.
        let was_administrator = before.get(&name).is_some_and(|user| user.is_super || self.is_configured(&name));
        if was_administrator && users.get(&name).is_none() {
            file.imported.insert(name.clone());
        }
        file.save(&users)?;
        self.publish(users);
        Ok(name)
    }

    /// Creates the administrator of the settings unless it exists or has been deleted, and returns its name if it was
    /// created. For a node that begins to keep a cluster's users, whose copy has replaced what it was opened with.
    /// Blocks.
    pub fn create_administrator(&self) -> Result<Option<String>, SecurityError> {
        let file = self.file.lock();
        let mut users = Users::clone(&self.shared.load());
        let Some(name) = add_administrator(&mut users, &self.config, &file, &mut Vec::new())? else { return Ok(None) };
        self.updates.fetch_add(1, Ordering::AcqRel);
        file.save(&users)?;
        self.publish(users);
        Ok(Some(name))
    }

    /// Whether the settings name an administrator that is no user here.
    pub fn lacks_administrator(&self) -> bool {
        let is_missing = |configured: &Credentials| self.shared.load().get(&configured.access_key).is_none();
        self.config.manages_users() && self.config.init_user.as_ref().is_some_and(is_missing)
    }

    fn publish(&self, users: Users) {
        let shared = Arc::new(users);
        let has_own_versions = shared.differences().any(|(_, set)| set == self.set);
        self.users.store(if has_own_versions { Arc::new(shared.as_in(&self.set)) } else { Arc::clone(&shared) });
        self.shared.store(shared);
        self.version.fetch_add(1, Ordering::Release);
    }

    /// How many changes there were since the start.
    pub fn version(&self) -> u64 {
        self.version.load(Ordering::Acquire)
    }

    /// The selected users with their policies, encrypted for the nodes' pair that `requester` signed with. The nodes' own users are
    /// not among them.
    ///
    /// # Errors
    /// This broker has no `innerClientAuthenticationCredentials`.
    pub fn export_users(&self, selection: &Selection, requester: &User) -> Result<ExportedUsers, SecurityError> {
        let part = {
            let file = self.file.lock();
            Part::select(selection, &self.shared.load(), &file.imported)
        };
        Ok(ExportedUsers { sealed: self.nodes.seal(json::to_vec(&part), requester)?, next: part.next() })
    }

    /// Makes the names that the master's [`export_users`](Self::export_users) covers equal to the master's, deletions included, and
    /// returns whether they differed. Blocks until that is on disk.
    ///
    /// # Errors
    /// It was sealed for another pair, and nothing has changed. Or the file cannot be written: the users apply all the same, and the next
    /// copy writes them.
    pub fn adopt_users(&self, sealed: &[u8]) -> Result<bool, SecurityError> {
        let part = parse(&self.nodes.unseal(sealed)?).map_err(unreadable)?;
        self.adopt(&mut self.file.lock(), part)
    }

    /// Records where a page of the [exported users](Self::export_users) of a further `set` differs from the cluster's.
    /// Blocks until that is on disk.
    pub fn note_differences(&self, set: &str, sealed: &[u8]) -> Result<(), SecurityError> {
        let Part { scope, content } = parse(&self.nodes.unseal(sealed)?).map_err(unreadable)?;
        let theirs = content.decode().map_err(unreadable)?.0.as_in(set);
        let file = self.file.lock();
        self.updates.fetch_add(1, Ordering::AcqRel);
        let before = self.shared.load_full();
        let mut users = Users::clone(&before);
        for name in before.by_name.keys().chain(before.differences.keys()).chain(theirs.by_name.keys()) {
            if scope.contains(name) && !before.get(name).is_some_and(|user| user.is_node) {
                let mut versions = users.versions(name);
                versions.insert(set.to_owned(), theirs.get(name).cloned());
                users.set_versions(name, versions);
            }
        }
        file.save(&users)?;
        self.publish(users);
        Ok(())
    }

    /// The user with which this node signs its requests to the others.
    pub fn own_user(&self) -> Option<&User> {
        self.nodes.pairs().first()
    }

    /// `users.json` for a backup, encrypted with the password of `requester`; [`unseal`](crate::unseal) reads it. Blocks.
    pub fn export_file(&self, requester: &User) -> Result<Vec<u8>, SecurityError> {
        let file = self.file.lock();
        seal(requester.password.expose(), encode(&self.shared.load(), &file.imported))
    }

    /// How many changes and copies there were since the start, including those that changed nothing.
    pub fn updates(&self) -> u64 {
        self.updates.load(Ordering::Acquire)
    }

    /// As [`adopt_users`](Self::adopt_users), for an export that was requested at this count of [`updates`](Self::updates). Returns
    /// `None` and adopts nothing if there was an update since, because that may be a later revocation.
    pub fn adopt_users_unless_updated(&self, sealed: &[u8], updates: u64) -> Result<Option<bool>, SecurityError> {
        let part = parse(&self.nodes.unseal(sealed)?).map_err(unreadable)?;
        let mut file = self.file.lock();
        (self.updates() == updates).then(|| self.adopt(&mut file, part)).transpose()
    }

    /// A text that differs whenever a user, a password or a policy does. It is keyed with a pair of the nodes, so that nobody else
    /// can try passwords against it. Blocks.
    ///
    /// # Errors
    /// This broker has no `innerClientAuthenticationCredentials`.
    pub fn digest(&self, requester: &User) -> Result<String, SecurityError> {
        Ok(keyed_digest(self.nodes.pair_for(requester)?, self.hash().as_ref()))
    }

    /// Whether the users are those of which another node gave this [`digest`](Self::digest). Blocks.
    pub fn has_digest(&self, digest: &str) -> bool {
        let hash = self.hash();
        self.nodes.pairs().iter().any(|pair| keyed_digest(pair, hash.as_ref()) == digest)
    }

    fn hash(&self) -> Digest {
        let (mut cached, version) = (self.hash.lock(), self.version());
        let current = cached.filter(|(of, _)| *of == version).map(|(_, hash)| hash);
        let hash = current.unwrap_or_else(|| digest(&SHA256, &encode(&self.shared.load(), &BTreeSet::new())));
        *cached = Some((version, hash));
        hash
    }

    fn adopt(&self, file: &mut UserFile, Part { scope, content }: Part) -> Result<bool, SecurityError> {
        let (mut users, mut imported) = content.decode().map_err(unreadable)?;
        self.updates.fetch_add(1, Ordering::AcqRel);
        let before = self.shared.load_full();
        let kept = before.stored().filter(|user| !scope.contains(&user.name));
        users.by_name.extend(kept.map(|user| (user.name.clone(), Arc::clone(user))));
        let kept = before.differences.iter().filter(|(name, _)| !scope.contains(name));
        users.differences.extend(kept.map(|(name, versions)| (name.clone(), versions.clone())));
        // The master may not know that this node's administrator was deleted.
        imported.extend(file.imported.iter().filter(|name| !scope.contains(name) || self.is_configured(name)).cloned());
        self.nodes.complete(&mut users);
        if !file.is_outdated && imported == file.imported && encode_part(&users, &scope) == encode_part(&before, &scope)
        {
            return Ok(false);
        }
        // The master has it on disk, and a disk that fails or hangs here must not hold up a revocation.
        (file.imported, file.is_outdated) = (imported, true);
        self.publish(users);
        file.write(&encode(&self.shared.load(), &file.imported))?;
        file.is_outdated = false;
        Ok(true)
    }
}

/// The users in `scope`, for a comparison whose cost does not grow with the others.
fn encode_part(users: &Users, scope: &Scope) -> Vec<u8> {
    let mut part = users.clone();
    part.by_name.retain(|name, _| scope.contains(name));
    part.differences.retain(|name, _| scope.contains(name));
    encode(&part, &BTreeSet::new())
}

fn keyed_digest(pair: &User, hash: &[u8]) -> String {
    let tag = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, pair.password.expose().as_bytes()), hash);
    hex(tag.as_ref())
}

/// A digest of what holds no secret.
pub fn digest_of(bytes: &[u8]) -> String {
    hex(digest(&SHA256, bytes).as_ref())
}

fn hex(bytes: &[u8]) -> String {
    bytes
        .iter()
        .flat_map(|byte| [byte >> 4, byte & 15])
        .filter_map(|digit| char::from_digit(digit.into(), 16))
        .collect()
}

fn unreadable(cause: String) -> SecurityError {
    SecurityError::Settings(format!("the master's users cannot be read: {cause}"))
}

fn initial_users(
    config: &AclConfig,
    nodes: &NodeUsers,
    fs: &dyn Fs,
    file: &mut UserFile,
    warnings: &mut Vec<String>,
) -> Result<Users, SecurityError> {
    let loaded = file.load()?;
    let users = completed(loaded.clone(), config, nodes, fs, file, warnings)?;
    // Also when nothing changed: a file restored from a backup may be readable by others. A full disk must not prevent that start.
    match file.save(&users) {
        Err(error) if users.stored().all(|user| loaded.get(&user.name).is_some()) => warnings.push(error.to_string()),
        saved => saved?,
    }
    Ok(users)
}

/// The stored users with those of the settings and of the ACL file. It writes nothing.
fn completed(
    mut users: Users,
    config: &AclConfig,
    nodes: &NodeUsers,
    fs: &dyn Fs,
    file: &mut UserFile,
    warnings: &mut Vec<String>,
) -> Result<Users, SecurityError> {
    add_administrator(&mut users, config, file, warnings)?;
    if let Some(accounts) = plain_acl::read_accounts(config, fs, warnings)? {
        import(&accounts, &mut users, file, warnings);
    }
    warnings.extend(users.iter().filter_map(|user| nodes.contradiction(user)));
    nodes.complete(&mut users);
    if config.authentication_enabled && users.by_name.is_empty() {
        return Err(SecurityError::Settings(
            r#"authentication is enabled, but there is no user: set initAuthenticationUser={"username":"...","password":"..."}"#.to_owned(),
        ));
    }
    Ok(users)
}

/// Returns its name if it has added the administrator of the settings.
fn add_administrator(
    users: &mut Users,
    config: &AclConfig,
    file: &UserFile,
    warnings: &mut Vec<String>,
) -> Result<Option<String>, SecurityError> {
    let administrators = Users::administrators(&config.init_user).map_err(SecurityError::Settings)?;
    let Some(configured) = administrators.iter().next() else { return Ok(None) };
    let name = &configured.name;
    match users.get(name) {
        Some(user) if user.password == configured.password => {}
        Some(_) => {
            warnings.push(format!("User:{name} keeps its stored password, which differs from the one in the settings"));
        }
        None if file.imported.contains(name) => warnings.push(format!(
            "User:{name} has been deleted, so the settings do not create it again: remove it from them, or give it a new name"
        )),
        None => {
            users.insert(User::clone(configured));
            return Ok(Some(name.clone()));
        }
    }
    Ok(None)
}

/// Each account is imported once. Later edits of its file have no effect, which the operator has to know.
fn import(accounts: &Users, users: &mut Users, file: &mut UserFile, warnings: &mut Vec<String>) {
    if accounts.iter().any(|account| !account.is_super && !file.imported.contains(&account.name)) {
        warnings.push(plain_acl::NOT_GRANTED.to_owned());
    }
    for account in accounts.iter() {
        let has_its_rules = |user: &User| user.rules == account.rules || user.rules == account.rules.without_get();
        let is_new = file.imported.insert(account.name.clone());
        match users.get(&account.name) {
            None if is_new => users.insert(User::clone(account)),
            Some(user) if user.password == account.password && user.is_super == account.is_super && has_its_rules(user) => {}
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
