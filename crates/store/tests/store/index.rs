//! Messages are found by their keys: at once, over many files, after every kind of stop, and in spite of broken disks.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use rocketmq_env::{Fault, FaultFs, Fs, OpenMode, Operation, OsFs, VirtualClock};
use rocketmq_store::{IndexKey, MessageStore, RetentionConfig, StoreConfig, StoreError, rebuild, verify};

use crate::common::*;

const EIO: i32 = 5;
const NOTHING: [i64; 0] = [];

struct Fixture {
    fs: FaultFs,
    clock: Arc<VirtualClock>,
}

impl Fixture {
    fn new() -> Self {
        Self { fs: FaultFs::new(), clock: Arc::new(VirtualClock::new(START_MS)) }
    }

    fn open(&self) -> Arc<MessageStore> {
        open_with(small("/store"), &self.fs, &self.clock).unwrap()
    }

    /// With one index file for all keys of a test.
    fn open_large(&self) -> Arc<MessageStore> {
        open_with(large(), &self.fs, &self.clock).unwrap()
    }

    /// Waits for a checkpoint after which a power cut leaves all these messages in the index.
    fn checkpoint(&self, store: &MessageStore, count: usize) {
        assert_eq!(find(store, &format!("order-{}", count - 1)).len(), 1);
        until("the items are synced", || {
            self.clock.advance(Duration::from_secs(61));
            (0..8).all(|seed| self.kept_by_start(|fs| fs.power_cut(seed)) == count)
        });
    }

    /// How many messages a start on a copy of the disk finds without reading keys from the log.
    fn kept_by_start(&self, stop: impl FnOnce(&FaultFs)) -> usize {
        let fs = self.fs.fork();
        fs.heal();
        stop(&fs);
        let config = StoreConfig { message_index_enable: false, ..large() };
        let store = open_with(config, &fs, &Arc::new(VirtualClock::new(START_MS))).unwrap();
        (0..).take_while(|number| find(&store, &format!("order-{number}")).len() == 1).count()
    }

    fn assert_no_faults(&self) {
        let report = verify(&large(), &self.fs.process(), |_, _| ()).unwrap();
        assert_eq!((report.fault_count, report.unindexed), (0, 0), "{report:?}");
    }

    fn last_file(&self) -> PathBuf {
        Path::new("/store/index").join(self.files().last().unwrap())
    }

    /// Names of the index files, in order.
    fn files(&self) -> Vec<String> {
        let entries = self.fs.read_dir(Path::new("/store/index")).unwrap_or_default();
        let mut names: Vec<_> = entries.into_iter().map(|entry| entry.name.into_string().unwrap()).collect();
        names.sort();
        names
    }

    fn fail(&self, operation: Operation, times: u64) {
        self.fs.inject(Fault { operation, path_contains: "/index".to_owned(), after: 0, times, os_error: Some(EIO) });
    }
}

fn large() -> StoreConfig {
    StoreConfig { max_index_num: 1_000, ..small("/store") }
}

/// Where an item is in a file with the 7 slots of [`small`].
fn item_at(number: u64) -> u64 {
    40 + 4 * 7 + 20 * number
}

/// Puts messages that each have a unique key, two keys and a tag; 19 items fit into a file. Returns where they are.
fn put_keyed(store: &MessageStore, numbers: std::ops::Range<usize>) -> Vec<i64> {
    let put = |number: usize| {
        let properties = format!(
            "UNIQ_KEY\u{1}ID{number:030}\u{2}WAIT\u{1}true\u{2}KEYS\u{1}order-{number}  größe-{number}\u{2}TAGS\u{1}tag-{number}\u{2}"
        );
        put_tagged(store, "Topic", 0, format!("body {number}").as_bytes(), &properties).unwrap().0.physical_offset
    };
    numbers.map(put).collect()
}

fn find(store: &MessageStore, key: &str) -> Vec<i64> {
    store.query("Topic", key, 64, 0, i64::MAX).unwrap().physical_offsets
}

fn assert_found(store: &MessageStore, places: &[i64]) {
    for (number, place) in places.iter().enumerate() {
        for key in
            [format!("ID{number:030}"), format!("order-{number}"), format!("größe-{number}"), format!("T#tag-{number}")]
        {
            assert_eq!(find(store, &key), [*place], "{key}");
        }
    }
    assert_eq!(find(store, &format!("order-{}", places.len())), NOTHING);
}

pub(super) fn until(what: &str, mut condition: impl FnMut() -> bool) {
    let began = Instant::now();
    while !condition() {
        assert!(began.elapsed() < Duration::from_secs(60), "never happened: {what}");
        std::thread::yield_now();
    }
}

#[test]
fn a_message_is_found_by_each_of_its_keys_as_soon_as_it_is_put() {
    let fixture = Fixture::new();
    let store = fixture.open();
    for number in 0..30 {
        let places = put_keyed(&store, number..number + 1);
        assert_eq!(find(&store, &format!("order-{number}")), places);
    }
    assert_eq!(store.query("Other", "order-1", 64, 0, i64::MAX).unwrap().physical_offsets, NOTHING);
    assert!(fixture.files().len() >= 6, "120 items make more files than {:?}", fixture.files());
}

#[test]
fn everything_is_found_once_after_clean_stops_and_after_kills() {
    let fixture = Fixture::new();
    let mut places = Vec::new();
    for round in 0..8 {
        let store = fixture.open();
        assert_found(&store, &places);
        let next = places.len();
        places.extend(put_keyed(&store, next..next + 7 + round));
        if round % 3 == 0 {
            assert_found(&store, &places);
        }
        if round % 2 == 0 {
            store.close().unwrap();
        } else {
            fixture.fs.kill_process();
        }
    }
    assert_found(&fixture.open(), &places);
}

#[test]
fn a_query_returns_the_newest_of_a_time_range_and_tells_how_far_the_index_is() {
    let fixture = Fixture::new();
    let store = fixture.open();
    let mut places = Vec::new();
    for _ in 0..100 {
        fixture.clock.advance(Duration::from_secs(1));
        places.push(put_tagged(&store, "Topic", 0, b"body", "KEYS\u{1}same\u{2}").unwrap().0.physical_offset);
    }
    let result = store.query("Topic", "same", 1_000, 0, i64::MAX).unwrap();
    assert_eq!(result.physical_offsets, places[36..], "at most maxMsgsNumBatch");
    assert_eq!(result.index_last_update_timestamp, START_MS + 100_000);
    assert_eq!(result.index_last_update_phy_offset, places[99]);
    assert_eq!(store.query("Topic", "same", 3, 0, i64::MAX).unwrap().physical_offsets, places[97..]);
    let within = |begin: i64, end: i64| {
        store.query("Topic", "same", 64, START_MS + begin, START_MS + end).unwrap().physical_offsets
    };
    assert_eq!(within(22_000, 25_000), places[21..25]);
    assert_eq!(within(200_000, 300_000), NOTHING);
    assert_eq!(store.query("Topic", "same", 0, 0, i64::MAX).unwrap().physical_offsets, NOTHING);
}

#[test]
fn a_time_range_includes_messages_to_the_millisecond_over_all_files() {
    let fixture = Fixture::new();
    let store = fixture.open();
    let mut puts = Vec::new();
    for number in 0..60_usize {
        // Five items each, 19 in a file: the first of a file tells the seconds since the file before.
        let gap = if number % 19 == 0 { 90_000 } else { 0 };
        fixture.clock.advance(Duration::from_millis(131 + gap));
        let place = put_keyed(&store, number..number + 1)[0];
        let (also, ticket) = put_tagged(&store, "Topic", 0, b"body", "KEYS\u{1}same\u{2}").unwrap();
        assert_eq!(find(&store, "same").last(), Some(&also.physical_offset));
        puts.push((place, also.physical_offset, ticket.store_timestamp));
    }
    assert!(fixture.files().len() > 10);
    for (number, (place, same, at)) in puts.iter().copied().enumerate() {
        let of = |key: &str, begin, end| store.query("Topic", key, 64, begin, end).unwrap().physical_offsets;
        for key in [format!("order-{number}"), format!("ID{number:030}"), format!("T#tag-{number}")] {
            for (begin, end) in [(at, at), (0, at), (at, i64::MAX), (at - 1, at + 1)] {
                assert_eq!(of(&key, begin, end), [place], "{key} from {} to {}", begin - at, end - at);
            }
            assert_eq!((of(&key, at + 1, i64::MAX), of(&key, 0, at - 1)), (vec![], vec![]), "{key}");
        }
        assert_eq!(of("same", at, at), [same]);
        assert_eq!(of("same", at, i64::MAX).len(), puts.len() - number);
        assert_eq!(of("same", 0, at).len(), number + 1);
    }
}

#[test]
fn keys_topics_and_tags_with_the_same_hash_are_told_apart_and_take_each_other_no_place() {
    let fixture = Fixture::new();
    let store = fixture.open();
    let put =
        |topic: &str, properties: &str| put_tagged(&store, topic, 0, b"body", properties).unwrap().0.physical_offset;
    // "Aa" and "BB" have the same hash in Java, and so have texts with the one in the place of the other.
    let meant = put("TopicAa", "UNIQ_KEY\u{1}idAa\u{2}KEYS\u{1}Aa other Aa\u{2}TAGS\u{1}tagAa\u{2}");
    let tagged = put("TopicAa", "TAGS\u{1}Aa\u{2}KEYS\u{1}idAa\u{2}");
    for _ in 0..9 {
        put("TopicAa", "UNIQ_KEY\u{1}idBB\u{2}KEYS\u{1}BB\u{2}TAGS\u{1}tagBB\u{2}");
        put("TopicBB", "UNIQ_KEY\u{1}idAa\u{2}KEYS\u{1}Aa T#Aa\u{2}TAGS\u{1}tagAa\u{2}");
    }
    let find =
        |key: IndexKey<'_>, max_count| store.query("TopicAa", key, max_count, 0, i64::MAX).unwrap().physical_offsets;
    assert_eq!(find(IndexKey::Key("Aa"), 1), [meant]);
    assert_eq!(find(IndexKey::Key("Aa"), 64), [meant], "once, though it has the key twice");
    assert_eq!(find(IndexKey::Unique("idAa"), 64), [meant]);
    assert_eq!(find(IndexKey::Key("idAa"), 64), [meant, tagged]);
    assert_eq!(find(IndexKey::Tag("tagAa"), 1), [meant]);
    assert_eq!(find(IndexKey::Tag("Aa"), 64), [tagged]);
    assert_eq!(find(IndexKey::Key("T#Aa"), 64), NOTHING);
    assert_eq!(find(IndexKey::Key("BB"), 64).len(), 9);
}

#[test]
fn keys_are_indexed_behind_the_puts_without_being_asked_for() {
    let fixture = Fixture::new();
    let store = fixture.open();
    put_keyed(&store, 0..20);
    assert_eq!(fixture.files(), [""; 0], "a put has nothing to do with the index");
    until("the index files are written", || {
        fixture.clock.advance(Duration::from_millis(200));
        fixture.files().len() == 5
    });
}

#[test]
fn a_store_that_is_not_to_index_finds_what_was_indexed_before_and_makes_up_for_the_rest_later() {
    let fixture = Fixture::new();
    let store = fixture.open();
    let mut places = put_keyed(&store, 0..10);
    store.close().unwrap();
    let config = StoreConfig { message_index_enable: false, ..small("/store") };
    let store = open_with(config, &fixture.fs, &fixture.clock).unwrap();
    places.extend(put_keyed(&store, 10..20));
    assert_eq!(find(&store, "order-9"), places[9..10]);
    assert_eq!(find(&store, "order-10"), NOTHING);
    store.close().unwrap();
    assert_found(&fixture.open(), &places);
}

#[test]
fn after_an_unclean_stop_full_files_stay_and_one_without_a_checkpoint_is_made_again() {
    let fixture = Fixture::new();
    let store = fixture.open();
    let mut places = Vec::new();
    for number in 0..20 {
        fixture.clock.advance(Duration::from_secs(1));
        places.extend(put_keyed(&store, number..number + 1));
        assert_eq!(find(&store, &format!("order-{number}")).len(), 1);
    }
    let before = fixture.files();
    fixture.fs.kill_process();
    fixture.clock.advance(Duration::from_secs(1));
    // Not to be indexed, so that what the start leaves is seen.
    let config = StoreConfig { message_index_enable: false, ..small("/store") };
    let store = open_with(config, &fixture.fs, &fixture.clock).unwrap();
    assert_eq!(fixture.files(), before[..4]);
    drop(store);
    assert_found(&fixture.open(), &places);
}

#[test]
fn a_kill_or_a_power_cut_keeps_the_keys_up_to_the_last_checkpoint() {
    let fixture = Fixture::new();
    let mut places = Vec::new();
    for round in 0..4 {
        let store = fixture.open_large();
        assert_found(&store, &places);
        places.extend(put_keyed(&store, places.len()..places.len() + 10));
        fixture.checkpoint(&store, places.len());
        assert_eq!(fixture.kept_by_start(FaultFs::kill_process), places.len());
        places.extend(put_keyed(&store, places.len()..places.len() + 3));
        store.flush().unwrap();
        if round % 2 == 0 { fixture.fs.kill_process() } else { fixture.fs.power_cut(round) }
    }
    let store = fixture.open_large();
    assert_found(&store, &places);
    store.close().unwrap();
    assert_eq!(fixture.files().len(), 1);
    fixture.assert_no_faults();
}

#[test]
fn items_that_were_written_and_not_synced_count_only_if_all_of_them_are_there() {
    let fixture = Fixture::new();
    let store = fixture.open_large();
    let mut places = put_keyed(&store, 0..10);
    fixture.checkpoint(&store, 10);
    places.extend(put_keyed(&store, 10..20));
    assert_found(&store, &places);
    fixture.fail(Operation::Sync, u64::MAX);
    until("the items are written", || {
        fixture.clock.advance(Duration::from_secs(61));
        fixture.kept_by_start(FaultFs::kill_process) == 20
    });
    for lost in [item_at(41), item_at(60) + 8, item_at(79)] {
        let tear = |fs: &FaultFs| {
            fs.kill_process();
            fs.open(&fixture.last_file(), OpenMode::ReadWrite).unwrap().zero_range(lost, 20).unwrap();
        };
        assert_eq!(fixture.kept_by_start(tear), 10, "at byte {lost}");
    }
    // The next start syncs them, although the system has taken them for clean since the failure.
    fixture.fs.kill_process();
    fixture.fs.heal();
    let _restarted = fixture.open_large();
    assert!((0..8).all(|seed| fixture.kept_by_start(|fs| fs.power_cut(seed)) == 20));
}

#[test]
fn a_file_that_another_broker_has_continued_and_closed_outlasts_a_kill() {
    let fixture = Fixture::new();
    let store = fixture.open_large();
    put_keyed(&store, 0..10);
    store.close().unwrap();
    // Apache's broker and earlier releases leave item 0 empty.
    fixture.fs.open(&fixture.last_file(), OpenMode::ReadWrite).unwrap().zero_range(item_at(0), 20).unwrap();
    let _running = fixture.open_large();
    assert_eq!(fixture.kept_by_start(FaultFs::kill_process), 10);
}

#[test]
fn a_truncation_keeps_the_keys_before_it_and_no_power_cut_brings_back_the_others() {
    for seed in 0..8 {
        let fixture = Fixture::new();
        let store = fixture.open_large();
        let mut places = put_keyed(&store, 0..20);
        fixture.checkpoint(&store, 20);
        store.truncate(places[12]).unwrap();
        assert_eq!(fixture.kept_by_start(|fs| fs.power_cut(seed)), 12);
        // These have the sizes, and so the places, of the removed ones.
        let others = put_keyed(&store, 50..60);
        store.flush().unwrap();
        fixture.fs.power_cut(seed);
        let store = fixture.open_large();
        places.truncate(12);
        assert_found(&store, &places);
        assert_eq!(Vec::from_iter((50..60).flat_map(|number| find(&store, &format!("order-{number}")))), others);
        store.close().unwrap();
        fixture.assert_no_faults();
    }
}

#[test]
fn damage_in_an_unfinished_file_hides_no_message() {
    let fixture = Fixture::new();
    let store = fixture.open_large();
    let places = put_keyed(&store, 0..10);
    fixture.checkpoint(&store, 10);
    fixture.fs.kill_process();
    for at in (0..item_at(2)).chain(item_at(20)..item_at(22)).chain(item_at(40)..item_at(41)) {
        let damaged = Fixture { fs: fixture.fs.fork(), ..Fixture::new() };
        damaged.fs.corrupt(&damaged.last_file(), at, 0x10).unwrap();
        let store = damaged.open_large();
        let is_complete = (0..10).all(|number| find(&store, &format!("ID{number:030}")) == [places[number]]);
        store.close().unwrap();
        let after = verify(&large(), &damaged.fs.process(), |_, _| ()).unwrap();
        assert!(is_complete && after.fault_count == 0, "byte {at}: {after:?}");
    }
}

#[test]
fn a_flipped_bit_in_any_byte_of_a_finished_file_hides_no_message() {
    let fixture = Fixture::new();
    let store = fixture.open();
    let places = put_keyed(&store, 0..12);
    store.close().unwrap();
    for name in fixture.files() {
        let path = Path::new("/store/index").join(name);
        for at in 0..item_at(20) {
            let damaged = Fixture { fs: fixture.fs.fork(), ..Fixture::new() };
            damaged.fs.corrupt(&path, at, 1 << (at % 8)).unwrap();
            let store = damaged.open();
            assert_found(&store, &places);
            // The slots of the last file are read once more, for the next key.
            let all = [places.clone(), put_keyed(&store, 12..13)].concat();
            assert_found(&store, &all);
        }
    }
}

#[test]
fn damage_that_verify_reports_is_gone_after_the_lookup_that_meets_it_which_finds_each_message_once() {
    let fixture = Fixture::new();
    let store = fixture.open_large();
    let put = |_| put_tagged(&store, "Topic", 0, b"x", "KEYS\u{1}same\u{2}").unwrap().0.physical_offset;
    let places: Vec<_> = (0..300).map(put).collect();
    store.close().unwrap();
    // In the second page, after the lookup has found messages in the third.
    fixture.fs.corrupt(&fixture.last_file(), item_at(250) + 1, 8).unwrap();
    assert!(verify(&large(), &fixture.fs.process(), |_, _| ()).unwrap().fault_count > 0);
    let store = fixture.open_large();
    assert_eq!(find(&store, "same"), places[300 - 64..]);
    store.close().unwrap();
    fixture.assert_no_faults();
}

#[test]
fn a_file_is_kept_if_its_checksums_are_missing_damaged_or_from_before_another_program_appended_to_it() {
    let fixture = Fixture::new();
    let store = fixture.open_large();
    put_keyed(&store, 0..40);
    store.close().unwrap();
    let sums = Path::new("/store/indexchecksums").join(&fixture.files()[0]);
    let earlier = fixture.fs.read(&sums, 1 << 20).unwrap();
    let store = fixture.open_large();
    put_keyed(&store, 40..80);
    store.close().unwrap();
    let write_earlier = |fs: &FaultFs| fs.open(&sums, OpenMode::CreateTruncate).unwrap().write_all_at(&earlier, 0);
    assert_eq!(fixture.kept_by_start(|fs| fs.remove_file(&sums).unwrap()), 80);
    assert_eq!(fixture.kept_by_start(|fs| fs.corrupt(&sums, 50, 1).unwrap()), 80);
    assert_eq!(fixture.kept_by_start(|fs| write_earlier(fs).unwrap()), 80);

    // The next key gives all of the file checksums again.
    write_earlier(&fixture.fs).unwrap();
    let store = fixture.open_large();
    put_keyed(&store, 80..81);
    store.close().unwrap();
    fixture.fs.corrupt(&fixture.last_file(), item_at(4 * 70 + 2) + 1, 8).unwrap();
    assert_eq!(find(&fixture.open_large(), "order-70").len(), 1);
}

#[test]
fn checksums_are_removed_with_their_files() {
    let fixture = Fixture::new();
    let store = fixture.open();
    let places = put_keyed(&store, 0..18);
    assert_found(&store, &places);
    store.truncate(places[6]).unwrap();
    store.close().unwrap();
    assert_eq!(fixture.files().len(), 2);
    assert_eq!(fixture.fs.read_dir(Path::new("/store/indexchecksums")).unwrap().len(), 2);
}

#[test]
fn a_rebuild_keeps_nothing_of_an_unfinished_file() {
    let fixture = Fixture::new();
    let store = fixture.open_large();
    put_keyed(&store, 0..10);
    fixture.checkpoint(&store, 10);
    fixture.fs.kill_process();
    // The time of an item, which no start checks.
    fixture.fs.corrupt(&fixture.last_file(), item_at(5) + 14, 0x10).unwrap();
    rebuild(&large(), &fixture.fs.process(), &(fixture.clock.clone() as _), |_, _| ()).unwrap();
    fixture.assert_no_faults();
}

#[test]
fn a_lookup_fails_while_the_index_is_far_behind_but_a_store_that_is_only_read_catches_up() {
    let directory = tempfile::tempdir().unwrap();
    let (config, clock) = (StoreConfig::new(directory.path()), Arc::new(VirtualClock::new(START_MS)));
    let open = |config| MessageStore::open(config, Arc::new(OsFs), clock.clone()).unwrap();
    let store = open(StoreConfig { message_index_enable: false, ..config.clone() });
    let body = vec![0; 4_000_000];
    for _ in 0..140 {
        put(&store, "Topic", 0, &body).unwrap();
    }
    let places = put_keyed(&store, 0..1);
    store.close().unwrap();

    let read_only = MessageStore::open_read_only(config.clone(), Arc::new(OsFs), clock.clone()).unwrap();
    assert_eq!(find(&read_only, "order-0"), places);
    read_only.close().unwrap();

    let store = open(config);
    let error = store.query("Topic", "order-0", 64, 0, i64::MAX).unwrap_err();
    assert!(matches!(error, StoreError::IndexBehind { .. }), "{error:?}");
    until("the indexer has caught up", || {
        clock.advance(Duration::from_millis(200));
        store
            .query("Topic", "order-0", 64, 0, i64::MAX)
            .inspect(|found| assert_eq!(found.physical_offsets, places))
            .is_ok()
    });
}

#[test]
fn index_files_that_are_missing_of_another_length_or_with_a_damaged_header_are_made_again() {
    type Damage = fn(&dyn Fs, &Path);
    let damages: [(&str, Damage); 5] = [
        ("missing", |fs, path| fs.remove_file(path).unwrap()),
        ("short", |fs, path| fs.open(path, OpenMode::ReadWrite).unwrap().set_len(100).unwrap()),
        ("empty", |fs, path| fs.open(path, OpenMode::ReadWrite).unwrap().set_len(0).unwrap()),
        ("garbage", |fs, path| fs.open(path, OpenMode::ReadWrite).unwrap().write_all_at(&[0xA5; 300], 0).unwrap()),
        ("place", |fs, path| fs.open(path, OpenMode::ReadWrite).unwrap().write_all_at(&[0, 9, 9, 9], 28).unwrap()),
    ];
    for (name, damage) in damages {
        for index in 0..4 {
            let fixture = Fixture::new();
            let store = fixture.open();
            let places = put_keyed(&store, 0..18);
            store.close().unwrap();
            damage(&fixture.fs, &Path::new("/store/index").join(&fixture.files()[index]));
            fixture.fs.create_dir_all(Path::new("/store/index/1")).unwrap();
            fixture.fs.open(Path::new("/store/index/README"), OpenMode::CreateNew).unwrap();
            let store = fixture.open();
            assert_found(&store, &places);
            assert_eq!(fixture.files().len(), 6, "{name} {index}: two are none of ours");
        }
    }
}

#[test]
fn a_log_that_lost_its_end_takes_index_files_that_reach_behind_it_with_it() {
    let fixture = Fixture::new();
    let store = fixture.open();
    let mut places = put_keyed(&store, 0..20);
    assert_found(&store, &places);
    store.close().unwrap();
    // As if the log's last pages had not reached the disk, though the index files did.
    let cut = places[10];
    let segment = cut / 4096 * 4096;
    let path = format!("/store/commitlog/{segment:020}");
    let file = fixture.fs.open(Path::new(&path), OpenMode::ReadWrite).unwrap();
    file.zero_range((cut - segment) as u64, (4096 - (cut - segment)) as u64).unwrap();
    for later in (segment + 4096..=places[19]).step_by(4096) {
        fixture.fs.remove_file(Path::new(&format!("/store/commitlog/{later:020}"))).unwrap();
    }
    let store = fixture.open();
    places.truncate(10);
    assert_found(&store, &places);
    places.extend(put_keyed(&store, 10..12));
    assert_found(&store, &places);
    fixture.fs.kill_process();
    assert_found(&fixture.open(), &places);
}

#[test]
fn an_index_that_cannot_be_written_falls_behind_and_catches_up() {
    for operation in [Operation::Open, Operation::SetLen, Operation::Write, Operation::CreateDir] {
        let fixture = Fixture::new();
        let store = fixture.open();
        fixture.fail(operation, u64::MAX);
        let mut places = put_keyed(&store, 0..10);
        for _ in 0..2 {
            let error = store.query("Topic", "order-9", 64, 0, i64::MAX).unwrap_err();
            assert!(matches!(error, StoreError::IndexStalled { .. }), "{operation:?}: {error:?}");
            fixture.clock.advance(Duration::from_secs(1));
        }
        fixture.fs.heal();
        places.extend(put_keyed(&store, 10..20));
        assert_found(&store, &places);
        store.close().unwrap();
        assert_found(&fixture.open(), &places);
    }
}

#[test]
fn a_clean_stop_tells_of_an_index_that_cannot_be_written() {
    let fixture = Fixture::new();
    let store = fixture.open();
    let places = put_keyed(&store, 0..10);
    fixture.fail(Operation::Write, u64::MAX);
    let error = store.close().unwrap_err();
    assert!(matches!(error, StoreError::Log(_)), "{error:?}");
    fixture.fs.heal();
    drop(store);
    assert_found(&fixture.open(), &places);
}

#[test]
fn a_file_whose_fsync_failed_is_written_again_by_the_next_start() {
    for operation in [Operation::Sync, Operation::SyncDir] {
        let fixture = Fixture::new();
        let store = fixture.open();
        put_keyed(&store, 0..1);
        assert_eq!(find(&store, "order-0").len(), 1, "the directory is there");
        fixture.fail(operation, 1);
        let mut places = vec![0];
        places.extend(put_keyed(&store, 1..20));
        assert_found(&store, &places);
        let before = fixture.files();
        let error = store.close().unwrap_err();
        assert!(matches!(error, StoreError::Poisoned { .. }), "{operation:?}: {error:?}");
        drop(store);
        let config = StoreConfig { message_index_enable: false, ..small("/store") };
        drop(open_with(config, &fixture.fs, &fixture.clock).unwrap());
        assert_eq!(fixture.files(), before[..1], "{operation:?}: the later ones are not known to be on disk");
        fixture.open().close().unwrap();
        fixture.fs.power_cut(0);
        assert_found(&fixture.open(), &places);
    }
}

#[test]
fn index_files_go_with_the_messages_they_know() {
    let fixture = Fixture::new();
    let retention = RetentionConfig { max_log_bytes: Some(8192), ..RetentionConfig::default() };
    let store = open_with(StoreConfig { retention, ..small("/store") }, &fixture.fs, &fixture.clock).unwrap();
    let places = put_keyed(&store, 0..100);
    assert_eq!(find(&store, "order-99"), places[99..]);
    let before = fixture.files();
    until("the log's first files are deleted, and index files after them", || {
        fixture.clock.advance(Duration::from_secs(1));
        store.min_physical_offset() >= 8192 && fixture.files().len() < before.len()
    });
    let kept = fixture.files();
    assert_eq!(kept, before[before.len() - kept.len()..], "the first ones go");
    assert_eq!(find(&store, "order-0"), NOTHING);
    assert_eq!(find(&store, "order-99"), places[99..]);
    // A file stays as long as the log has a message it knows.
    let first_kept = places.iter().position(|place| *place >= store.min_physical_offset()).unwrap();
    assert_eq!(find(&store, &format!("order-{first_kept}")), places[first_kept..=first_kept]);
}

#[test]
fn a_query_succeeds_while_retention_removes_files_that_it_has_yet_to_search() {
    let fixture = Fixture::new();
    let retention = RetentionConfig { max_log_bytes: Some(8192), ..RetentionConfig::default() };
    let store = open_with(StoreConfig { retention, ..small("/store") }, &fixture.fs, &fixture.clock).unwrap();
    // These take more index files than the store keeps open.
    let places = put_keyed(&store, 0..200);
    let found = store.query_where("Topic", IndexKey::Key("order-190"), 64, (0, i64::MAX), |_| {
        let oldest = fixture.files().remove(0);
        until("the oldest index file is removed", || {
            fixture.clock.advance(Duration::from_secs(1));
            !fixture.files().contains(&oldest)
        });
        true
    });
    assert_eq!(found.unwrap().physical_offsets, [places[190]]);
}

#[test]
fn a_store_that_is_only_read_finds_keys_and_writes_no_index() {
    let fixture = Fixture::new();
    let store = fixture.open();
    let places = put_keyed(&store, 0..20);
    drop(store);
    fixture.fs.kill_process();
    let clock: Arc<VirtualClock> = Arc::clone(&fixture.clock);
    let before = fixture.files();
    let store = MessageStore::open_read_only(small("/store"), fixture.fs.process(), clock).unwrap();
    assert_found(&store, &places);
    store.close().unwrap();
    assert_eq!(fixture.files(), before);
}

#[test]
fn names_of_files_are_local_time_and_ascend_when_the_clock_is_put_back() {
    let fixture = Fixture::new();
    fixture.clock.set_utc_offset_ms(2 * 3_600_000);
    let store = fixture.open();
    let mut places = put_keyed(&store, 0..10);
    assert_eq!(find(&store, "order-9").len(), 1);
    // 2023-11-14T22:13:20Z.
    assert_eq!(fixture.files(), ["20231115001320000", "20231115001320001", "20231115001320002"]);
    fixture.clock.set_utc_offset_ms(3_600_000);
    places.extend(put_keyed(&store, 10..15));
    assert_eq!(find(&store, "order-14").len(), 1);
    assert_eq!(fixture.files()[3], "20231115001320003");
    store.close().unwrap();
    assert_found(&fixture.open(), &places);
}

#[test]
fn a_setting_that_makes_no_index_file_is_refused_by_name() {
    for (slots, items, name) in
        [(0, 20, "maxHashSlotNum"), (7, 1, "maxIndexNum"), (5_000_000, 107_000_000, "maxIndexNum")]
    {
        let config = StoreConfig { max_hash_slot_num: slots, max_index_num: items, ..small("/store") };
        let error = open_with(config, &FaultFs::new(), &Arc::new(VirtualClock::new(START_MS))).unwrap_err();
        assert!(error.to_string().starts_with(name), "{error}");
    }
}
