//! Users, policies, their file and their settings.
#![expect(clippy::unwrap_used, reason = "a failed unwrap is how these tests fail")]

mod checks;
mod decisions;
mod nodes;
mod plain_acl;
mod settings;
mod shares;
mod storage;

use std::path::Path;
use std::sync::Arc;

use rocketmq_auth::{AccessControl, Actions, Change, Resource, SecurityConfig};
use rocketmq_codec::body::{AclInfo, PolicyEntryInfo, PolicyInfo, UserInfo};
use rocketmq_env::{FaultFs, Fs, OpenMode};

const WITH_ROOT: &str = r#"authenticationEnabled=true
initAuthenticationUser={"username":"root","password":"root-secret"}
"#;

/// The users with the warnings, or the error.
fn open(fs: &Arc<dyn Fs>, settings: &str) -> Result<(AccessControl, String), String> {
    let mut warnings = Vec::new();
    let config = SecurityConfig::parse(settings, &mut warnings)?.resolve(&**fs, &mut warnings);
    let access = config.and_then(|config| AccessControl::open(config.acl, fs, Path::new("/config"), &mut warnings));
    access.map(|access| (access, warnings.join("\n"))).map_err(|error| error.to_string())
}

fn write(fs: &Arc<dyn Fs>, path: &str, bytes: impl AsRef<[u8]>) {
    fs.create_dir_all(Path::new(path).parent().unwrap()).unwrap();
    fs.open(Path::new(path), OpenMode::CreateTruncate).unwrap().write_all_at(bytes.as_ref(), 0).unwrap();
}

fn user(name: &str) -> UserInfo {
    UserInfo { username: name.to_owned(), password: Some("user-secret".into()), ..UserInfo::default() }
}

/// Rules for the user `shop`, each as `policyType decision actions resource sourceIps...`.
fn grant(rules: &[&str]) -> Change {
    let policy = |rule: &&str| {
        let words: Vec<String> = rule.split(' ').map(str::to_owned).collect();
        let entry = PolicyEntryInfo {
            decision: words[1].clone(),
            actions: words[2].split(',').map(str::to_owned).collect(),
            resource: words[3].clone(),
            source_ips: words[4..].to_vec(),
        };
        PolicyInfo { policy_type: Some(words[0].clone()), entries: vec![entry] }
    };
    Change::PutAcl(AclInfo { subject: "User:shop".to_owned(), policies: rules.iter().map(policy).collect() })
}

fn revoke(resource: &str) -> Change {
    Change::DeleteAcl { subject: "User:shop".to_owned(), policy_type: None, resource: Some(resource.to_owned()) }
}

fn with_shop(fs: &FaultFs, rules: &[&str]) -> AccessControl {
    let (access, _) = open(&fs.process(), WITH_ROOT).unwrap();
    access.apply(&Change::CreateUser(user("shop")), None).unwrap();
    access.apply(&grant(rules), None).unwrap();
    access
}

fn shop_may(access: &AccessControl, actions: Actions, topic: &str) -> bool {
    let address = "::ffff:10.1.2.3".parse().unwrap();
    access.users().get("shop").unwrap().authorize(Resource::topic(topic), actions, address).is_ok()
}
