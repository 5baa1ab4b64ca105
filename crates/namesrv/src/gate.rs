//! Access control. Lookups are open, as on Apache's name server; with credentials configured, all else needs them.

use std::sync::{Arc, OnceLock};

use rocketmq_auth::{
    AccessControl, Actions, AuditKind, AuditLine, AuditLog, Denied, Party, Resource, SecurityConfig, SecurityError,
    Users,
};
use rocketmq_codec::{Command, request_code, response_code};
use rocketmq_controller::RAFT_REQUEST;
use rocketmq_remoting::reply::{Handled, Refusal};
use rocketmq_remoting::{Connection, Trust};

pub(crate) struct Gate {
    /// `None`: no request needs credentials.
    administrators: Option<Users>,
    /// The users of the broker in this process, and the name of its cluster.
    pub(crate) broker_users: OnceLock<(Arc<AccessControl>, String)>,
    audit: Arc<AuditLog>,
}

impl Gate {
    pub(crate) fn new(config: &SecurityConfig, audit: Arc<AuditLog>) -> Result<Self, SecurityError> {
        let is_enabled = config.acl.authentication_enabled;
        let credentials: Vec<_> =
            config.acl.administrators().filter(|_| is_enabled).chain(&config.name_server_credentials).collect();
        if is_enabled && credentials.is_empty() {
            return Err(SecurityError::Settings(
                "authentication is enabled, but the name server has no user: set namesrvCredentials".to_owned(),
            ));
        }
        let administrators = (!credentials.is_empty()).then(|| Users::administrators(credentials));
        Ok(Self {
            administrators: administrators.transpose().map_err(SecurityError::Settings)?,
            broker_users: OnceLock::new(),
            audit,
        })
    }

    pub(crate) fn requires_credentials(&self) -> bool {
        self.administrators.is_some()
    }

    pub(crate) fn check(&self, from: &Connection, request: &Command<'_>) -> Handled {
        self.check_credentials(from, request)?;
        // A node may have begun with a lookup.
        if is_routine(request) {
            from.identify_node();
        }
        Ok(())
    }

    /// Whose a connection is, by its first request. `None` if that is no lookup and lacks credentials.
    pub(crate) fn sender(&self, from: &Connection, request: &Command<'_>) -> Option<Party> {
        let is_trusted = self.administrators.as_ref().is_none_or(|it| self.authenticate(it, from, request).is_ok());
        // Brokers ask a controller for the leader and for their role first.
        let is_of_node = is_routine(request)
            || [request_code::CONTROLLER_GET_METADATA_INFO, request_code::CONTROLLER_GET_REPLICA_INFO]
                .contains(&request.code);
        if is_trusted && is_of_node {
            return Some(Party::Nodes);
        }
        // A lookup needs no signature, but one that it has tells apart the teams behind one address.
        let users = self.broker_users.get().map(|(access, _)| access.users());
        let user = users.as_ref().and_then(|it| it.authenticate(request.access_key(), |key| key.verify(request)).ok());
        (is_trusted || is_lookup(request.code)).then(|| Party::of(user.map(|user| user.name()), from.peer().ip()))
    }

    fn authenticate(&self, administrators: &Users, from: &Connection, request: &Command<'_>) -> Result<(), Denied> {
        let checked = administrators.authenticate(request.access_key(), |key| key.verify(request)).map(drop);
        checked.or_else(|denied| self.check_broker_user(from, request).unwrap_or(Err(denied)))
    }

    fn check_credentials(&self, from: &Connection, request: &Command<'_>) -> Handled {
        let Some(administrators) = &self.administrators else { return Ok(()) };
        if is_lookup(request.code) {
            from.raise_trust(Trust::Anonymous);
            return Ok(());
        }
        let (name, peer) = (request_code::name(request.code).unwrap_or("an unknown request"), from.peer());
        if let Err(denied) = self.authenticate(administrators, from, request) {
            self.audit
                .record(AuditKind::Refusal, || AuditLine::denied(name, peer, &self.redact(administrators, &denied)));
            let mut remark = format!("the name server requires credentials for {name}: {denied}");
            if request.code == request_code::REGISTER_BROKER {
                remark.push_str("; give both the same ROCKETMQ_NAMESRV_ACCESS_KEY and ROCKETMQ_NAMESRV_SECRET_KEY");
            }
            return Err(Refusal::new(response_code::NO_PERMISSION, remark));
        }
        from.raise_trust(Trust::Authenticated);
        if !is_routine(request) {
            self.audit.record(AuditKind::Change, || {
                let kinds = [("topic", "Topic:"), ("brokerName", "Broker:"), ("key", "Key:")];
                let named = kinds.iter().find_map(|(field, kind)| Some((*kind, request.ext.get(field)?)));
                let (user, target) =
                    (request.access_key().unwrap_or_default(), named.map_or("the settings", |it| it.1));
                let resource = named.map(|(kind, name)| format!("{kind}{name}")).unwrap_or_default();
                let line = AuditLine::new(name, format!("User:{user} from {peer} requested {name} for {target}"));
                AuditLine { user: user.to_owned(), resource, ..line }
            });
        }
        Ok(())
    }

    /// `None` if there are no such users.
    fn check_broker_user(&self, from: &Connection, request: &Command<'_>) -> Option<Result<(), Denied>> {
        let (access, cluster) = self.broker_users.get().filter(|(access, _)| access.config().authentication_enabled)?;
        let (resource, actions) = match request.code {
            request_code::DELETE_TOPIC_IN_NAMESRV => {
                (Resource::topic(request.ext.get("topic").unwrap_or_default()), Actions::DELETE)
            }
            request_code::GET_NAMESRV_CONFIG | request_code::GET_CONTROLLER_CONFIG => {
                (Resource::cluster(cluster), Actions::GET)
            }
            _ => (Resource::cluster(cluster), Actions::UPDATE),
        };
        let users = access.users();
        let user = users.authenticate(request.access_key(), |key| key.verify(request));
        Some(user.and_then(|user| user.authorize(resource, actions, from.peer().ip())))
    }

    fn redact(&self, administrators: &Users, denied: &Denied) -> Denied {
        let broker_users = self.broker_users.get().map(|(access, _)| access.users());
        denied.redacted(|name| administrators.may_log(name) || broker_users.is_some_and(|users| users.may_log(name)))
    }
}

/// An allow list, so that a request that is added later needs credentials by default.
fn is_lookup(code: i32) -> bool {
    use request_code::*;
    matches!(
        code,
        GET_ROUTEINFO_BY_TOPIC
            | GET_BROKER_CLUSTER_INFO
            | GET_BROKER_MEMBER_GROUP
            | GET_ALL_TOPIC_LIST_FROM_NAMESERVER
            | GET_TOPICS_BY_CLUSTER
            | GET_SYSTEM_TOPIC_LIST_FROM_NS
            | GET_UNIT_TOPIC_LIST
            | GET_HAS_UNIT_SUB_TOPIC_LIST
            | GET_HAS_UNIT_SUB_UNUNIT_TOPIC_LIST
            | CONTROLLER_GET_METADATA_INFO
            | CONTROLLER_GET_STATUS
            | CONTROLLER_GET_REPLICA_INFO
            | CONTROLLER_GET_SYNC_STATE_DATA
            | GET_KV_CONFIG
            | GET_KVLIST_BY_NAMESPACE
    )
}

/// Requests that are not an administrator's change.
fn is_routine(request: &Command<'_>) -> bool {
    use request_code::*;
    if request.code == CONTROLLER_ELECT_MASTER {
        return !request.ext.get("designateElect").is_some_and(|value| value.eq_ignore_ascii_case("true"));
    }
    matches!(
        request.code,
        REGISTER_BROKER
            | UNREGISTER_BROKER
            | REGISTER_TOPIC_IN_NAMESRV
            | QUERY_DATA_VERSION
            | BROKER_HEARTBEAT
            | GET_NAMESRV_CONFIG
            | GET_CONTROLLER_CONFIG
            | CONTROLLER_GET_NEXT_BROKER_ID
            | CONTROLLER_APPLY_BROKER_ID
            | CONTROLLER_REGISTER_BROKER
            | CONTROLLER_ALTER_SYNC_STATE_SET
            | RAFT_REQUEST
    )
}
