import com.alibaba.fastjson2.JSONObject;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendCallback;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.common.compression.CompressionType;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageQueue;

/**
 * Sends messages with bodies of {@link Bodies}. Fields: nameServer, topic, group, from, count, bytes; and, each
 * optional: tags, keys, properties (text fields of a message), compress (ZLIB, LZ4, ZSTD: every body is compressed),
 * batch (messages a request), autoBatch, oneway, brokerName with queueId, delay (delayTimeLevel, delayTimeSec, delayMs
 * or deliverTimeMs). The result has a row for each SendResult.
 */
final class Produce {
    private final JSONObject request;
    private final DefaultMQProducer producer;
    private final List<Map<String, Object>> sent = new ArrayList<>();

    private Produce(JSONObject request) {
        this.request = request;
        this.producer = new DefaultMQProducer(request.getString("group"));
        PeerClient.connect(producer, request);
        producer.setSendMsgTimeout(10_000);
        producer.setAutoBatch(request.getBooleanValue("autoBatch"));
        String compress = request.getString("compress");
        if (compress == null) {
            producer.setCompressMsgBodyOverHowmuch(Integer.MAX_VALUE);
        } else {
            producer.setCompressType(CompressionType.of(compress));
            producer.setCompressMsgBodyOverHowmuch(1);
        }
    }

    static List<Map<String, Object>> run(JSONObject request) throws Exception {
        Produce produce = new Produce(request);
        produce.producer.start();
        try {
            if (request.getBooleanValue("autoBatch")) {
                produce.sendAllAtOnce();
            } else {
                produce.sendAll();
            }
        } finally {
            // Netty's threads take up to three seconds to end; nobody has to wait for them.
            new Thread(produce.producer::shutdown, "producer-shutdown").start();
        }
        return produce.sent;
    }

    /** Takes back a message that is to be delivered later; its msgId. Fields: nameServer, topic, group, recallHandle. */
    static String recall(JSONObject request) throws Exception {
        DefaultMQProducer producer = new Produce(request).producer;
        producer.start();
        try {
            return producer.recallMessage(request.getString("topic"), request.getString("recallHandle"));
        } finally {
            new Thread(producer::shutdown, "producer-shutdown").start();
        }
    }

    private void sendAll() throws Exception {
        int from = request.getIntValue("from");
        int end = from + request.getIntValue("count");
        int batch = Math.max(1, request.getIntValue("batch"));
        for (int first = from; first < end; first += batch) {
            List<Message> messages = new ArrayList<>();
            for (int index = first; index < Math.min(first + batch, end); index++) {
                messages.add(message(index));
            }
            send(first, messages);
        }
    }

    /** Asynchronous sends, which the producer gathers into batches. */
    private void sendAllAtOnce() throws Exception {
        int from = request.getIntValue("from");
        List<CompletableFuture<SendResult>> results = new ArrayList<>();
        for (int index = from; index < from + request.getIntValue("count"); index++) {
            CompletableFuture<SendResult> result = new CompletableFuture<>();
            results.add(result);
            producer.send(message(index), new SendCallback() {
                @Override
                public void onSuccess(SendResult sent) {
                    result.complete(sent);
                }

                @Override
                public void onException(Throwable error) {
                    result.completeExceptionally(error);
                }
            });
        }
        for (int at = 0; at < results.size(); at++) {
            row(from + at, results.get(at).get());
        }
    }

    private Message message(int index) {
        Message message = new Message(request.getString("topic"), Bodies.of(index, request.getIntValue("bytes")));
        if (request.containsKey("tags")) {
            message.setTags(request.getString("tags"));
        }
        if (request.containsKey("keys")) {
            message.setKeys(request.getString("keys") + index);
        }
        JSONObject properties = request.getJSONObject("properties");
        if (properties != null) {
            properties.forEach((name, value) -> message.putUserProperty(name, String.valueOf(value)));
        }
        JSONObject delay = request.getJSONObject("delay");
        if (delay != null) {
            delay.keySet().forEach(way -> setDelay(message, way, delay.getLongValue(way)));
        }
        return message;
    }

    private static void setDelay(Message message, String way, long value) {
        switch (way) {
            case "delayTimeLevel":
                message.setDelayTimeLevel((int) value);
                break;
            case "delayTimeSec":
                message.setDelayTimeSec(value);
                break;
            case "delayMs":
                message.setDelayTimeMs(value);
                break;
            case "deliverTimeMs":
                message.setDeliverTimeMs(value);
                break;
            default:
                throw new IllegalArgumentException("no such delay: " + way);
        }
    }

    private void send(int first, List<Message> messages) throws Exception {
        if (request.getBooleanValue("oneway")) {
            producer.sendOneway(messages.get(0));
        } else if (request.containsKey("batch")) {
            row(first, producer.send(messages));
        } else if (request.containsKey("queueId")) {
            String brokerName = request.getString("brokerName");
            MessageQueue queue = new MessageQueue(request.getString("topic"), brokerName, request.getIntValue("queueId"));
            row(first, producer.send(messages.get(0), queue));
        } else {
            row(first, producer.send(messages.get(0)));
        }
    }

    private void row(int index, SendResult result) {
        Map<String, Object> row = new LinkedHashMap<>();
        row.put("index", index);
        row.put("status", result.getSendStatus().name());
        row.put("msgId", result.getMsgId());
        row.put("offsetMsgId", result.getOffsetMsgId());
        row.put("brokerName", result.getMessageQueue().getBrokerName());
        row.put("queueId", result.getMessageQueue().getQueueId());
        row.put("queueOffset", result.getQueueOffset());
        row.put("recallHandle", result.getRecallHandle());
        sent.add(row);
    }
}
