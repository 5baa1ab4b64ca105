//! A consumer's subscription to a topic (`remoting/protocol/filter/FilterAPI.java`,
//! `broker/filter/ExpressionMessageFilter.java`).

use rocketmq_codec::Refusal;
use rocketmq_codec::body::SubscriptionData;
use rocketmq_codec::excerpt;
use rocketmq_codec::message::{RecordParts, properties};
use rocketmq_filter::Expression;
use rocketmq_store::{MessageFilter, TagFilter};

use crate::limits;

/// Filters by an expression over the properties of messages (`common/filter/ExpressionType.java`).
const SQL92: &str = "SQL92";

/// A subscription with its compiled filter.
#[derive(Debug)]
pub struct Subscription {
    /// As the consumer sent it.
    pub data: SubscriptionData,
    /// `None` lets everything through; the error says what is wrong with the expression.
    pub filter: Result<Option<Filter>, String>,
}

/// Which messages a subscription is for.
#[derive(Debug)]
pub enum Filter {
    /// Those with certain tags.
    Tags(TagFilter),
    /// Those whose properties match an SQL92 expression.
    Properties(Expression),
}

impl MessageFilter for Filter {
    /// A tags code cannot rule out a property match.
    fn matches(&self, tags_code: i64) -> bool {
        match self {
            Self::Tags(tags) => tags.matches(tags_code),
            Self::Properties(_) => true,
        }
    }

    fn matches_record(&self, record: &[u8]) -> bool {
        match self {
            Self::Tags(tags) => tags.matches_record(record),
            Self::Properties(expression) => RecordParts::of(record).is_ok_and(|parts| {
                let text = String::from_utf8_lossy(parts.properties);
                expression.matches(|name| properties::get(&text, name))
            }),
        }
    }
}

impl Subscription {
    /// Builds the filter of a subscription from a heartbeat.
    pub fn new(data: SubscriptionData) -> Self {
        let filter = filter_of(&data);
        Self { data, filter }
    }

    /// The subscription of a pull that carries its own expression (`FilterAPI#build`).
    ///
    /// # Errors
    ///
    /// What is wrong with the expression.
    pub fn parse(topic: &str, expression: &str, expression_type: Option<&str>) -> Result<Self, String> {
        check_size(expression, 0).map_err(|refusal| refusal.remark)?;
        let parsed = match expression_type {
            Some(other) if !is_tag_type(other) => Some(SubscriptionData {
                topic: topic.to_owned(),
                sub_string: expression.to_owned(),
                expression_type: other.to_owned(),
                ..SubscriptionData::default()
            }),
            _ => SubscriptionData::by_tags(topic, expression, 0),
        };
        let subscription = parsed
            .map(Self::new)
            .ok_or_else(|| format!("{expression:?} names no tag", expression = excerpt(expression)))?;
        match subscription.filter {
            Err(error) => Err(error),
            Ok(_) => Ok(subscription),
        }
    }

    /// Whether the two have the same expression.
    pub(crate) fn has_filter_of(&self, other: &SubscriptionData) -> bool {
        self.data.sub_string == other.sub_string
            && is_tag_type(&self.data.expression_type) == is_tag_type(&other.expression_type)
    }

    /// Whether it is certain to select every message that the other one does.
    pub(crate) fn covers(&self, other: &Self) -> bool {
        match (self.filter(), other.filter()) {
            (None, _) => true,
            (Some(Filter::Tags(_)), Some(Filter::Tags(_))) => self.data.tags_set.is_superset(&other.data.tags_set),
            _ => self.has_filter_of(&other.data),
        }
    }

    /// Whether it is certain that no message is selected by both.
    pub(crate) fn excludes(&self, other: &Self) -> bool {
        let are_by_tags = matches!((self.filter(), other.filter()), (Some(Filter::Tags(_)), Some(Filter::Tags(_))));
        self.data.topic != other.data.topic || (are_by_tags && self.data.tags_set.is_disjoint(&other.data.tags_set))
    }

    /// Its filter; `None` matches all messages. An invalid expression also gives `None`, but no pull is served with it.
    pub fn filter(&self) -> Option<&Filter> {
        self.filter.as_ref().ok()?.as_ref()
    }
}

fn filter_of(data: &SubscriptionData) -> Result<Option<Filter>, String> {
    if data.class_filter_mode || is_tag_type(&data.expression_type) && data.sub_string == SubscriptionData::SUB_ALL {
        return Ok(None);
    }
    check_size(&data.sub_string, data.code_set.len()).map_err(|refusal| refusal.remark)?;
    match &*data.expression_type {
        tags if is_tag_type(tags) => Ok(Some(Filter::Tags(TagFilter::new(data.code_set.iter().copied())))),
        SQL92 => {
            Expression::parse(&data.sub_string).map(Filter::Properties).map(Some).map_err(|error| error.to_string())
        }
        other => Err(format!("there are no filters of type {other}, only TAG and {SQL92}", other = excerpt(other))),
    }
}

fn check_size(expression: &str, tags: usize) -> Result<(), Refusal> {
    limits::check(expression.len(), limits::MAX_FILTER_BYTES, "bytes of a filter expression")?;
    limits::check(tags, limits::MAX_FILTER_TAGS, "tags of a subscription")?;
    let outside_strings = expression.split('\'').step_by(2);
    let words = outside_strings.flat_map(|part| part.split(|character: char| !character.is_ascii_alphabetic()));
    let operators = words.filter(|word| word.eq_ignore_ascii_case("or") || word.eq_ignore_ascii_case("and")).count();
    limits::check(operators, limits::MAX_FILTER_OPERATORS, "AND and OR operators (use IN for a list of values)")
}

/// `common/filter/ExpressionType.java#isTagType`.
pub fn is_tag_type(expression_type: &str) -> bool {
    expression_type.is_empty() || expression_type == SubscriptionData::TAG
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tag_expression_becomes_the_hash_codes_of_its_tags() {
        let subscription = Subscription::parse("T", "TagA || TagB", None).unwrap();
        assert!(subscription.data.tags_set.iter().eq(["TagA", "TagB"]));
        let filter = subscription.filter().unwrap();
        assert!(filter.matches(2_598_919), "String.hashCode of TagA");
        assert!(!filter.matches(0));
        assert!(Subscription::parse("T", "*", Some("TAG")).unwrap().filter().is_none());
        assert!(Subscription::parse("T", "||", None).is_err());
    }
}
