//! A reply that a broker pushes (326, `ReplyMessageRequestHeader.java`), as the record that a pull would return.
//! JavaScript reads a record's fields on demand, whereas it would have to decode every field of a header.

use std::net::{IpAddr, Ipv4Addr};
use std::str::FromStr;
use std::time::SystemTime;

use rocketmq_codec::Command;
use rocketmq_codec::message::{HostAddr, RecordFields, body_crc, encode_record, patch_record, properties};

/// The error is for the replier.
pub fn record_of(push: &Command<'_>) -> Result<Vec<u8>, String> {
    let mut text = push.ext.get("properties").unwrap_or_default().to_owned();
    let now_ms = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_millis();
    properties::append(&mut text, "ARRIVE_TIME", &now_ms.to_string());
    let fields = RecordFields {
        topic: push.ext.get("topic").ok_or("a reply has no topic")?,
        queue_id: number(push, "queueId")?,
        flag: number(push, "flag")?,
        sys_flag: number(push, "sysFlag")?,
        born_timestamp: number(push, "bornTimestamp")?,
        born_host: host(push, "bornHost"),
        store_host: host(push, "storeHost"),
        reconsume_times: number(push, "reconsumeTimes")?,
        prepared_transaction_offset: 0,
        body: push.body,
        body_crc: body_crc(push.body),
        properties: &text,
    };
    let mut record = Vec::new();
    encode_record(&mut record, &fields).map_err(|error| format!("a reply is no valid message: {error}"))?;
    patch_record(&mut record, 0, 0, number(push, "storeTimestamp")?);
    Ok(record)
}

fn number<T: FromStr + Default>(push: &Command<'_>, name: &str) -> Result<T, String> {
    let Some(text) = push.ext.get(name) else { return Ok(T::default()) };
    text.parse().map_err(|_malformed| format!("the field {name} of a reply is not a number"))
}

/// Java writes no brackets around an IPv6 address. A reply matters more than its hosts, so any other text is 0.0.0.0:0.
fn host(push: &Command<'_>, name: &str) -> HostAddr {
    let parsed = || {
        let (ip, port) = push.ext.get(name)?.rsplit_once(':')?;
        Some(HostAddr { ip: ip.trim_matches(['[', ']']).parse().ok()?, port: port.parse().ok()? })
    };
    parsed().unwrap_or(HostAddr { ip: IpAddr::V4(Ipv4Addr::UNSPECIFIED), port: 0 })
}
