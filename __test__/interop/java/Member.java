import com.alibaba.fastjson2.JSONObject;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.Collection;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.Consumer;
import java.util.function.Supplier;
import org.apache.rocketmq.client.ClientConfig;
import org.apache.rocketmq.client.consumer.DefaultLitePullConsumer;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.MessageSelector;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.ConsumeOrderlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.consumer.listener.MessageListenerOrderly;
import org.apache.rocketmq.client.exception.MQClientException;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.MessageConst;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.common.message.MessageQueue;

/** A member of a group that reads its topic from the first offset and tells of each message: a push or a lite pull consumer. */
final class Member {
    private final String topic;
    private final int failures;
    private final Consumer<Map<String, Object>> received;
    private Supplier<Collection<MessageQueue>> queues;
    private Runnable leave;

    private Member(JSONObject request, Consumer<Map<String, Object>> received) {
        this.received = received;
        topic = request.getString("topic");
        failures = request.getIntValue("failures");
    }

    /**
     * Fields: member, nameServer, topic, group; optional: expression, pulling for a lite pull consumer. Of a push consumer
     * also: sql, failures (how often it fails on each message), maxReconsumeTimes, orderly, assigned (by the broker, which may say POP). Each message is told before it counts
     * as consumed.
     */
    static Member join(JSONObject request, Consumer<Map<String, Object>> received) throws Exception {
        Member member = new Member(request, received);
        String expression = request.containsKey("expression") ? request.getString("expression") : "*";
        if (request.getBooleanValue("pulling")) {
            member.pull(request, expression);
        } else {
            member.listen(request, expression);
        }
        return member;
    }

    private void listen(JSONObject request, String expression) throws Exception {
        DefaultMQPushConsumer consumer = new DefaultMQPushConsumer(request.getString("group"));
        configure(consumer, request);
        // The first rebalance and the first periodic heartbeat fall together, one second after the start: when they collide,
        // pulls are answered "the subscription is not latest" until the next heartbeat. Do not let that be in 30 seconds.
        consumer.setHeartbeatBrokerInterval(1_000);
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        if (request.containsKey("sql")) {
            consumer.subscribe(topic, MessageSelector.bySql(request.getString("sql")));
        } else {
            consumer.subscribe(topic, expression);
        }
        if (request.containsKey("maxReconsumeTimes")) {
            consumer.setMaxReconsumeTimes(request.getIntValue("maxReconsumeTimes"));
        }
        // A message is reported from inside the listener. By default a shutdown commits without waiting for that to return.
        consumer.setAwaitTerminationMillisWhenShutdown(30_000);
        consumer.setClientRebalance(!request.getBooleanValue("assigned"));
        if (request.getBooleanValue("orderly")) {
            consumer.registerMessageListener((MessageListenerOrderly) (messages, context) -> {
                context.setSuspendCurrentQueueTimeMillis(10);
                return take(messages) ? ConsumeOrderlyStatus.SUCCESS : ConsumeOrderlyStatus.SUSPEND_CURRENT_QUEUE_A_MOMENT;
            });
        } else {
            consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) ->
                take(messages) ? ConsumeConcurrentlyStatus.CONSUME_SUCCESS : ConsumeConcurrentlyStatus.RECONSUME_LATER);
        }
        consumer.start();
        queues = () -> consumer.getDefaultMQPushConsumerImpl().getRebalanceImpl().getProcessQueueTable().keySet();
        leave = consumer::shutdown;
    }

    private void pull(JSONObject request, String expression) throws Exception {
        DefaultLitePullConsumer consumer = new DefaultLitePullConsumer(request.getString("group"));
        configure(consumer, request);
        consumer.setAutoCommitIntervalMillis(1_000);
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        consumer.subscribe(topic, expression);
        consumer.start();
        AtomicBoolean left = new AtomicBoolean();
        Thread polls = new Thread(() -> {
            while (!left.get()) {
                take(consumer.poll(100));
                // By itself the client tells the broker nothing in its first ten seconds.
                commit(consumer);
            }
        });
        polls.start();
        queues = () -> {
            try {
                return consumer.assignment();
            } catch (MQClientException e) {
                throw new IllegalStateException(e);
            }
        };
        leave = () -> {
            left.set(true);
            try {
                polls.join();
            } catch (InterruptedException e) {
                throw new IllegalStateException(e);
            }
            consumer.commit();
            consumer.shutdown();
        };
    }

    private static void commit(DefaultLitePullConsumer consumer) {
        try {
            consumer.commit(consumer.assignment(), true);
        } catch (MQClientException e) {
            throw new IllegalStateException(e);
        }
    }

    private static void configure(ClientConfig consumer, JSONObject request) {
        PeerClient.connect(consumer, request);
        // Topics of retries and dead letters are there once there is something in them.
        consumer.setPollNameServerInterval(1_000);
        consumer.setPersistConsumerOffsetInterval(200);
    }

    /** Tells of messages; false if they are to come again. */
    private boolean take(List<MessageExt> messages) {
        messages.forEach(message -> received.accept(row(message)));
        return messages.stream().allMatch(message -> message.getReconsumeTimes() >= failures);
    }

    /** The ids of the queues of the topic that this member reads now. */
    List<Integer> assignment() {
        List<Integer> queueIds = new ArrayList<>();
        for (MessageQueue queue : queues.get()) {
            if (queue.getTopic().equals(topic)) {
                queueIds.add(queue.getQueueId());
            }
        }
        queueIds.sort(null);
        return queueIds;
    }

    void leave() {
        leave.run();
    }

    private static Map<String, Object> row(MessageExt message) {
        byte[] body = message.getBody();
        Map<String, Object> row = new LinkedHashMap<>();
        row.put("index", body.length < 4 ? -1 : ByteBuffer.wrap(body).getInt());
        row.put("bytes", body.length);
        row.put("crc32", Bodies.crc32(body));
        row.put("msgId", message.getMsgId());
        row.put("topic", message.getTopic());
        row.put("queueId", message.getQueueId());
        row.put("queueOffset", message.getQueueOffset());
        row.put("tags", message.getTags());
        row.put("keys", message.getKeys());
        row.put("uniqueKey", message.getProperty(MessageConst.PROPERTY_UNIQ_CLIENT_MESSAGE_ID_KEYIDX));
        row.put("properties", message.getProperties());
        row.put("bornTimestamp", message.getBornTimestamp());
        row.put("storeTimestamp", message.getStoreTimestamp());
        row.put("reconsumeTimes", message.getReconsumeTimes());
        row.put("consumedTimestamp", System.currentTimeMillis());
        return row;
    }
}
