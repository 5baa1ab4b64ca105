import com.alibaba.fastjson2.JSONObject;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.client.producer.SendStatus;
import org.apache.rocketmq.common.message.Message;

/** A producer on its default settings that sends every 10 ms, and reports what became of the sends. */
final class SteadySender extends Thread {
    private static final Map<String, SteadySender> BY_GROUP = new ConcurrentHashMap<>();

    private final DefaultMQProducer producer;
    private final String topic;
    private final boolean isOrdered;
    private final List<String> failures = new ArrayList<>();
    private int acknowledged;
    private long longestPauseMs;

    private SteadySender(JSONObject request) {
        producer = new DefaultMQProducer(request.getString("group"));
        producer.setNamesrvAddr(request.getString("nameServer"));
        topic = request.getString("topic");
        isOrdered = request.getBooleanValue("ordered");
    }

    /** Starts the group's sender, or gives it other name servers. Returns what has happened since the call before. */
    static JSONObject report(JSONObject request) throws Exception {
        SteadySender sender = BY_GROUP.get(request.getString("group"));
        if (sender == null) {
            sender = new SteadySender(request);
            sender.producer.start();
            sender.start();
            BY_GROUP.put(request.getString("group"), sender);
        } else if (request.containsKey("nameServer")) {
            sender.producer.getDefaultMQProducerImpl().getMqClientFactory().getMQClientAPIImpl()
                .updateNameServerAddressList(request.getString("nameServer"));
        }
        return sender.take();
    }

    private synchronized JSONObject take() {
        JSONObject report = new JSONObject(
            Map.of("acknowledged", acknowledged, "failures", List.copyOf(failures), "longestPauseMs", longestPauseMs));
        failures.clear();
        acknowledged = 0;
        longestPauseMs = 0;
        return report;
    }

    @Override
    public void run() {
        long lastMs = System.currentTimeMillis();
        while (true) {
            String failure = send();
            synchronized (this) {
                if (failure == null) {
                    acknowledged++;
                    longestPauseMs = Math.max(longestPauseMs, System.currentTimeMillis() - lastMs);
                    lastMs = System.currentTimeMillis();
                } else {
                    failures.add(failure);
                }
            }
        }
    }

    /** Why the send failed, or null. Java does not retry a send to a chosen queue. */
    private String send() {
        try {
            Thread.sleep(10);
            Message message = new Message(topic, new byte[] {1});
            SendResult result =
                isOrdered ? producer.send(message, (queues, sent, key) -> queues.get(0), null) : producer.send(message);
            return result.getSendStatus() == SendStatus.SEND_OK ? null : result.getSendStatus().name();
        } catch (Exception e) {
            return e + ", caused by " + e.getCause();
        }
    }
}
