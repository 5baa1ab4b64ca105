//! Refuses clients with `namespaceV2` (`client/rpchook/NamespaceRpcHook.java`). This broker keeps topics apart only by
//! their names, so clients of different namespaces would take each other's messages.

use rocketmq_codec::{Refusal, excerpt, response_code};
use rocketmq_remoting::reply::Handled;

use super::context::Call;
use super::table::{Class, Row};

/// A client names its namespace in every request that moves messages, so the first one decides for its connection.
#[inline]
pub(super) fn check(Call { session, request, .. }: &mut Call<'_>, row: Option<&Row>) -> Handled {
    if session.lacks_namespace {
        return Ok(());
    }
    if let Some(namespace) = request.ext.get("ns").filter(|namespace| !namespace.is_empty()) {
        return Err(refusal(namespace));
    }
    session.lacks_namespace = row.is_some_and(|row| matches!(row.class, Class::Send | Class::Data));
    Ok(())
}

#[cold]
fn refusal(namespace: &str) -> Refusal {
    let remark = format!(
        "this broker does not support namespaceV2 ({}), so the client would share its topics and groups with all others: \
         set namespace instead, which prefixes their names, or remove namespaceV2",
        excerpt(namespace)
    );
    Refusal::new(response_code::INVALID_PARAMETER, remark)
}
