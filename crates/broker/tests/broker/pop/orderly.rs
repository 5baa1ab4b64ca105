//! Orderly pops.

use super::*;

const ORDERLY: [(&str, &str); 2] = [("order", "true"), ("maxMsgNums", "2")];
const WAITING: [(&str, &str); 3] = [ORDERLY[0], ORDERLY[1], ("pollTime", "600000")];

#[test]
fn a_queue_opens_when_its_batch_is_acknowledged() {
    let mut scene = Scene::start("");
    scene.send(&["a", "b", "c"]);
    let batch = scene.peer.pop(&ORDERLY);
    let mut next = scene.held(POP_MESSAGE, &WAITING);
    scene.peer.ack(&batch[1]);
    assert!(scene.peer.pop(&ORDERLY).is_empty());
    scene.peer.ack(&batch[0]);
    assert_eq!(bodies(&jobs(&next.receive())), ["c"]);
}

#[test]
fn a_batch_is_redelivered_from_its_first_unacknowledged_message_also_after_a_restart() {
    let mut scene = Scene::start("");
    scene.send(&["a", "b", "c"]);
    let batch = scene.peer.pop(&ORDERLY);
    scene.peer.ack(&batch[0]);
    scene.advance(1_000);
    let changed = scene.peer.change(&batch[1], "60000", &[]);
    assert_eq!(changed.handle[1..4], [&*batch[1].handle[1], "61000", "999"]);
    let mut scene = scene.restart("");
    scene.advance(59_000);
    let mut next = scene.held(POP_MESSAGE, &WAITING);
    scene.advance(1_000);
    let response = next.receive();
    assert_eq!((bodies(&jobs(&response)), response.field("orderCountInfo")), (vec!["b", "c"], "0 qo0%1 1;0 0 0"));
    scene.peer.ack(&changed);
    assert_eq!(scene.peer.backlog(), (2, 2), "the handle of an earlier delivery ends nothing");
}

#[test]
fn the_same_attempt_gets_its_batch_again_without_counting() {
    let mut scene = Scene::start("");
    scene.send(&["a"]);
    let attempt = |id| pop_fields(&ORDERLY).into_iter().chain([("attemptId", id)]).collect::<Vec<_>>();
    for _ in 0..2 {
        assert_eq!(scene.peer.call(POP_MESSAGE, &attempt("first"), &[]).field("orderCountInfo"), "0 0 0");
    }
    let has_message =
        ["first", "second"].map(|id| scene.peer.call(NOTIFICATION, &attempt(id), &[]).field("hasMsg") == "true");
    assert_eq!(has_message, [true, false]);
}

#[test]
fn a_reset_opens_the_queue_and_a_clock_step_does_not_keep_it_closed() {
    let mut scene = Scene::start("");
    scene.send(&["a", "b", "c"]);
    let before = scene.peer.pop(&ORDERLY);
    scene.reset_to("2");
    assert_eq!(bodies(&scene.peer.pop(&ORDERLY)), ["c"]);
    before.iter().for_each(|job| scene.peer.ack(job));
    scene.clock.set_wall_ms(START_MS - 86_400_000);
    let mut next = scene.held(POP_MESSAGE, &WAITING);
    scene.advance(30_000);
    assert_eq!(bodies(&jobs(&next.receive())), ["c"]);
}

#[test]
fn only_an_orderly_pop_is_refused_while_the_master_hands_over() {
    let mut scene = Scene::start("");
    scene.create_topic("");
    let _controller = scene.begin_hand_over();
    assert_eq!(scene.peer.call(POP_MESSAGE, &pop_fields(&[("order", "true")]), &[]).code, SERVICE_NOT_AVAILABLE);
    assert!(scene.peer.pop(&[]).is_empty());
}

#[test]
fn only_the_message_that_blocks_a_queue_becomes_a_dead_letter_on_request() {
    let mut scene = Scene::start("");
    scene.send(&["stuck", "b", "c"]);
    let give_up = |scene: &mut Scene, offset| {
        let fields = [("consumerGroup", "CG"), ("topic", "T"), ("queueId", "0"), ("offset", offset)];
        scene.peer.call(DEAD_LETTER_BLOCKING, &fields, &[])
    };
    scene.peer.pop(&ORDERLY);
    assert!(give_up(&mut scene, "0").remark.contains("its first delivery has not ended"));
    scene.advance(30_000);
    let batch = scene.peer.pop(&ORDERLY);
    assert!(give_up(&mut scene, "1").remark.contains("it is not the first unacknowledged message"));
    assert_eq!(give_up(&mut scene, "0").code, SUCCESS);
    assert_ne!(give_up(&mut scene, "0").code, SUCCESS, "a repeat stores no second dead letter");
    assert!(scene.peer.pop(&ORDERLY).is_empty(), "the rest of the batch is still in flight");
    scene.peer.ack(&batch[1]);
    assert_eq!(bodies(&scene.peer.pop(&ORDERLY)), ["c"]);
    assert_eq!(bodies(&scene.peer.pop(&[("consumerGroup", "reader"), ("topic", "%DLQ%CG")])), ["stuck"]);
}
