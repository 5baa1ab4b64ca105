//! Who is refused by a full pool.

use rocketmq_auth::{Holder, Party, Share, Shares};

const LIMIT: usize = 900;

fn holder(user: &str, machine: u8, connection: u64) -> Holder {
    Holder { party: Party::User(user.into()), address: [10, 0, 0, machine].into(), connection }
}

/// Takes one unit for each holder in turn, until one is refused.
fn fill(shares: &Shares, holders: impl Iterator<Item = Holder>) -> Vec<Share> {
    let admitted = holders.take_while(|holder| shares.admits(holder, (shares.total() as usize, LIMIT)));
    admitted.map(|holder| shares.take(holder, 1)).collect()
}

#[test]
fn a_full_pool_refuses_its_large_holders_among_any_number_of_small_ones() {
    let (shares, user) = (Shares::default(), |number: u64| holder(&number.to_string(), 1, number));
    let admits = |number, used| shares.admits(&user(number), (used, 1_000));
    let large = shares.take(user(1), 700);
    assert!(admits(1, 999));
    let _others = (shares.take(user(2), 64), Vec::from_iter((10..246).map(|number| shares.take(user(number), 1))));
    assert_eq!([1, 2, 3].map(|number| admits(number, 1_000)), [false, true, true]);
    assert!(!admits(3, 2_000));
    drop(large);
    assert_eq!([1, 2].map(|number| admits(number, 1_000)), [true, false]);
}

#[test]
fn more_connections_and_machines_do_not_take_what_is_left_for_other_users() {
    let shares = Shares::default();
    let held = [
        fill(&shares, std::iter::repeat(holder("ann", 1, 0))),
        fill(&shares, (1..).map(|connection| holder("ann", 1, connection))),
        fill(&shares, (1_000..).map(|connection| holder("ann", 2 + (connection % 200) as u8, connection))),
        fill(&shares, std::iter::repeat(holder("bob", 1, 9_000))),
    ];
    assert_eq!(held.each_ref().map(Vec::len), [900, 300, 300, 300]);
    let refusal = shares.check(&holder("ann", 1, 0), (1_800, LIMIT), "things").unwrap_err();
    assert!(refusal.contains("limit of 900 things, and User:ann has 1500, 900 of them on this"), "{refusal}");
    drop(held);
    assert_eq!((shares.total(), shares.largest_party(None)), (0, None));
}

#[test]
fn the_newest_connection_of_a_larger_party_or_address_yields_and_equals_do_not() {
    let shares = Shares::default();
    let held = [("ann", 1, 1), ("ann", 1, 2), ("ann", 2, 3), ("bob", 1, 4), ("bob", 1, 5)];
    let _held = held.map(|(user, machine, connection)| shares.take(holder(user, machine, connection), 1));
    let yields = |user, machine| shares.who_yields_to(&holder(user, machine, 9), None).map(|it| it.connection);
    assert_eq!([yields("eve", 1), yields("bob", 1), yields("bob", 2)], [Some(2), None, Some(5)]);
    assert_eq!([yields("ann", 1), yields("ann", 2), yields("ann", 3)], [None, None, Some(2)]);
}
