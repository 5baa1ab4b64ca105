//! Any bytes as the files that decide who has access: they are refused, or mean the same after a restart.

use std::path::Path;

use rocketmq_auth::{AccessControl, SecurityConfig};
use rocketmq_env::FaultFs;

use super::write_file;

/// Imports them as a `plain_acl.yml`.
pub fn plain_acl(bytes: &[u8]) {
    open_twice("plainAclFile=/plain_acl.yml", "/plain_acl.yml", bytes);
}

/// Loads them as `users.json`, whose policies have the form of those in requests.
pub fn users(bytes: &[u8]) {
    open_twice("authenticationEnabled=true", "/config/users.json", bytes);
}

/// Reads them as a property file with security settings.
pub fn security_settings(bytes: &[u8]) {
    open_twice("tls.config.file=/tls.properties", "/tls.properties", bytes);
}

fn open_twice(settings: &str, path: &str, bytes: &[u8]) {
    let fs = FaultFs::new().process();
    write_file(&*fs, Path::new(path), bytes);
    let config = SecurityConfig::parse(settings, &mut Vec::new()).unwrap();
    let Ok(SecurityConfig { acl, .. }) = config.resolve(&*fs, &mut Vec::new()) else { return };
    assert!(acl.authentication_enabled || !acl.authorization_enabled);
    let open = || {
        let access = AccessControl::open(acl.clone(), &fs, Path::new("/config"), &mut Vec::new());
        access.map(|access| access.users())
    };
    let Ok(before) = open() else { return };
    let after = open().unwrap();
    assert_eq!(before.iter().count(), after.iter().count());
    for (before, after) in before.iter().zip(after.iter()) {
        assert_eq!((before.info(), before.acl("")), (after.info(), after.acl("")));
    }
}
