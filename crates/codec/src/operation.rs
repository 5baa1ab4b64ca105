//! The private operations that share a request code. Each has its own row in the broker's request table.
//!
//! A header field tells them apart, because released clients and nodes send and serve only these forms, and because
//! Apache's broker responds to them harmlessly. A new operation gets a [code](crate::request_code) of its own instead.

use crate::request_code::{AUTH_LIST_USER, CHANGE_CLUSTER_STATE, EXCHANGE_BROKER_HA_INFO, READ_BACKUP};

/// The field that names most operations.
pub const PART: &str = "part";
/// In [`Operation::OfferUsers`], the set whose users the body has.
pub const USERS_OF: &str = "usersOf";
/// Apache's broker ignores [`PART`], and lists the users whose names contain the filter. No name has a tab.
const NO_USER: (&str, &str) = ("filter", "\t");

/// How a request shows its operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Selector {
    /// By this value of [`PART`].
    Part(&'static str),
    /// By having this field, which is also an argument.
    Field(&'static str),
}

macro_rules! operations {
    ($($(#[$meta:meta])* $name:ident = $code:ident, $kind:ident($text:expr);)*) => {
        /// An operation that shares its request code with others.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Operation {
            $($(#[$meta])* $name,)*
        }

        impl Operation {
            /// Every operation.
            pub const ALL: &[Self] = &[$(Self::$name,)*];

            /// The operation of a request, if that has the form of one.
            pub fn of<'a>(code: i32, field: impl Fn(&str) -> Option<&'a str>) -> Option<Self> {
                match code {
                    $($code if Self::$name.selector().matches(&field) => Some(Self::$name),)*
                    _ => None,
                }
            }

            /// The code of its requests.
            pub const fn code(self) -> i32 {
                match self {
                    $(Self::$name => $code,)*
                }
            }

            /// What tells it from the other operations with that code.
            pub const fn selector(self) -> Selector {
                match self {
                    $(Self::$name => Selector::$kind($text),)*
                }
            }
        }
    };
}

operations! {
    /// A slave asks its master where to connect, and what it is.
    DescribeMaster = EXCHANGE_BROKER_HA_INFO, Part("address");
    /// The tables that the change log changes.
    CopyTables = EXCHANGE_BROKER_HA_INFO, Part("tables");
    /// The offsets and checkpoints that differ from the digests in the body.
    CopyProgress = EXCHANGE_BROKER_HA_INFO, Part("progress");
    /// All of those, with the ends of the queues.
    CopyProgressAndQueues = EXCHANGE_BROKER_HA_INFO, Part("progressAndQueues");
    /// A snapshot of the lite topics. Backups store it under the same name.
    CopyLiteTopics = EXCHANGE_BROKER_HA_INFO, Part("liteTopics");
    /// A list of the archive's objects, or the description or bytes of one.
    CopyArchive = EXCHANGE_BROKER_HA_INFO, Part("archive");
    /// Any replica's intact copy of the data that the body names.
    CopyForRepair = EXCHANGE_BROKER_HA_INFO, Part("repair");
    /// The latest take-over of a broker's log by another site.
    GetTakeOver = EXCHANGE_BROKER_HA_INFO, Part("takeOver");

    /// The keeper's digests of the cluster's state.
    GetStateDigests = AUTH_LIST_USER, Part("mastersDigest");
    /// The user `name`, or the page of users `after` a name with the `next` such name. They are encrypted.
    CopyUsers = AUTH_LIST_USER, Part("mastersPage");
    /// All of the cluster's state but the users.
    CopySharedState = AUTH_LIST_USER, Part("mastersSharedState");
    /// Whether the node itself has the state with the given digests.
    CompareState = AUTH_LIST_USER, Part("compare");

    /// Chooses the version of a user that the field `set` names.
    ChooseUser = CHANGE_CLUSTER_STATE, Field("username");
    /// A set that is about to join shows the keeper a page of its users.
    OfferUsers = CHANGE_CLUSTER_STATE, Field(USERS_OF);

    /// The summary, tables and progress of a master at one moment.
    BackUpState = READ_BACKUP, Part("state");
    /// A page of the log.
    BackUpLog = READ_BACKUP, Part("log");
    /// As [`CopyArchive`](Self::CopyArchive).
    BackUpArchive = READ_BACKUP, Part("archive");
    /// `users.json`, encrypted with the caller's password.
    BackUpUsers = READ_BACKUP, Part("users");
    /// The keys that `--secure` has generated, encrypted in the same way.
    BackUpKeys = READ_BACKUP, Part("keys");
    /// The last request of a backup, with the time of its state as the body.
    CompleteBackup = READ_BACKUP, Part("complete");
}

impl Selector {
    fn matches<'a>(self, field: impl Fn(&str) -> Option<&'a str>) -> bool {
        match self {
            Self::Part(part) => field(PART) == Some(part),
            Self::Field(name) => field(name).is_some(),
        }
    }
}

impl Operation {
    /// The text of its selector.
    pub const fn name(self) -> &'static str {
        let (Selector::Part(text) | Selector::Field(text)) = self.selector();
        text
    }

    /// The header fields of a request with these arguments.
    pub fn fields<'a>(self, arguments: &[(&'a str, &'a str)]) -> Vec<(&'a str, &'a str)> {
        let filter = (self.code() == AUTH_LIST_USER).then_some(NO_USER);
        let part = match self.selector() {
            Selector::Part(part) => Some((PART, part)),
            Selector::Field(_) => None,
        };
        filter.into_iter().chain(part).chain(arguments.iter().copied()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_operation_is_recognized_by_the_request_that_it_makes() {
        for &operation in Operation::ALL {
            let argument = matches!(operation.selector(), Selector::Field(_)).then(|| (operation.name(), "shop"));
            let fields = operation.fields(argument.as_slice());
            let field = |name: &str| fields.iter().find(|(key, _)| *key == name).map(|(_, value)| *value);
            assert_eq!(Operation::of(operation.code(), field), Some(operation));
            assert_eq!(Operation::of(operation.code(), |_| None), None);
        }
    }
}
