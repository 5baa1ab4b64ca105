//! Administrative changes to users and policies (`AuthenticationMetadataManagerImpl`, `AuthorizationMetadataManagerImpl`).

use std::fmt;
use std::sync::Arc;

use rocketmq_codec::body::{AclInfo, Secret, UserInfo};
use rocketmq_codec::json;

use crate::differences::Versions;
use crate::error::SecurityError;
use crate::policy::{PolicyType, Rule};
use crate::resource::Pattern;
use crate::user::{User, Users};
use crate::user_file::StoredUser;

/// A user with its policies, as JSON. A slave gets it in one frame.
const MAX_USER_BYTES: usize = 8 * 1024 * 1024;

/// A change. Its `Display` form is for the audit log and has no password.
#[derive(Debug, Clone)]
pub enum Change {
    /// Fails if the user exists.
    CreateUser(UserInfo),
    /// Changes the members that are present.
    UpdateUser(UserInfo),
    /// Deletes a user with its policies. An unknown user is not an error.
    DeleteUser(String),
    /// Adds rules, which replace those for the same resources.
    PutAcl(AclInfo),
    /// Deletes rules. Fails if none matches, so that a typo does not look like a revocation.
    DeleteAcl {
        /// `User:name`.
        subject: String,
        /// With `resource`: only the rules of this type. Default: the Custom ones, or else the Default ones.
        policy_type: Option<String>,
        /// Default: all rules of the user.
        resource: Option<String>,
    },
    /// Ends the differences between the sets of a cluster in one user.
    Choose {
        /// The user's name.
        username: String,
        /// The set whose version all get. Default: the cluster's.
        set: Option<String>,
    },
}

/// Why a change was not applied.
#[derive(Debug, thiserror::Error)]
pub enum ChangeError {
    /// It is malformed, or conflicts with the existing users.
    #[error("{0}")]
    Invalid(String),
    /// The user that it would create exists.
    #[error("User:{0} already exists")]
    Exists(String),
    /// The user or the policy that it names does not exist.
    #[error("{0}")]
    NotFound(String),
    /// It concerns a super user, and the caller is not one.
    #[error("only a super user can create, change or delete the super user User:{0}")]
    NeedsSuperUser(String),
    /// It could not be made durable.
    #[error(transparent)]
    Storage(#[from] SecurityError),
}

impl From<String> for ChangeError {
    fn from(cause: String) -> Self {
        Self::Invalid(cause)
    }
}

impl User {
    /// Whether this is its password.
    ///
    /// # Errors
    /// It is a super user, and the caller is not.
    pub fn has_password(&self, password: &Secret, by_super_user: bool) -> Result<bool, ChangeError> {
        if self.is_super && !by_super_user {
            return Err(ChangeError::NeedsSuperUser(self.name.clone()));
        }
        Ok(self.password == *password)
    }

    /// Whether creating a user from `info` would give one with this password, type and status.
    pub fn is_as_created(&self, info: &UserInfo, by_super_user: bool) -> bool {
        let is_same = |new: User| {
            (&new.password, new.is_super, new.is_enabled) == (&self.password, self.is_super, self.is_enabled)
        };
        // A caller must not be able to guess the password of a super user, whom it could not change either.
        !self.is_node && (by_super_user || !self.is_super) && User::from_info(info).is_ok_and(is_same)
    }
}

impl Change {
    /// The name of the user that it concerns.
    pub fn user_name(&self) -> &str {
        match self {
            Self::CreateUser(UserInfo { username, .. })
            | Self::UpdateUser(UserInfo { username, .. })
            | Self::DeleteUser(username)
            | Self::Choose { username, .. } => username,
            Self::PutAcl(AclInfo { subject, .. }) | Self::DeleteAcl { subject, .. } => {
                subject.split_once(':').map_or(subject, |(_, name)| name)
            }
        }
    }

    /// Returns the name of the affected user.
    pub(crate) fn apply(&self, users: &mut Users, by_super_user: bool) -> Result<String, ChangeError> {
        let name = self.user_name().to_owned();
        let before = users.versions(&name);
        let (next, others) = self.results(users, &before)?;
        let mut versions =
            users.get(&name).into_iter().chain(&next).chain(before.values().chain(others.values()).flatten());
        if !by_super_user && versions.any(|user| user.is_super) {
            return Err(ChangeError::NeedsSuperUser(name));
        }
        if users.get(&name).is_some_and(|user| user.is_node) {
            return Err(ChangeError::Invalid(format!(
                "User:{name} is the nodes' own user and comes from their settings: to replace it, rotate \
                 innerClientAuthenticationCredentials or nameServerCredentials"
            )));
        }
        let has_administrator = |users: &Users| users.iter().any(|user| user.is_super && user.is_enabled);
        let had_administrator = has_administrator(users);
        match next {
            Some(user) => drop(users.by_name.insert(name.clone(), user)),
            None => drop(users.by_name.remove(&name)),
        }
        users.set_versions(&name, others);
        if had_administrator && !has_administrator(users) {
            return Err(ChangeError::Invalid(format!(
                "User:{name} is the last enabled super user: create another one first"
            )));
        }
        Ok(name)
    }

    /// The cluster's next version of the user, and those of the sets that differ. It is enough that the change applies
    /// to one of them, so that a user which only one set has can be revoked. But no set gets a user that the cluster
    /// has with another password.
    fn results(&self, users: &Users, before: &Versions) -> Result<(Option<Arc<User>>, Versions), ChangeError> {
        let of_cluster = self.result(users);
        if matches!(self, Self::Choose { .. }) {
            return Ok((of_cluster?, Versions::new()));
        }
        let mut others = before.clone();
        let mut applies_to_a_set = false;
        for version in others.values_mut() {
            let mut alone = Users::default();
            alone.by_name.extend(version.iter().map(|user| (user.name.clone(), Arc::clone(user))));
            if let Ok(next) = self.result(&alone) {
                *version = next;
                applies_to_a_set = true;
            }
        }
        match of_cluster {
            Err(_) if applies_to_a_set && !matches!(self, Self::CreateUser(_)) => {
                Ok((users.get(self.user_name()).cloned(), others))
            }
            of_cluster => Ok((of_cluster?, others)),
        }
    }

    /// The next version of the user among `users`.
    fn result(&self, users: &Users) -> Result<Option<Arc<User>>, ChangeError> {
        let existing = |subject: &str| users.subject(subject).map_err(ChangeError::NotFound);
        let user = match self {
            Self::DeleteUser(_) => return Ok(None),
            Self::Choose { username, set: None } => return Ok(users.get(username).cloned()),
            Self::Choose { username, set: Some(set) } => {
                return Ok(users.versions(username).remove(set).unwrap_or_else(|| users.get(username).cloned()));
            }
            Self::CreateUser(info) if users.get(&info.username).is_some() => {
                return Err(ChangeError::Exists(info.username.clone()));
            }
            Self::CreateUser(info) => User::from_info(info)?,
            Self::UpdateUser(info) => existing(&format!("User:{}", info.username))?.updated(info)?,
            Self::PutAcl(acl) => {
                let mut user = User::clone(existing(&acl.subject)?);
                let rules = Rule::parse_all(&acl.policies)?;
                if rules.is_empty() {
                    return Err(ChangeError::Invalid("the request has no policy entries".to_owned()));
                }
                user.rules.put(rules);
                if json::to_vec(&StoredUser::of(&user)).len() > MAX_USER_BYTES {
                    return Err(ChangeError::Invalid(format!(
                        "the policies of {} would exceed {MAX_USER_BYTES} bytes; use prefixes",
                        acl.subject
                    )));
                }
                user
            }
            Self::DeleteAcl { subject, policy_type, resource } => {
                let mut user = User::clone(existing(subject)?);
                let removed = match resource.as_deref().map(Pattern::parse).transpose()? {
                    None => user.rules.remove(|_| true),
                    Some(pattern) => {
                        let mut remove =
                            |wanted| user.rules.remove(|rule| rule.policy_type == wanted && rule.pattern == pattern);
                        remove(PolicyType::parse(policy_type.as_deref())?)
                            || (policy_type.is_none() && remove(PolicyType::Default))
                    }
                };
                if !removed {
                    return Err(ChangeError::NotFound(format!(
                        "{subject} has no policy for {}",
                        resource.as_deref().unwrap_or("any resource")
                    )));
                }
                user
            }
        };
        Ok(Some(Arc::new(user)))
    }
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::CreateUser(info) | Self::UpdateUser(info) => {
                let verb = if matches!(self, Self::CreateUser(_)) { "created" } else { "updated" };
                let password = info.password.as_ref().map(|_| "new password");
                let members: Vec<_> =
                    [info.user_type.as_deref(), info.user_status.as_deref(), password].into_iter().flatten().collect();
                write!(f, "{verb} User:{} ({})", info.username, members.join(", "))
            }
            Self::DeleteUser(name) => write!(f, "deleted User:{name}"),
            Self::Choose { username, set } => {
                write!(f, "chose User:{username} as {} has it", set.as_deref().unwrap_or("the first set"))
            }
            Self::PutAcl(acl) => {
                write!(f, "set policies of {}", acl.subject)?;
                acl.policies.iter().flat_map(|policy| &policy.entries).try_for_each(|entry| {
                    write!(f, "; {} {} on {}", entry.decision, entry.actions.join(","), entry.resource)?;
                    if entry.source_ips.is_empty() { Ok(()) } else { write!(f, " from {}", entry.source_ips.join(",")) }
                })
            }
            Self::DeleteAcl { subject, resource, .. } => {
                write!(f, "deleted the policies of {subject} for {}", resource.as_deref().unwrap_or("all resources"))
            }
        }
    }
}
