//! What a replica does not wait for, and which time it does not count.

use std::net::TcpListener;
use std::task::Waker;
use std::time::Duration;

use rocketmq_env::TimerId;

use super::scripted_controller::Controller;
use super::*;

/// Real time, into which a test can put pauses. Timers of several seconds never fire, so no test passes by waiting for
/// one.
#[derive(Debug, Default)]
struct TestClock {
    real: SystemClock,
    paused: Mutex<Duration>,
}

impl Clock for TestClock {
    fn now_ms(&self) -> i64 {
        self.real.now_ms()
    }

    fn utc_offset_ms(&self, at_ms: i64) -> i64 {
        self.real.utc_offset_ms(at_ms)
    }

    fn uptime(&self) -> Duration {
        self.real.uptime() + *self.paused.lock()
    }

    fn running_time(&self) -> Duration {
        self.real.uptime()
    }

    fn wake_at(&self, at: Duration, waker: Waker) -> TimerId {
        let (at, horizon) = (at.saturating_sub(*self.paused.lock()), self.real.uptime() + Duration::from_secs(3));
        self.real.wake_at(if at < horizon { at } else { Duration::MAX }, waker)
    }

    fn cancel(&self, timer: TimerId) {
        self.real.cancel(timer);
    }
}

fn master(settings: &str) -> (Controller, Arc<TestClock>, Replica) {
    let (controller, clock) = (Controller::default(), Arc::new(TestClock::default()));
    controller.0.lock().connection_clock = Some(clock.clone());
    let replica = controller.start(1, Arc::default(), settings);
    controller.elect(1, &replica);
    (controller, clock, replica)
}

#[test]
fn a_master_does_not_count_its_own_pause_against_a_slave() {
    let (controller, clock, master) = master("haMaxTimeSlaveNotCatchup=600000 haHousekeepingInterval=600000");
    let _slave = master.link(&[1, 0, 0, 2, 2, 0, 0].map(i32::to_be_bytes).concat());
    controller.until_in_sync(&[1, 2]);
    let _sender = master.begin_send("a");
    let some_rounds = || {
        let polls = controller.0.lock().polls;
        until("it has polled again", || controller.0.lock().polls > polls + 10);
    };
    some_rounds();
    *clock.paused.lock() += Duration::from_secs(3_600);
    some_rounds();
    assert!(controller.0.lock().set.sync_state_set.contains(&2));
}

#[test]
fn a_name_server_that_closes_the_connection_is_asked_at_once_whether_it_knows_the_broker() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let (address, (probed, probes)) = (listener.local_addr().unwrap(), std::sync::mpsc::channel());
    std::thread::spawn(move || {
        for mut peer in listener.incoming().map_while(Result::ok).map(Peer::over) {
            let probed = probed.clone();
            // The broker lists the other nodes on a second connection.
            std::thread::spawn(move || {
                while let Some(request) = peer.try_receive() {
                    peer.answer(&request, SUCCESS, &[], b"{\"table\":{}}");
                    if request.code == QUERY_DATA_VERSION && probed.send(()).is_ok() {
                        break;
                    }
                }
            });
        }
    });
    let _running = master(&format!("namesrvAddr={address}"));
    for _ in 0..3 {
        until("the name server is asked", || probes.try_recv().is_ok());
    }
}
