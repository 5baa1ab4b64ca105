import com.alibaba.fastjson2.JSON;
import com.alibaba.fastjson2.JSONObject;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.rocketmq.client.ClientConfig;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.ConsumeOrderlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.consumer.listener.MessageListenerOrderly;
import org.apache.rocketmq.client.producer.LocalTransactionState;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.client.producer.SendStatus;
import org.apache.rocketmq.client.producer.TransactionListener;
import org.apache.rocketmq.client.producer.TransactionMQProducer;
import org.apache.rocketmq.client.producer.selector.SelectMessageQueueByHash;
import org.apache.rocketmq.common.UtilAll;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.common.message.MessageQueue;
import org.apache.rocketmq.remoting.protocol.heartbeat.MessageModel;

/**
 * An application on Apache's clients, which knows only the name server in its argument. It speaks the protocol of
 * PeerClient. Unlike the members there, its consumers keep the default start, the end of a queue.
 */
public final class Shop implements TransactionListener {
    private final String nameServer;
    private final TransactionMQProducer producer = new TransactionMQProducer("shop");
    private final Map<String, DefaultMQPushConsumer> consumers = new HashMap<>();

    private Shop(String nameServer) throws Exception {
        this.nameServer = nameServer;
        configure(producer);
        // On a busy machine a Java process takes seconds for its first send.
        producer.setSendMsgTimeout(30_000);
        // A retry on the other broker would hide a refusal.
        producer.setRetryTimesWhenSendFailed(0);
        producer.setTransactionListener(this);
        producer.start();
    }

    public static void main(String[] arguments) throws Exception {
        Shop shop = new Shop(arguments[0]);
        BufferedReader lines = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = lines.readLine(); line != null; line = lines.readLine()) {
            JSONObject request = JSON.parseObject(line);
            try {
                print(Map.of("id", request.get("id"), "result", shop.perform(request)));
            } catch (Exception e) {
                print(Map.of("id", request.get("id"), "error", e + ", caused by " + e.getCause()));
            }
        }
        System.exit(0);
    }

    private static void print(Map<String, Object> line) {
        System.out.println(JSON.toJSONString(line));
    }

    /** The intervals are 30 and 5 seconds by default. */
    private void configure(ClientConfig client) {
        client.setNamesrvAddr(nameServer);
        client.setMqClientApiTimeout(30_000);
        client.setPollNameServerInterval(1_000);
        client.setHeartbeatBrokerInterval(1_000);
        client.setPersistConsumerOffsetInterval(500);
    }

    private Object perform(JSONObject request) throws Exception {
        String group = request.getString("group");
        switch (request.getString("op")) {
            case "send":
                return send(request);
            case "writable":
                return writable(request.getString("topic"));
            case "consume":
                consumers.put(group, consume(group, request));
                return true;
            case "reading":
                return reading(consumers.get(group), request.getString("topic"));
            case "leave":
                consumers.remove(group).shutdown();
                return true;
            default:
                throw new IllegalArgumentException("no such op: " + request);
        }
    }

    /** Fields: topic, body; optional: level, delayMs, key, transaction. Returns the name of the broker. */
    private String send(JSONObject request) throws Exception {
        Message message = new Message(request.getString("topic"), request.getString("body").getBytes());
        if (request.containsKey("level")) {
            message.setDelayTimeLevel(request.getIntValue("level"));
        }
        if (request.containsKey("delayMs")) {
            message.setDelayTimeMs(request.getLongValue("delayMs"));
        }
        SendResult result;
        if (request.containsKey("key")) {
            result = producer.send(message, new SelectMessageQueueByHash(), request.getString("key"));
        } else if (request.getBooleanValue("transaction")) {
            result = producer.sendMessageInTransaction(message, null);
        } else {
            result = producer.send(message);
        }
        if (result.getSendStatus() != SendStatus.SEND_OK) {
            throw new IllegalStateException(result.toString());
        }
        return result.getMessageQueue().getBrokerName();
    }

    /** From the route that the producer has now. `fetchPublishMessageQueues` would ask the name server. */
    private List<String> writable(String topic) {
        var routes = producer.getDefaultMQProducerImpl().getTopicPublishInfoTable();
        return brokersOf(routes.get(topic).getMessageQueueList());
    }

    @Override
    public LocalTransactionState executeLocalTransaction(Message message, Object arg) {
        return LocalTransactionState.UNKNOW;
    }

    @Override
    public LocalTransactionState checkLocalTransaction(MessageExt message) {
        return LocalTransactionState.COMMIT_MESSAGE;
    }

    /** Fields: topic; optional: orderly, broadcasting, fromNow, failing. */
    private DefaultMQPushConsumer consume(String group, JSONObject request) throws Exception {
        DefaultMQPushConsumer consumer = new DefaultMQPushConsumer(group);
        configure(consumer);
        consumer.subscribe(request.getString("topic"), "*");
        consumer.setAwaitTerminationMillisWhenShutdown(30_000);
        if (request.getBooleanValue("broadcasting")) {
            consumer.setMessageModel(MessageModel.BROADCASTING);
        }
        if (request.getBooleanValue("fromNow")) {
            consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_TIMESTAMP);
            consumer.setConsumeTimestamp(UtilAll.timeMillisToHumanString3(System.currentTimeMillis()));
        }
        if (request.getBooleanValue("orderly")) {
            consumer.registerMessageListener((MessageListenerOrderly) (messages, context) -> {
                // It is slower than the producer, so that there is a backlog for new messages to overtake.
                UtilAll.sleep(250);
                report(group, messages.get(0), false);
                return ConsumeOrderlyStatus.SUCCESS;
            });
        } else {
            consumer.setMaxReconsumeTimes(1);
            consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
                boolean failed = request.getBooleanValue("failing") && fails(messages.get(0));
                report(group, messages.get(0), failed);
                return failed ? ConsumeConcurrentlyStatus.RECONSUME_LATER : ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
            });
        }
        consumer.start();
        return consumer;
    }

    private static boolean fails(MessageExt message) {
        String body = new String(message.getBody());
        return body.startsWith("dead") || (body.startsWith("failing") && message.getReconsumeTimes() == 0);
    }

    private static void report(String group, MessageExt message, boolean failed) {
        String body = new String(message.getBody());
        print(Map.of("group", group, "body", body, "broker", message.getBrokerName(), "failed", failed));
    }

    private static List<String> reading(DefaultMQPushConsumer consumer, String topic) {
        var queues = consumer.getDefaultMQPushConsumerImpl().getRebalanceImpl().getProcessQueueTable().keySet();
        return brokersOf(queues.stream().filter(queue -> queue.getTopic().equals(topic)).toList());
    }

    private static List<String> brokersOf(List<MessageQueue> queues) {
        return queues.stream().map(MessageQueue::getBrokerName).sorted().toList();
    }
}
