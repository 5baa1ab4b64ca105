//! The users with which the replicas of a broker sign: `innerClientAuthenticationCredentials` and its `alsoAccept`.
//!
//! They come from each node's own settings, so a pair ends on a node as soon as that node starts without it.

use crate::config::{AclConfig, Credentials};
use crate::error::SecurityError;
use crate::sealed::{seal, unseal};
use crate::user::{User, Users};

#[derive(Debug)]
pub(crate) struct NodeUsers {
    /// The first one signs.
    pairs: Vec<User>,
    /// The name in `initAuthenticationUser`.
    administrator: Option<String>,
}

impl NodeUsers {
    pub(crate) fn new(config: &AclConfig) -> Result<Self, SecurityError> {
        let pairs = config.inner_credentials.iter().filter(|_| config.manages_users()).flat_map(Credentials::pairs);
        let user = |pair: &Credentials| {
            let mut user = User::new(&pair.access_key, &pair.secret_key, true).map_err(SecurityError::Settings)?;
            user.is_node = true;
            Ok(user)
        };
        let administrator = config.init_user.as_ref().map(|user| user.access_key.clone());
        Ok(Self { pairs: pairs.map(user).collect::<Result<_, _>>()?, administrator })
    }

    /// Puts the nodes' users into `users`, in place of their stored copies. A user that [`Self::yields_to`] keeps the name.
    pub(crate) fn complete(&self, users: &mut Users) {
        users.namesakes.clear();
        for node in &self.pairs {
            if users.get(&node.name).is_some_and(|user| user.is_node || !self.yields_to(user)) {
                users.by_name.remove(&node.name);
            }
        }
        for node in &self.pairs {
            if users.get(&node.name).is_none_or(|user| user.is_node) {
                users.insert_beside(node.clone());
            }
        }
    }

    /// Whether a stored user with a node's name is somebody's account, and not the copy that earlier releases stored. The settings
    /// must neither promote an application's user, nor revive a password that an administrator has replaced.
    fn yields_to(&self, stored: &User) -> bool {
        let is_as_configured = stored.is_enabled && self.has_password_of(stored);
        !stored.is_super || (self.administrator.as_ref() == Some(&stored.name) && !is_as_configured)
    }

    fn has_password_of(&self, user: &User) -> bool {
        self.pairs.iter().any(|node| node.name == user.name && node.password == user.password)
    }

    /// A warning if `stored` has a node's name, but is not the same user.
    pub(crate) fn contradiction(&self, stored: &User) -> Option<String> {
        let name = &self.pairs.iter().find(|node| node.name == stored.name)?.name;
        if self.yields_to(stored) {
            Some(format!(
                "User:{name} keeps its stored password and rights, which differ from innerClientAuthenticationCredentials, so \
                 replicas cannot connect to this broker: use a separate name for the nodes"
            ))
        } else {
            (!self.has_password_of(stored)).then(|| {
                format!(
                    "the stored password of User:{name} is replaced by the one in innerClientAuthenticationCredentials"
                )
            })
        }
    }

    pub(crate) fn pairs(&self) -> &[User] {
        &self.pairs
    }

    /// The pair that `requester` signed with, or else this node's own: other super users must not read passwords.
    pub(crate) fn pair_for<'a>(&'a self, requester: &'a User) -> Result<&'a User, SecurityError> {
        Some(requester).filter(|user| user.is_node).or(self.pairs.first()).ok_or_else(no_shared_pair)
    }

    pub(crate) fn seal(&self, bytes: Vec<u8>, requester: &User) -> Result<Vec<u8>, SecurityError> {
        seal(self.pair_for(requester)?.password.expose(), bytes)
    }

    /// Tries both pairs, because the keeper seals for the pair of the node that has relayed the request.
    pub(crate) fn unseal(&self, sealed: &[u8]) -> Result<String, SecurityError> {
        self.pairs.iter().find_map(|node| unseal(node.password.expose(), sealed)).ok_or_else(no_shared_pair)
    }
}

fn no_shared_pair() -> SecurityError {
    SecurityError::Settings(
        "users cannot be copied: all replicas need the same innerClientAuthenticationCredentials".to_owned(),
    )
}
