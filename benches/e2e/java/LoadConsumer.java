import com.alibaba.fastjson2.JSON;
import com.alibaba.fastjson2.JSONObject;
import java.util.List;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.atomic.LongAdder;
import java.util.function.Consumer;
import java.util.function.Predicate;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.ConsumeOrderlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.consumer.listener.MessageListenerOrderly;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.remoting.RPCHook;

/** Reads with a push consumer. */
final class LoadConsumer {
    private static DefaultMQPushConsumer receiving;
    private static ReceiveMeter receivingMeter;

    private LoadConsumer() {
    }

    /** Consumes a topic for as long as this process lives, with pulls as large as those of our client. */
    static void follow(String nameServer, RPCHook signer, JSONObject request, LongAdder received) throws Exception {
        boolean parses = request.getBooleanValue("parses");
        DefaultMQPushConsumer consumer = new DefaultMQPushConsumer(request.getString("group"), signer);
        consumer.setNamesrvAddr(nameServer);
        consumer.setUseTLS(signer != null);
        consumer.setMqClientApiTimeout(30_000);
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        consumer.setPullBatchSize(512);
        consumer.setPullBatchSizeInBytes(1024 * 1024);
        consumer.setPullThresholdForQueue(10_000);
        consumer.setConsumeMessageBatchMaxSize(32);
        consumer.subscribe(request.getString("topic"), "*");
        consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
            if (parses) {
                messages.forEach(message -> JSON.parseObject(message.getBody()));
            }
            received.add(messages.size());
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        consumer.start();
    }

    /** Takes a turn at reading a backlog in a way of drain/ways.ts. */
    static JSONObject receive(String nameServer, JSONObject request) throws Exception {
        if (receiving == null) {
            receivingMeter = new ReceiveMeter();
            receiving = startReceiving(nameServer, request, receivingMeter);
        }
        return receivingMeter.takeTurn(request);
    }

    static void stopReceiving() {
        if (receiving == null) {
            return;
        }
        receivingMeter.end();
        receiving.shutdown();
        receiving = null;
    }

    /** Its pulls are as large as our client's. */
    private static DefaultMQPushConsumer startReceiving(String nameServer, JSONObject request, ReceiveMeter meter)
        throws Exception {
        String way = request.getString("way");
        Predicate<MessageExt> read = switch (way) {
            case "fields" -> message -> message.getMsgId() != null && message.getTags() != null
                && message.getKeys() != null && message.getUserProperty("tenant") != null;
            case "json", "awaited" -> message -> JSON.parseObject(message.getBody()).containsKey("id");
            default -> message -> message.getBody().length > 0;
        };
        DefaultMQPushConsumer consumer = new DefaultMQPushConsumer(request.getString("group"));
        consumer.setNamesrvAddr(nameServer);
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        consumer.setPullBatchSize(512);
        consumer.setPullBatchSizeInBytes(1024 * 1024);
        consumer.setPullThresholdForQueue(10_000);
        consumer.setConsumeMessageBatchMaxSize(way.equals("batch") ? 32 : 1);
        consumer.subscribe(request.getString("topic"), "*");
        consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
            messages.forEach(message -> meter.count(read.test(message)));
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        consumer.start();
        return consumer;
    }

    /** Reads count messages as a new group and times from the first message to the last. */
    static JSONObject drain(String nameServer, JSONObject request) throws Exception {
        long count = request.getLongValue("count");
        AtomicLong received = new AtomicLong();
        AtomicLong firstNanos = new AtomicLong();
        AtomicLong lastNanos = new AtomicLong();
        CountDownLatch all = new CountDownLatch(1);
        DefaultMQPushConsumer consumer = new DefaultMQPushConsumer(request.getString("group"));
        consumer.setNamesrvAddr(nameServer);
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        consumer.setPullBatchSize(32);
        consumer.setConsumeMessageBatchMaxSize(request.getIntValue("batch"));
        consumer.setPullThresholdForQueue(10_000);
        consumer.setPullThresholdSizeForQueue(1_000);
        consumer.subscribe(request.getString("topic"), "*");
        Consumer<List<MessageExt>> listener = messages -> {
            firstNanos.compareAndSet(0, System.nanoTime());
            if (received.addAndGet(messages.size()) >= count && lastNanos.compareAndSet(0, System.nanoTime())) {
                all.countDown();
            }
        };
        if (request.getBooleanValue("orderly")) {
            consumer.registerMessageListener((MessageListenerOrderly) (messages, context) -> {
                listener.accept(messages);
                return ConsumeOrderlyStatus.SUCCESS;
            });
        } else {
            consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
                listener.accept(messages);
                return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
            });
        }
        consumer.start();
        boolean complete = all.await(120, TimeUnit.SECONDS);
        consumer.shutdown();
        if (!complete) {
            throw new IllegalStateException("received " + received.get() + " of " + count + " messages");
        }
        JSONObject result = new JSONObject();
        result.put("messages", received.get());
        result.put("seconds", (lastNanos.get() - firstNanos.get()) / 1e9);
        return result;
    }
}
