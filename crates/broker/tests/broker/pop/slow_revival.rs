//! What happens to messages while the broker reads them for a revival.

use std::sync::mpsc;

use rocketmq_env::Operation;

use super::*;

/// Holds up a read of the log until it is dropped.
struct SlowRead {
    _resume: mpsc::Sender<()>,
}

/// Lets `a`, `b` and `c` expire, and returns while the revive service reads them. The group's retry topic exists,
/// and has nothing left in it.
fn stalled_revival() -> (Scene, Vec<Job>, SlowRead) {
    let ((stalled, has_stalled), (resume, resumed)) = (mpsc::channel(), mpsc::channel());
    let (fs, trap) = (Arc::<FaultFs>::default(), Arc::new(Mutex::new(None::<(mpsc::Sender<()>, mpsc::Receiver<()>)>)));
    let armed = Arc::clone(&trap);
    let process = fs.process_with(move |operation, path| {
        let is_reviver = std::thread::current().name().is_some_and(|name| name.contains("revive"));
        let reads_log = operation == Operation::Read && path.starts_with("/store/commitlog");
        let sprung = armed.lock().take_if(|_| is_reviver && reads_log);
        if let Some((stalled, resumed)) = sprung {
            stalled.send(()).unwrap();
            resumed.recv().unwrap_err();
        }
    });
    let mut scene = Scene::open_through(process, fs, Arc::new(VirtualClock::new(START_MS)), "");
    scene.send(&["earlier"]);
    scene.peer.pop(&[]);
    let earlier = scene.revived_after(30_000, 0);
    scene.peer.ack(&earlier[0]);
    scene.send(&["a", "b", "c"]);
    let popped = scene.peer.pop(&[]);

    *trap.lock() = Some((stalled, resumed));
    scene.advance(30_000);
    has_stalled.recv_timeout(Duration::from_secs(30)).unwrap();
    (scene, popped, SlowRead { _resume: resume })
}

#[test]
fn a_message_that_is_acknowledged_meanwhile_is_not_redelivered() {
    let (mut scene, popped, read) = stalled_revival();
    scene.peer.ack(&popped[1]);
    drop(read);
    assert_eq!(bodies(&scene.revived()), ["a", "c"]);
}

#[test]
fn a_group_that_is_deleted_meanwhile_without_its_offsets_keeps_its_messages() {
    let (mut scene, _, read) = stalled_revival();
    scene.succeed(DELETE_SUBSCRIPTIONGROUP, &[("groupName", "CG")], "");
    drop(read);
    assert_eq!(bodies(&scene.revived()), ["a", "b", "c"]);
}

#[test]
fn a_topic_that_is_deleted_meanwhile_leaves_no_retries_for_a_new_one() {
    let (mut scene, _, read) = stalled_revival();
    scene.succeed(DELETE_TOPIC_IN_BROKER, &[("topic", "T")], "");
    scene.send(&["new"]);
    assert_eq!(bodies(&scene.peer.pop(&[])), ["new"]);
    drop(read);
    assert_eq!(bodies(&scene.revived()), ["new"]);
}

impl Scene {
    /// Moves the clock until nothing is in flight, and pops what was revived.
    fn revived(&mut self) -> Vec<Job> {
        until("the messages are revived", || {
            self.advance(1_000);
            self.peer.backlog().1 == 0
        });
        self.peer.pop(&[])
    }
}
