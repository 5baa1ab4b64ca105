//! A revoked right applies at once.

use super::*;

fn hold_pull(peer: &mut Peer) {
    let pull = peer.frame(PULL_MESSAGE, &pull_fields("T", "0", "0", "*", "6", "60000"), &[]);
    peer.write(&pull);
    // Requests are served in order, so the pull is held by now.
    assert_succeeds(&peer.call(GET_MAX_OFFSET, &[("topic", "T"), ("queueId", "0")], &[]));
}

#[test]
fn a_held_pull_is_refused_when_its_right_or_its_password_goes() {
    let mut secured = Secured::start("");
    secured.root.update_topic("T", "1", "1");
    let mut bystander = secured.user("other", &["Sub *"]);
    hold_pull(&mut bystander);
    let deny =
        |resource| json!({"policies": [{"entries": [{"resource": resource, "actions": ["Sub"], "decision": "Deny"}]}]});
    for (code, body, cause) in [
        (AUTH_UPDATE_ACL, deny("Topic:T"), "Topic:T"),
        (AUTH_UPDATE_ACL, deny("Group:CG"), "Group:CG"),
        (AUTH_DELETE_ACL, json!({}), "no policy allows Sub"),
        (AUTH_UPDATE_USER, json!({"password": "replaced"}), "authentication failed"),
        (AUTH_UPDATE_USER, json!({"userStatus": "disable"}), "disabled"),
        (AUTH_DELETE_USER, json!({}), "authentication failed"),
    ] {
        let mut consumer = secured.user("shop", &["Sub *"]);
        hold_pull(&mut consumer);
        secured.change(code, "shop", &body);
        assert_refused(&consumer.receive(), cause);
    }
    secured.store("T", "");
    assert_eq!(bystander.receive().records().len(), 1);
}

#[test]
fn a_member_leaves_its_group_with_its_right_but_not_with_a_new_password() {
    let mut secured = Secured::start("");
    let _members = ["rotated", "revoked", "deleted"].map(|name| {
        let mut member = secured.user(name, &["Sub *"]);
        assert_succeeds(&member.heartbeat(name, "CG", "T"));
        member
    });
    secured.change(AUTH_UPDATE_USER, "rotated", &json!({"password": "replaced"}));
    secured.grant("revoked", &["Deny Sub Group:CG"]);
    secured.change(AUTH_DELETE_USER, "deleted", &json!({}));
    let members = secured.root.call(GET_CONSUMER_LIST_BY_GROUP, &[("consumerGroup", "CG")], &[]);
    assert_eq!(members.body, br#"{"consumerIdList":["rotated"]}"#);
}
