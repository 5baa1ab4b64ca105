//! How the value of a setting is read and shown, by its type.

use std::net::{IpAddr, SocketAddr};
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::time::Duration;

use ipnet::IpNet;
use rocketmq_codec::body::MessageRequestMode;
use rocketmq_codec::invalid_value::{InvalidValue, Unit, tidy};
use rocketmq_store::FlushDiskType;

use super::{MetricsExporterType, OutsideAddress};

/// Parsing and formatting of a setting's type in a `broker.conf`.
pub(super) trait Value: Sized {
    fn read(text: &str) -> Result<Self, InvalidValue>;
    fn show(&self) -> String;
}

/// A whole number from 0.
pub(super) trait Number: Sized {
    /// `unit` and `range` only shape a refusal. What uses a number outside of its range rounds or refuses it.
    fn read_in(text: &str, unit: Unit, range: Option<RangeInclusive<u64>>) -> Result<Self, InvalidValue>;
}

macro_rules! numbers {
    ($($type:ident)*) => {$(
        impl Number for $type {
            #[allow(unused_comparisons, reason = "some of the types have a sign")]
            fn read_in(text: &str, unit: Unit, range: Option<RangeInclusive<u64>>) -> Result<Self, InvalidValue> {
                text.parse::<Self>().ok().filter(|number| *number >= 0).ok_or_else(|| {
                    let (min, max) = range.map_or((0, u64::MAX), RangeInclusive::into_inner);
                    InvalidValue::number(text, unit, min.into()..=i128::from(max).min(Self::MAX as i128))
                })
            }
        }

        impl Value for $type {
            fn read(text: &str) -> Result<Self, InvalidValue> {
                Self::read_in(text, Unit::Count, None)
            }

            fn show(&self) -> String {
                self.to_string()
            }
        }
    )*};
}

numbers!(i32 i64 u8 u32 u64 usize);

impl<T: Number> Number for Option<T> {
    fn read_in(text: &str, unit: Unit, range: Option<RangeInclusive<u64>>) -> Result<Self, InvalidValue> {
        T::read_in(text, unit, range).map(Some)
    }
}

/// A number that may be negative.
pub(super) fn signed(text: &str) -> Result<i32, InvalidValue> {
    text.parse().map_err(|_error| InvalidValue::number(text, Unit::Count, i32::MIN.into()..=i32::MAX.into()))
}

/// A percentage that acts as the nearest one in `range`, so that is also the one to suggest.
pub(super) fn percent(text: &str, range: RangeInclusive<u8>) -> Result<u8, InvalidValue> {
    text.parse().map_err(|_error| {
        let (min, max) = (i128::from(*range.start()), i128::from(*range.end()));
        let meant = Unit::Percent.convert(&tidy(text)).filter(|percent| (1..=100).contains(percent));
        let meant = meant.map(|percent| percent.clamp(min, max).to_string());
        InvalidValue::number(text, Unit::Percent, min..=max).suggesting(meant)
    })
}

/// Runs `parse`. If that fails, the refusal suggests the tidied text after `repair`, provided that it is valid.
fn parse_or_repair<T>(
    text: &str,
    expected: &str,
    parse: impl Fn(&str) -> Option<T>,
    repair: impl FnOnce(&str) -> String,
) -> Result<T, InvalidValue> {
    parse(text).ok_or_else(|| {
        let meant = Some(repair(&tidy(text))).filter(|meant| !meant.is_empty() && parse(meant).is_some());
        InvalidValue::new(expected).suggesting(meant)
    })
}

/// The entries of a list of addresses.
fn parts(text: &str) -> impl Iterator<Item = &str> {
    text.split([';', ',']).map(str::trim).filter(|part| !part.is_empty())
}

/// The entries of a list, however they are separated.
fn entries(text: &str) -> impl Iterator<Item = &str> {
    text.split([';', ',', ' ', '\t']).filter(|entry| !entry.is_empty())
}

/// A port.
impl Value for u16 {
    fn read(text: &str) -> Result<Self, InvalidValue> {
        text.parse().map_err(|_error| InvalidValue::number(text, Unit::Port, 0..=u16::MAX.into()))
    }

    fn show(&self) -> String {
        self.to_string()
    }
}

/// As `Boolean.parseBoolean`, except that Java treats any other text as false.
impl Value for bool {
    fn read(text: &str) -> Result<Self, InvalidValue> {
        text.to_ascii_lowercase().parse().map_err(|_error| InvalidValue::flag(text))
    }

    fn show(&self) -> String {
        self.to_string()
    }
}

impl Value for String {
    fn read(text: &str) -> Result<Self, InvalidValue> {
        match text {
            "" => Err("a value".into()),
            // For example `C:\new`, where `\n` is a line break.
            text if text.contains(char::is_control) => Err(r"a value without line ends (with \ written as \\)".into()),
            text if text.starts_with(['"', '\'', '“']) => {
                Err(InvalidValue::new("a value without quotes")
                    .suggesting(Some(tidy(text)).filter(|it| !it.is_empty())))
            }
            text => Ok(text.to_owned()),
        }
    }

    fn show(&self) -> String {
        self.clone()
    }
}

impl Value for PathBuf {
    fn read(text: &str) -> Result<Self, InvalidValue> {
        String::read(text).map(Into::into)
    }

    fn show(&self) -> String {
        self.display().to_string()
    }
}

impl Value for IpAddr {
    fn read(text: &str) -> Result<Self, InvalidValue> {
        let repair = |text: &str| match text {
            "localhost" => "127.0.0.1".to_owned(),
            "*" => "0.0.0.0".to_owned(),
            _ => text.parse::<SocketAddr>().map_or(text.trim_matches(['[', ']']).to_owned(), |it| it.ip().to_string()),
        };
        parse_or_repair(text, "an IP address", |text| text.parse().ok(), repair)
    }

    fn show(&self) -> String {
        self.to_string()
    }
}

impl Value for OutsideAddress {
    fn read(text: &str) -> Result<Self, InvalidValue> {
        let without_scheme = |text: &str| text.rsplit("://").next().unwrap_or(text).trim_end_matches('/').to_owned();
        parse_or_repair(text, OutsideAddress::EXPECTED, |text| text.parse().ok(), without_scheme)
    }

    fn show(&self) -> String {
        self.to_string()
    }
}

impl Value for FlushDiskType {
    fn read(text: &str) -> Result<Self, InvalidValue> {
        match text {
            "ASYNC_FLUSH" => Ok(Self::AsyncFlush),
            "SYNC_FLUSH" => Ok(Self::SyncFlush),
            _ => Err(InvalidValue::name(text, &["ASYNC_FLUSH", "SYNC_FLUSH"])),
        }
    }

    fn show(&self) -> String {
        if *self == Self::SyncFlush { "SYNC_FLUSH" } else { "ASYNC_FLUSH" }.to_owned()
    }
}

impl Value for MessageRequestMode {
    fn read(text: &str) -> Result<Self, InvalidValue> {
        let mode = [Self::Pull, Self::Pop].into_iter().find(|mode| mode.name() == text);
        mode.ok_or_else(|| InvalidValue::name(text, &["PULL", "POP"]))
    }

    fn show(&self) -> String {
        self.name().to_owned()
    }
}

impl Value for MetricsExporterType {
    fn read(text: &str) -> Result<Self, InvalidValue> {
        // Apache's broker also takes their numbers.
        match text {
            "DISABLE" | "0" => Ok(Self::Disable),
            "PROM" | "2" => Ok(Self::Prom),
            _ => Err(InvalidValue::name(text, &["DISABLE", "PROM"])),
        }
    }

    fn show(&self) -> String {
        if *self == Self::Prom { "PROM" } else { "DISABLE" }.to_owned()
    }
}

/// A setting that is unset by default.
impl<T: Value> Value for Option<T> {
    fn read(text: &str) -> Result<Self, InvalidValue> {
        T::read(text).map(Some)
    }

    fn show(&self) -> String {
        self.as_ref().map(T::show).unwrap_or_default()
    }
}

/// Milliseconds.
impl Value for Duration {
    fn read(text: &str) -> Result<Self, InvalidValue> {
        u64::read_in(text, Unit::Millis, None).map(Self::from_millis)
    }

    fn show(&self) -> String {
        self.as_millis().to_string()
    }
}

/// Name servers, as clients parse them: separated by `;` or `,`, using the last part of an endpoint
/// (`http://host:port`) (`common/utils/NameServerAddressUtils.java#getNameSrvAddrFromNamesrvEndpoint`).
impl Value for Vec<String> {
    fn read(text: &str) -> Result<Self, InvalidValue> {
        let address = |part: &str| {
            let address = if part.contains("://") { part.rsplit('/').next().unwrap_or_default() } else { part };
            let (host, port) = address.rsplit_once(':')?;
            // Only an IPv6 address, in brackets, may contain a colon.
            let is_host = !host.contains(':') || (host.starts_with('[') && host.ends_with(']'));
            let is_host = is_host && !host.is_empty() && !host.contains(char::is_whitespace);
            (is_host && port.parse::<u16>().is_ok()).then(|| address.to_owned())
        };
        let parse = |text: &str| parts(text).map(address).collect();
        let repair = |text: &str| entries(text).collect::<Vec<_>>().join(";");
        parse_or_repair(text, "addresses as host:port (separated by ;)", parse, repair)
    }

    fn show(&self) -> String {
        self.join(";")
    }
}

impl Value for Vec<IpNet> {
    fn read(text: &str) -> Result<Self, InvalidValue> {
        let block = |part: &str| part.parse().ok().or_else(|| part.parse::<IpAddr>().ok().map(IpNet::from));
        let parse = |text: &str| parts(text).map(block).collect();
        let repair = |text: &str| entries(text).collect::<Vec<_>>().join(",");
        parse_or_repair(text, "IP addresses or CIDR blocks (separated by commas)", parse, repair)
    }

    fn show(&self) -> String {
        self.iter().map(IpNet::to_string).collect::<Vec<_>>().join(",")
    }
}

/// Hours of the day.
impl Value for Vec<u8> {
    fn read(text: &str) -> Result<Self, InvalidValue> {
        let hour = |hour: &str| hour.trim().parse::<u8>().ok().filter(|hour| *hour < 24);
        // Java's `split` drops the empty entries at the end.
        let parse = |text: &str| text.trim_end_matches(';').split(';').map(hour).collect();
        let repair = |text: &str| {
            let hours = entries(text).map(|hour| hour.trim_end_matches(":00"));
            hours.map(|hour| if hour == "24" { "00" } else { hour }).collect::<Vec<_>>().join(";")
        };
        parse_or_repair(text, "hours from 00 to 23 (separated by ;)", parse, repair)
    }

    fn show(&self) -> String {
        self.iter().map(|hour| format!("{hour:02}")).collect::<Vec<_>>().join(";")
    }
}

/// The unit of a delay and its seconds, the longest first.
const DELAY_UNITS: [(char, u64); 4] = [('d', 86_400), ('h', 3_600), ('m', 60), ('s', 1)];

/// Delay levels (`DefaultMessageStore#parseDelayLevel`).
impl Value for Vec<Duration> {
    fn read(text: &str) -> Result<Self, InvalidValue> {
        let level = |level: &str| {
            let unit = level.chars().last()?;
            let (_, unit_seconds) = DELAY_UNITS.into_iter().find(|(known, _)| *known == unit)?;
            let count: u64 = level.get(..level.len() - 1)?.parse().ok()?;
            // A delivery time is stored as milliseconds in a Java long.
            let seconds = count.checked_mul(unit_seconds).filter(|seconds| *seconds <= i64::MAX as u64 / 1_000);
            seconds.map(Duration::from_secs)
        };
        let parse = |text: &str| text.split(' ').map(level).collect();
        let repair = |text: &str| entries(&text.to_ascii_lowercase().replace("min", "m")).collect::<Vec<_>>().join(" ");
        parse_or_repair(text, "times such as 30s, 5m, 2h or 1d (separated by one space)", parse, repair)
    }

    fn show(&self) -> String {
        let level = |level: &Duration| {
            let seconds = level.as_secs();
            let whole = DELAY_UNITS.into_iter().find(|(_, unit)| seconds >= *unit && seconds.is_multiple_of(*unit));
            let (unit, unit_seconds) = whole.unwrap_or(('s', 1));
            format!("{}{unit}", seconds / unit_seconds)
        };
        self.iter().map(level).collect::<Vec<_>>().join(" ")
    }
}
