//! Users, and the decisions about their requests.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use rocketmq_codec::body::{AclInfo, Secret, UserInfo};
use rocketmq_codec::{Refusal, Signer, excerpt, response_code};

use crate::config::{AclConfig, Credentials};
use crate::differences::Versions;
use crate::policy::{Decision, Rules};
use crate::resource::{Actions, Resource};
use crate::text_file::by_name;

const MAX_NAME_BYTES: usize = 255;
const MAX_PASSWORD_BYTES: usize = 1024;

/// Why a request is refused. Clients see the text.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Denied {
    /// It names no user.
    #[error("authentication failed: the request is not signed; give the client an access key and a secret key")]
    Unsigned,
    /// One text for both causes, so that a stranger cannot find out which users exist.
    #[error(
        "authentication failed for User:{0}: unknown user or wrong signature; check the access key and the secret key"
    )]
    BadCredentials(String),
    /// The password is right, but the user is disabled.
    #[error("authentication failed: User:{0} is disabled")]
    Disabled(String),
    /// No rule allows it. The text starts like Apache's.
    #[error("User:{user} has no permission to access {resource} from {address}, {} {actions}",
        if *is_explicit { "a policy denies" } else { "no policy allows" })]
    Forbidden {
        /// The user's name.
        user: String,
        /// Such as `Topic:Orders`.
        resource: String,
        /// Any of these would be enough.
        actions: Actions,
        /// Where the request came from.
        address: IpAddr,
        /// Whether a Deny rule decided.
        is_explicit: bool,
    },
    /// No rule could allow it.
    #[error("User:{user} has no permission to access {resource}: it is internal, so {actions} needs a super user")]
    NeedsSuperUser {
        /// The user's name.
        user: String,
        /// Such as `Topic:SCHEDULE_TOPIC_XXXX`.
        resource: String,
        /// What the request would do.
        actions: Actions,
    },
}

impl Denied {
    /// As it may be logged. A client with swapped keys sends a secret as its name, perhaps that of another server.
    #[must_use]
    pub fn redacted(&self, may_log: impl FnOnce(&str) -> bool) -> Self {
        match self {
            // An eighth of it helps to find the client.
            Self::BadCredentials(name) if !may_log(name) => {
                Self::BadCredentials(format!("{name:.shown$}***", shown = (name.chars().count() / 8).min(4)))
            }
            denied => denied.clone(),
        }
    }
}

impl From<Denied> for Refusal {
    fn from(denied: Denied) -> Self {
        Self::new(response_code::NO_PERMISSION, denied.to_string())
    }
}

/// One version of a user. A change creates a new one.
#[derive(Debug, Clone)]
pub struct User {
    pub(crate) name: String,
    /// Apache's signature is an HMAC with the password as its key, so a one-way hash cannot replace it.
    pub(crate) password: Secret,
    key: Signer,
    pub(crate) is_super: bool,
    pub(crate) is_enabled: bool,
    pub(crate) rules: Rules,
    /// It is a pair of `innerClientAuthenticationCredentials`, and is neither stored nor replicated.
    pub(crate) is_node: bool,
}

impl User {
    /// An enabled user without rules.
    pub(crate) fn new(name: &str, password: &Secret, is_super: bool) -> Result<Self, String> {
        if name.is_empty() || name != name.trim() || name.len() > MAX_NAME_BYTES || name.contains(char::is_control) {
            return Err(format!(
                "a user name has 1 to {MAX_NAME_BYTES} bytes, no control characters and no spaces around it"
            ));
        }
        if password.expose().trim().is_empty() || password.expose().len() > MAX_PASSWORD_BYTES {
            return Err(format!("User:{name} needs a password of 1 to {MAX_PASSWORD_BYTES} bytes"));
        }
        let key = Signer::new(name, password.expose(), None);
        Ok(Self {
            name: name.to_owned(),
            password: password.clone(),
            key,
            is_super,
            is_enabled: true,
            rules: Rules::default(),
            is_node: false,
        })
    }

    pub(crate) fn from_info(info: &UserInfo) -> Result<Self, String> {
        Self::new(&info.username, &info.password.clone().unwrap_or_default(), false)?.updated(info)
    }

    /// This user with the members that `info` has.
    pub(crate) fn updated(&self, info: &UserInfo) -> Result<Self, String> {
        let flag = |text: &Option<String>, what: &str, [yes, no]: [&str; 2], current: bool| {
            by_name(&[("", current), (yes, true), (no, false)], text.as_deref().unwrap_or_default())
                .ok_or_else(|| format!("{what} must be {yes} or {no}"))
        };
        let is_super = flag(&info.user_type, "userType", ["Super", "Normal"], self.is_super)?;
        let is_enabled = flag(&info.user_status, "userStatus", ["enable", "disable"], self.is_enabled)?;
        let password =
            info.password.as_ref().filter(|password| !password.expose().is_empty()).unwrap_or(&self.password);
        Ok(Self { is_enabled, rules: self.rules.clone(), ..Self::new(&self.name, password, is_super)? })
    }

    /// The access key.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Whether it may do everything.
    pub fn is_super(&self) -> bool {
        self.is_super
    }

    /// Whether it is the user with which the nodes sign their requests to each other.
    pub fn is_node(&self) -> bool {
        self.is_node
    }

    /// Whether it may sign in.
    pub fn is_enabled(&self) -> bool {
        self.is_enabled
    }

    /// Whether what it may do depends on where it connects from.
    pub fn depends_on_address(&self) -> bool {
        !self.is_super && self.rules.name_addresses()
    }

    /// Checks that the user may do one of `actions` to `resource` from `address`.
    pub fn authorize(&self, resource: Resource<'_>, actions: Actions, address: IpAddr) -> Result<(), Denied> {
        if self.is_super {
            return Ok(());
        }
        // A dual-stack listener reports IPv4 peers as ::ffff:a.b.c.d.
        let address = address.to_canonical();
        match self.rules.decide(resource, actions, address) {
            Some(Decision::Allow) => Ok(()),
            decision => {
                let (user, resource) = (self.name.clone(), resource.to_string());
                Err(Denied::Forbidden { user, resource, actions, address, is_explicit: decision.is_some() })
            }
        }
    }

    /// The user without its password.
    pub fn info(&self) -> UserInfo {
        UserInfo {
            password: None,
            user_status: Some(if self.is_enabled { "enable" } else { "disable" }.to_owned()),
            user_type: Some(if self.is_super { "Super" } else { "Normal" }.to_owned()),
            username: self.name.clone(),
        }
    }

    /// The user with its password, if `caller` may read that. The nodes' own user may, because it copies all passwords anyway.
    pub fn info_for(&self, caller: &Self, config: &AclConfig) -> UserInfo {
        let may_read = !self.is_node && (caller.is_node || caller.is_super && config.super_users_read_passwords);
        UserInfo { password: may_read.then(|| self.password.clone()), ..self.info() }
    }

    /// Its rules whose resource contains `resource_filter`; `None` if there are none.
    pub fn acl(&self, resource_filter: &str) -> Option<AclInfo> {
        let policies = self.rules.info(resource_filter);
        (!policies.is_empty()).then(|| AclInfo { policies, subject: format!("User:{}", self.name) })
    }
}

/// A snapshot of all users.
#[derive(Debug, Clone, Default)]
pub struct Users {
    pub(crate) by_name: BTreeMap<String, Arc<User>>,
    /// Users from the settings whose name is in `by_name` with another password.
    pub(crate) namesakes: Vec<Arc<User>>,
    /// The [versions of additional node sets](crate::differences), by the name of the user.
    pub(crate) differences: BTreeMap<String, Versions>,
}

impl Users {
    /// Super users that live in the settings only. The error says what is wrong with a name or password.
    pub fn administrators<'a>(credentials: impl IntoIterator<Item = &'a Credentials>) -> Result<Self, String> {
        let mut users = Self::default();
        for pair in credentials.into_iter().flat_map(Credentials::pairs) {
            users.insert_beside(User::new(&pair.access_key, &pair.secret_key, true)?);
        }
        Ok(users)
    }

    /// The user called `name`, if `verify` accepts the request's signature with that user's key.
    pub fn authenticate(&self, name: Option<&str>, verify: impl Fn(&Signer) -> bool) -> Result<&Arc<User>, Denied> {
        let name = name.ok_or(Denied::Unsigned)?;
        let user = self.get(name);
        // An unknown user takes as long as a wrong password.
        let is_verified = match user {
            Some(user) => verify(&user.key),
            None => std::hint::black_box(verify(&Signer::new("", "", None))),
        };
        enabled(
            name,
            user.filter(|_| is_verified)
                .or_else(|| self.namesakes.iter().find(|user| user.name == name && verify(&user.key))),
        )
    }

    /// The current version of a user that authenticated earlier, if the same password would still be accepted.
    pub fn reauthenticate(&self, earlier: &User) -> Result<&Arc<User>, Denied> {
        let mut versions = self.get(&earlier.name).into_iter().chain(&self.namesakes);
        enabled(&earlier.name, versions.find(|user| user.name == earlier.name && user.password == earlier.password))
    }

    /// Whether an access key may be logged: it names a user, and is nobody's password.
    pub fn may_log(&self, access_key: &str) -> bool {
        self.get(access_key).is_some()
            && self.iter().chain(&self.namesakes).all(|user| user.password.expose() != access_key)
    }

    /// The user with this name.
    pub fn get(&self, name: &str) -> Option<&Arc<User>> {
        self.by_name.get(name)
    }

    /// The user that a subject such as `User:alice` names. The error says why there is none.
    pub fn subject(&self, subject: &str) -> Result<&Arc<User>, String> {
        match subject.split_once(':') {
            Some((kind, name)) if kind.eq_ignore_ascii_case("User") => {
                self.get(name).ok_or_else(|| format!("User:{} does not exist", excerpt(name)))
            }
            _ => Err(format!("\"{}\" is not a subject: use User:name", excerpt(subject))),
        }
    }

    /// All users, sorted by name.
    pub fn iter(&self) -> impl Iterator<Item = &Arc<User>> {
        self.by_name.values()
    }

    pub(crate) fn insert(&mut self, user: User) {
        self.by_name.insert(user.name.clone(), Arc::new(user));
    }

    /// Inserts a user without replacing one of the same name: both passwords are accepted then.
    pub(crate) fn insert_beside(&mut self, user: User) {
        if self.get(&user.name).is_some() { self.namesakes.push(Arc::new(user)) } else { self.insert(user) }
    }

    /// The users that belong in `users.json`.
    pub(crate) fn stored(&self) -> impl Iterator<Item = &Arc<User>> {
        self.iter().filter(|user| !user.is_node)
    }
}

fn enabled<'a>(name: &str, user: Option<&'a Arc<User>>) -> Result<&'a Arc<User>, Denied> {
    match user {
        Some(user) if user.is_enabled => Ok(user),
        Some(_) => Err(Denied::Disabled(name.to_owned())),
        None => Err(Denied::BadCredentials(format!("{name:.MAX_NAME_BYTES$}"))),
    }
}
