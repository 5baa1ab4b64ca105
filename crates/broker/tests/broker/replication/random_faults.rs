//! Three replicas under seeded sequences of elections, partitions from the controller, lost responses and power cuts. A seed fixes the
//! sequence, but not how threads interleave.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use super::scripted_controller::Controller;
use super::*;

const SETTINGS: &str = "flushDiskType=SYNC_FLUSH syncFlushTimeout=150 slaveTimeout=150 haMaxTimeSlaveNotCatchup=100";

/// Returns how many sends were acknowledged.
fn run(seed: u64) -> usize {
    let mut hasher = DefaultHasher::new();
    let mut random = |below: usize| {
        seed.hash(&mut hasher);
        (hasher.finish() % below as u64) as usize
    };
    let (controller, settings) = (Controller::default(), format!("{SETTINGS} minInSyncReplicas={}", 1 + seed % 2));
    let mut replicas: Vec<_> = (1..=3).map(|id| controller.start(id, Arc::default(), &settings)).collect();
    controller.elect(1, &replicas[0]);
    controller.until_in_sync(&[1, 2, 3]);
    let (mut sends, mut consumed) = (Vec::new(), Vec::new());
    for step in 0..30 {
        // Every replica gets a send, which is still in flight at the fault.
        for (index, replica) in replicas.iter().enumerate() {
            let (mut peer, body) = (replica.peer(), format!("{step} {index} {}", "x".repeat(random(9000))));
            let properties = if random(5) == 0 {
                format!("TIMER_DELAY_MS\u{1}300\u{2}UNIQ_KEY\u{1}{step}-{index}")
            } else {
                String::new()
            };
            let frame = peer.frame(SEND_MESSAGE_V2, &send_fields("T", "0", &properties), body.as_bytes());
            peer.write(&frame);
            sends.push((peer, body));
        }
        let index = random(3);
        let id = index as i64 + 1;
        match random(8) {
            0 | 1 => {
                let mut state = controller.0.lock();
                if state.set.sync_state_set.contains(&id) {
                    state.elect(id);
                }
            }
            2 => {
                let state = &mut *controller.0.lock();
                state.cut_off.insert(state.master);
            }
            3 => controller.0.lock().loses_response = true,
            4 => {
                let fs = replicas.remove(index).power_cut();
                replicas.insert(index, controller.start(id, fs, &settings));
            }
            _ => controller.0.lock().cut_off.clear(),
        }
        std::thread::sleep(Duration::from_millis(random(100) as u64));
        consumed.extend(replicas.iter().map(Replica::bodies));
    }
    sends.retain_mut(|(peer, _)| peer.try_receive().is_some_and(|response| response.code == SUCCESS));
    controller.0.lock().loses_response = false;
    controller.0.lock().cut_off.clear();
    until(&format!("seed {seed}: equal logs have all that was acknowledged or consumed"), || {
        let bodies = replicas[0].bodies();
        replicas.iter().all(|replica| replica.end() == replicas[0].end() && replica.bodies() == bodies)
            && sends.iter().all(|(_, body)| bodies.contains(body))
            && consumed.iter().all(|seen| bodies.starts_with(seen))
    });
    sends.len()
}

#[test]
fn nothing_that_was_acknowledged_or_consumed_is_lost() {
    assert!((0..2).map(run).sum::<usize>() > 0);
}

#[test]
#[ignore = "slow: npm run test:long"]
fn nor_with_many_seeds() {
    std::thread::scope(|scope| {
        for part in 1..=4 {
            scope.spawn(move || assert!((0..5).map(|seed| run(100 * part + seed)).sum::<usize>() > 0));
        }
    });
}
