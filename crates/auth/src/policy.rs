//! The rules of one user, and which of them decides (`AclAuthorizationHandler.java`).

use std::collections::BTreeSet;
use std::net::IpAddr;

use ipnet::IpNet;
use rocketmq_codec::body::{PolicyEntryInfo, PolicyInfo};
use rocketmq_codec::excerpt;

use crate::resource::{Actions, Pattern, Resource};
use crate::text_file::by_name;

/// In ascending precedence.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum PolicyType {
    Default,
    Custom,
}

impl PolicyType {
    pub(crate) fn parse(text: Option<&str>) -> Result<Self, String> {
        let text = text.unwrap_or_default();
        by_name(&[("", Self::Custom), ("Custom", Self::Custom), ("Default", Self::Default)], text)
            .ok_or_else(|| format!("{text:?} is not a policy type: use Custom or Default", text = excerpt(text)))
    }
}

/// In ascending precedence.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Decision {
    Allow,
    Deny,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Rule {
    pub(crate) policy_type: PolicyType,
    pub(crate) pattern: Pattern,
    pub(crate) actions: Actions,
    /// Empty for any address.
    pub(crate) sources: Vec<IpNet>,
    pub(crate) decision: Decision,
}

impl Rule {
    pub(crate) fn parse_all(policies: &[PolicyInfo]) -> Result<Vec<Self>, String> {
        let entries = policies.iter().flat_map(|policy| policy.entries.iter().map(move |entry| (policy, entry)));
        entries.map(|(policy, entry)| Self::parse(PolicyType::parse(policy.policy_type.as_deref())?, entry)).collect()
    }

    fn parse(policy_type: PolicyType, entry: &PolicyEntryInfo) -> Result<Self, String> {
        let pattern = Pattern::parse(&entry.resource)?;
        let actions =
            entry.actions.iter().try_fold(Actions::NONE, |all, name| Actions::parse(name).map(|one| all.or(one)))?;
        if actions == Actions::NONE {
            return Err(format!("the rule for {pattern} has no action"));
        }
        let source = |text: &String| {
            let block = text.trim().parse().ok();
            let address = || text.trim().parse::<IpAddr>().ok().map(|address| address.to_canonical().into());
            block.or_else(address).ok_or_else(|| format!("{text:?} is neither an IP address nor a CIDR block"))
        };
        let sources = entry.source_ips.iter().map(source).collect::<Result<_, _>>()?;
        let decision = by_name(&[("Allow", Decision::Allow), ("Deny", Decision::Deny)], &entry.decision)
            .ok_or_else(|| format!("{:?} is not a decision: use Allow or Deny", entry.decision))?;
        Ok(Self { policy_type, pattern, actions, sources, decision })
    }

    fn info(&self) -> PolicyEntryInfo {
        let source = |block: &IpNet| {
            if block.prefix_len() == block.max_prefix_len() { block.addr().to_string() } else { block.to_string() }
        };
        PolicyEntryInfo {
            actions: self.actions.names(),
            decision: format!("{:?}", self.decision),
            resource: self.pattern.to_string(),
            source_ips: self.sources.iter().map(source).collect(),
        }
    }
}

/// Rules sorted by pattern, so that those with an exact name come first and are found by binary search.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Rules(Vec<Rule>);

impl Rules {
    /// Allow if any of the actions is allowed. Each is decided on its own, so that denying one denies no other.
    pub(crate) fn decide(&self, resource: Resource<'_>, actions: Actions, source: IpAddr) -> Option<Decision> {
        actions.each().filter_map(|action| self.decide_one(resource, action, source)).min()
    }

    pub(crate) fn name_addresses(&self) -> bool {
        self.0.iter().any(|rule| !rule.sources.is_empty())
    }

    /// The decision of the matching rule with the highest precedence.
    fn decide_one(&self, resource: Resource<'_>, action: Actions, source: IpAddr) -> Option<Decision> {
        let (exact, wildcards) = self.0.split_at(self.0.partition_point(|rule| rule.pattern.exact().is_some()));
        let first = exact.partition_point(|rule| rule.pattern.exact() < Some(resource));
        let named = exact[first..].iter().take_while(|rule| rule.pattern.exact() == Some(resource));
        named
            .chain(wildcards)
            .filter(|rule| rule.actions.intersects(action))
            .filter(|rule| rule.sources.is_empty() || rule.sources.iter().any(|block| block.contains(&source)))
            .filter_map(|rule| Some((rule.policy_type, rule.pattern.specificity(resource)?, rule.decision)))
            .max()
            .map(|(_, _, decision)| decision)
    }

    /// Adds rules. They replace those with the same policy type and pattern (`Policy.java#updateEntry`).
    pub(crate) fn put(&mut self, rules: Vec<Rule>) {
        let replaced: BTreeSet<_> = rules.iter().map(|rule| (rule.policy_type, &rule.pattern)).collect();
        self.0.retain(|rule| !replaced.contains(&(rule.policy_type, &rule.pattern)));
        self.0.extend(rules);
        self.0.sort_by(|left, right| (&left.pattern, left.policy_type).cmp(&(&right.pattern, right.policy_type)));
    }

    /// These imported rules as earlier releases made them.
    pub(crate) fn without_get(&self) -> Self {
        let actions = |rule: &Rule| {
            Some(rule.actions).filter(|all| *all == Actions::ALL).unwrap_or(rule.actions.without(Actions::GET))
        };
        Self(self.0.iter().map(|rule| Rule { actions: actions(rule), ..rule.clone() }).collect())
    }

    /// Removes the rules that `matches` selects. Returns whether there were any.
    pub(crate) fn remove(&mut self, matches: impl Fn(&Rule) -> bool) -> bool {
        self.0.extract_if(.., |rule| matches(rule)).count() > 0
    }

    /// The rules whose resource contains `filter`.
    pub(crate) fn info(&self, filter: &str) -> Vec<PolicyInfo> {
        let policy = |policy_type| {
            let rules = self.0.iter().filter(|rule| rule.policy_type == policy_type);
            let entries: Vec<_> = rules.map(Rule::info).filter(|entry| entry.resource.contains(filter)).collect();
            (!entries.is_empty()).then(|| PolicyInfo { entries, policy_type: Some(format!("{policy_type:?}")) })
        };
        [PolicyType::Custom, PolicyType::Default].into_iter().filter_map(policy).collect()
    }
}
