//! The table of settings in docs/reference/settings.md is made from docstrings; what these say of defaults must be so.

use rocketmq_broker::BrokerConfig;

#[test]
fn every_setting_is_documented_with_its_default() {
    let page = include_str!("../../../../docs/reference/settings.md");
    for (key, value) in BrokerConfig::new("data").settings() {
        let start = format!("| `{key}` | ");
        let told = page.lines().find_map(|line| line.strip_prefix(&start)?.split(" |").next());
        let Some(told) = told else { panic!("{key} is not in docs/reference/settings.md") };
        // What differs from machine to machine is told in words.
        let is_value = told.starts_with('`') && told.ends_with('`') && told.matches('`').count() == 2;
        assert!(!is_value || told == format!("`{value}`"), "{key} is {value}, not {told}");
    }
}
