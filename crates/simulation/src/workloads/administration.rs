//! Topics, groups, purges and offset resets: a confirmed change holds on every replica, and nothing that was removed returns.

use rocketmq_codec::request_code::{
    DELETE_SUBSCRIPTIONGROUP, DELETE_TOPIC_IN_BROKER, GET_ALL_SUBSCRIPTIONGROUP_CONFIG, GET_ALL_TOPIC_CONFIG,
    GET_MIN_OFFSET, INVOKE_BROKER_TO_RESET_OFFSET, PURGE_TOPIC, QUERY_CONSUMER_OFFSET,
    UPDATE_AND_CREATE_SUBSCRIPTIONGROUP,
};
use rocketmq_codec::response_code::QUERY_NOT_FOUND;
use serde_json::json;

use super::ledger::pull;
use super::message::{Message, name_of};
use super::{Workload, create_topic, set_group};
use crate::client::{Attempt, Client, Fields};
use crate::kernel::random;

/// A topic and a group of one name.
#[derive(Default)]
struct Subject {
    name: String,
    /// `None` if there is no topic.
    messages: Option<Vec<String>>,
    last_offset: i64,
    /// `None` if there is no group.
    retries: Option<u64>,
    /// `None` if the group has no offset.
    reset_to: Option<i64>,
}

#[derive(Default)]
struct Administration {
    subjects: Vec<Subject>,
    serial: u64,
}

pub(super) fn set_up(_: &mut Client) -> Attempt<Box<dyn Workload>> {
    Ok(Box::<Administration>::default())
}

/// Sends changes of a group without waiting for them. None may overtake the next change on the connection, although a
/// large one takes another way to its thread than a small one.
fn send_outdated_settings(client: &mut Client, group: &str) -> Attempt {
    for _ in 0..random::pick(&[0, 0, 1, 8]) {
        let padding = " ".repeat(random::pick(&[0, 0, 0, 20_000]));
        let body = format!("{}{padding}", json!({"groupName": group, "retryMaxTimes": 0}));
        let sent = client.connection()?.oneway(UPDATE_AND_CREATE_SUBSCRIPTIONGROUP, &[], body.as_bytes());
        sent.inspect_err(|_| client.disconnect())?;
    }
    Ok(())
}

impl Subject {
    fn change(&mut self, client: &mut Client, serial: u64) -> Attempt {
        let name = &self.name;
        match (&mut self.messages, random::number(0..10)) {
            (None, _) => {
                trace!("creates the topic {name}");
                create_topic(client, name, 1, "")?;
                self.messages = Some(Vec::new());
            }
            (_, 0) => {
                trace!("deletes the topic {name}");
                client.call(DELETE_TOPIC_IN_BROKER, &[("topic", name)], &[])?;
                (self.messages, self.reset_to) = (None, None);
            }
            (Some(messages), 1) => {
                trace!("purges {name}");
                client.call(PURGE_TOPIC, &[("topic", name), ("before", &i64::MAX)], &[])?;
                messages.clear();
            }
            (_, choice) if choice == 2 || choice < 6 && self.retries.is_none() => {
                trace!("gives the group {name} {serial} retries");
                send_outdated_settings(client, name)?;
                set_group(client, &json!({"groupName": name, "retryMaxTimes": serial}))?;
                self.retries = Some(serial);
            }
            (_, 3) => {
                trace!("deletes the group {name}");
                client.call(DELETE_SUBSCRIPTIONGROUP, &[("groupName", name), ("cleanOffset", &true)], &[])?;
                (self.retries, self.reset_to) = (None, None);
            }
            (Some(messages), 4 | 5) if !messages.is_empty() => {
                let offset = self.last_offset - random::index(messages.len()) as i64;
                trace!("resets {name} to {offset}");
                let fields: &Fields<'_> =
                    &[("group", name), ("topic", name), ("queueId", &0), ("offset", &offset), ("isForce", &true)];
                client.call(INVOKE_BROKER_TO_RESET_OFFSET, fields, &[])?;
                self.reset_to = Some(offset);
            }
            (Some(messages), _) => {
                let mut message = Message::new(name, &format!("{name}-{serial}"), 0);
                self.last_offset = message.send(client)?.number("queueOffset");
                messages.push(message.name);
            }
        }
        Ok(())
    }

    fn check_queue(&self, client: &mut Client, expected: &[String]) -> Attempt {
        let name = &self.name;
        let fields: &Fields<'_> =
            &[("consumerGroup", name), ("topic", name), ("queueId", &0), ("setZeroIfNotFound", &false)];
        let first = client.call(GET_MIN_OFFSET, fields, &[])?.number("offset");
        let mut found = Vec::new();
        loop {
            let response = pull(client, name, (0, false), first + found.len() as i64, 0)?;
            found.extend(response.records().iter().map(name_of));
            if response.0.body.is_empty() {
                break;
            }
        }
        assert!(expected.starts_with(&found), "{name} has {found:?} instead of {expected:?}");
        let response = client.ask(QUERY_CONSUMER_OFFSET, fields, &[QUERY_NOT_FOUND])?;
        let stored = (response.0.code != QUERY_NOT_FOUND).then(|| response.number("offset"));
        // A purge may move an offset to the first message that is left.
        assert_eq!(stored.map(|it| it.max(first)), self.reset_to.map(|it| it.max(first)), "the offset of {name}");
        expected.get(found.len()).map_or(Ok(()), |missing| Err(format!("{missing} is missing")))
    }
}

impl Workload for Administration {
    fn step(&mut self, client: &mut Client) -> Attempt {
        client.connection()?;
        self.serial += 1;
        // A request that fails may take effect at any later time, so its subject is given up. Earlier subjects rest, to show that
        // their last change lasts.
        let current = self.subjects.pop_if(|_| !random::one_in(8));
        let mut subject =
            current.unwrap_or_else(|| Subject { name: format!("Item{}", self.serial), ..Subject::default() });
        let outcome = subject.change(client, self.serial);
        if outcome.is_err() {
            subject = Subject { name: format!("Next{}", self.serial), ..Subject::default() };
        }
        self.subjects.push(subject);
        outcome
    }

    fn check(&mut self, client: &mut Client) -> Attempt {
        let topics = client.call(GET_ALL_TOPIC_CONFIG, &[], &[])?.json();
        let groups = client.call(GET_ALL_SUBSCRIPTIONGROUP_CONFIG, &[], &[])?.json();
        for subject @ Subject { name, messages, retries, .. } in &self.subjects {
            assert_eq!(
                topics["topicConfigTable"][name].is_object(),
                messages.is_some(),
                "whether the topic {name} exists"
            );
            assert_eq!(
                groups["subscriptionGroupTable"][name]["retryMaxTimes"].as_u64(),
                *retries,
                "the retries of {name}"
            );
            messages.iter().try_for_each(|messages| subject.check_queue(client, messages))?;
        }
        Ok(())
    }
}
