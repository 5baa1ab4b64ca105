//! The fuzz targets on their seeds and on a few thousand inputs of chance; for more see
//! internals/contributing/tests.md.
#![allow(clippy::unwrap_used, reason = "a test that unwraps in vain fails, which is what it is for")]

#[path = "../../store/tests/common/random.rs"]
#[expect(dead_code, reason = "the tests of the store choose in more ways")]
mod random;

use std::path::Path;

use random::Random;
use rocketmq_testkit::fuzz;

fn run_seeds(name: &str, target: impl Fn(&[u8])) {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../fuzz/seeds").join(name);
    let mut ran = 0;
    for entry in std::fs::read_dir(&directory).unwrap() {
        target(&std::fs::read(entry.unwrap().path()).unwrap());
        ran += 1;
    }
    assert!(ran > 0, "no seeds in {}", directory.display());
}

/// Inputs of up to `max_len` bytes, the same ones each time.
fn run_random(count: usize, max_len: u64, target: impl Fn(&[u8])) {
    let mut random = Random(1);
    for _ in 0..count {
        let len = random.below(max_len + 1);
        let bytes: Vec<u8> = (0..len).map(|_| random.next() as u8).collect();
        target(&bytes);
    }
}

#[test]
fn records_of_apache_and_others_are_decoded_or_refused() {
    run_seeds("record", fuzz::record);
    run_random(2_000, 300, fuzz::record);
}

#[test]
fn frames_of_apache_and_others_are_decoded_or_refused() {
    run_seeds("frame", fuzz::frame);
    run_random(2_000, 300, fuzz::frame);
}

#[test]
fn damaged_shared_sends_are_refused_or_written_back_the_same() {
    run_seeds("sends", |seed| {
        run_random(5_000, 6, |edits| {
            let mut bytes = seed.to_vec();
            for [at, byte] in edits.as_chunks().0 {
                bytes[usize::from(*at) % seed.len()] = *byte;
            }
            fuzz::sends(&bytes);
        });
    });
}

#[test]
fn damaged_blocks_of_a_compressed_connection_are_refused_or_stay_within_their_limit() {
    run_seeds("wire", |seed| {
        run_random(5_000, 6, |edits| {
            let mut bytes = seed.to_vec();
            for [at, byte] in edits.as_chunks().0 {
                bytes[usize::from(*at) % seed.len()] = *byte;
            }
            fuzz::wire(&bytes);
        });
    });
}

#[test]
fn damaged_receipt_handles_are_refused_or_written_back_the_same() {
    const CHARACTERS: &[u8] = b"0129 -+.e\"{=\xff";
    run_seeds("receipt_handle", |seed| {
        run_random(5_000, 8, |edits| {
            let mut bytes = seed.to_vec();
            for [at, character] in edits.as_chunks().0 {
                bytes[usize::from(*at) % seed.len()] = CHARACTERS[usize::from(*character) % CHARACTERS.len()];
            }
            fuzz::receipt_handle(&bytes);
        });
    });
}

#[test]
fn files_of_any_bytes_open_or_are_refused() {
    run_seeds("recovery", fuzz::recovery);
    run_random(300, 2_600, fuzz::recovery);
}

#[test]
fn a_good_log_with_damaged_queues_index_and_checkpoint_gives_all_that_was_put() {
    run_random(2_000, 64, fuzz::derived);
}

#[test]
fn damaged_access_files_are_refused_or_mean_the_same_after_a_restart() {
    let targets = [fuzz::plain_acl, fuzz::users, fuzz::security_settings];
    for (name, target) in ["plain_acl", "users", "security_settings"].into_iter().zip(targets) {
        run_seeds(name, |seed| {
            run_random(3_000, 9, |edits| {
                let mut bytes = seed.to_vec();
                for [low, high, byte] in edits.as_chunks().0 {
                    bytes[usize::from(u16::from_le_bytes([*low, *high])) % seed.len()] = *byte;
                }
                target(&bytes);
            });
        });
    }
}

#[test]
fn damaged_grpc_requests_get_a_status() {
    run_seeds("grpc", |seed| {
        run_random(100, 6, |edits| {
            let mut bytes = seed.to_vec();
            for [at, byte] in edits.as_chunks().0 {
                bytes[usize::from(*at) % seed.len()] = *byte;
            }
            fuzz::grpc(&bytes);
        });
    });
}
