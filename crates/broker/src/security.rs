//! Wiring: applies a broker's security settings.

use std::sync::Arc;

use rocketmq_auth::{AuditLog, SecurityError, TlsMode};
use rocketmq_broker_core::config::{BrokerConfig, BrokerRole};
use rocketmq_broker_core::event::BrokerEvent;
use rocketmq_env::{Clock, Fs};
use rocketmq_remoting::{Admission, Expiries, TlsClient};

/// Loaded before the store is opened, so that a bad certificate is not reported only after a long recovery.
pub(crate) struct Security {
    pub(crate) audit: Arc<AuditLog>,
    pub(crate) admission: Arc<Admission>,
    pub(crate) outgoing_tls: Option<TlsClient>,
    pub(crate) warnings: Vec<String>,
}

impl Security {
    /// Also completes `config` with its `tls.properties`.
    pub(crate) fn load(
        config: &mut BrokerConfig,
        fs: &Arc<dyn Fs>,
        clock: &Arc<dyn Clock>,
    ) -> Result<Self, SecurityError> {
        let mut warnings = Vec::new();
        // A slave connects to another machine, whose certificate has to be verified as configured.
        config.security.has_own_name_server &=
            config.replication.fixed_role().is_some_and(|role| role != BrokerRole::Slave);
        config.security = config.security.clone().resolve(&**fs, &mut warnings)?;
        warnings.extend(exposure(config));
        let (security, events) = (&config.security, config.events.clone());
        let audit = Arc::new(AuditLog::new(Arc::clone(clock), move |kind, line| {
            events.emit(BrokerEvent::Audit { kind, line })
        }));
        let admission = Admission::new(security, security.acl.authentication_enabled, fs, &audit)?;
        let outgoing_tls = TlsClient::for_server(&security.tls, fs, &audit)?;
        Ok(Self { audit, admission, outgoing_tls, warnings })
    }
}

/// The certificates of a broker's ports and of its own connections.
#[derive(Clone)]
pub(crate) struct Certificates {
    pub(crate) admission: Arc<Admission>,
    pub(crate) outgoing: Option<TlsClient>,
}

impl Certificates {
    /// A broker whose connections are all old has not noticed a renewal yet.
    pub(crate) async fn reload(&self) {
        self.admission.reload().await;
        if let Some(outgoing) = &self.outgoing {
            outgoing.reload().await;
        }
    }

    pub(crate) fn expiries(&self) -> Expiries {
        self.outgoing.iter().flat_map(TlsClient::expiries).chain(self.admission.expiries()).collect()
    }
}

fn exposure(BrokerConfig { security, bind_address, .. }: &BrokerConfig) -> Option<String> {
    let risk = if !security.is_exposed(*bind_address) {
        return None;
    } else if !security.acl.authentication_enabled {
        "without authentication: anyone who reaches it can read and delete all messages; use --secure or the option auth"
    } else if security.tls.mode != TlsMode::Enforcing {
        "and accepts plain connections, on which signed requests can be read and replayed; set tls.server.mode=enforcing"
    } else {
        return None;
    };
    Some(format!("the broker listens on {bind_address} {risk}"))
}

#[cfg(test)]
mod tests {
    use rocketmq_broker_core::config::BrokerConfigFile;

    #[test]
    fn a_broker_on_the_network_says_what_it_leaves_open() {
        let warning = |text: &str| super::exposure(&BrokerConfigFile::parse(&text.replace(' ', "\n")).unwrap().config);
        assert_eq!(warning(""), None);
        assert!(warning("bindAddress=0.0.0.0 tls.server.mode=enforcing").unwrap().contains("without authentication"));
        assert!(warning("bindAddress=:: authenticationEnabled=true").unwrap().contains("replayed"));
        assert_eq!(warning("bindAddress=:: authenticationEnabled=true tls.server.mode=enforcing"), None);
    }
}
