//! Users share the broker's pools, however many connections they have.

use super::*;

fn with_users(adjust: impl FnOnce(&mut rocketmq_broker::BrokerConfig)) -> Secured {
    let mut secured = Secured::start_with("", adjust);
    for name in ["ann", "bob"] {
        secured.change(AUTH_CREATE_USER, name, &json!({"username": name, "password": "user-secret"}));
        secured.grant(name, &["Sub Topic:T", "Sub Group:CG"]);
    }
    assert_succeeds(&secured.root.send("T", 0, b"first", ""));
    secured
}

/// Begins a pull that waits for the second message. The error is the broker's refusal.
fn hold_pull(peer: &mut Peer) -> Result<(), String> {
    let mut frames = peer.frame(PULL_MESSAGE, &pull_fields("T", "0", "1", "*", "6", "60000"), &[]);
    frames.extend(peer.frame(PULL_MESSAGE, &pull_fields("T", "0", "0", "*", "4", "0"), &[]));
    peer.write(&frames);
    let first = peer.receive();
    if first.code == SUCCESS { Ok(()) } else { Err(first.remark) }
}

/// Holds one pull on each of as many connections as the broker lets it, and returns the refusal too.
fn hoard(mut connect: impl FnMut() -> Peer) -> (Vec<Peer>, String) {
    let mut peers = Vec::new();
    loop {
        let mut peer = connect();
        match hold_pull(&mut peer) {
            Ok(()) => peers.push(peer),
            Err(refusal) => return (peers, refusal),
        }
    }
}

#[test]
fn a_user_with_all_held_pulls_on_many_connections_leaves_room_for_another_and_frees_them_by_closing() {
    let Secured { broker, .. } = &with_users(|config| config.max_held_pulls = 8);
    let as_ann = || signed(broker, "ann", "user-secret");
    let (peers, refusal) = hoard(as_ann);
    assert!(refusal.contains("limit of 8 held requests, and User:ann has"), "{refusal}");
    assert_eq!(peers.len(), 8);
    assert_eq!(hold_pull(&mut signed(broker, "bob", "user-secret")), Ok(()));
    drop(peers);
    until("all are free again", || hoard(as_ann).0.len() == 8);
}

#[test]
fn a_forwarded_connection_counts_for_its_client_and_not_for_the_node() {
    let Secured { broker, .. } = &with_users(|config| config.max_held_pulls = 2);
    let (_peers, refusal) = hoard(|| {
        let mut peer = signed(broker, "root", "root-secret");
        assert_succeeds(&peer.call(FORWARD_FOR_CLIENT, &[("client", "127.0.0.9:1000")], &[]));
        peer.signer = Some(Signer::new("ann", "user-secret", None));
        peer
    });
    assert!(refusal.contains("User:ann has"), "{refusal}");
}
