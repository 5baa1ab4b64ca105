import com.alibaba.fastjson2.JSONObject;
import java.util.Map;
import java.util.TreeMap;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.rocketmq.client.exception.MQClientException;
import org.apache.rocketmq.common.message.MessageQueue;
import org.apache.rocketmq.remoting.protocol.body.Connection;
import org.apache.rocketmq.remoting.protocol.body.ConsumeMessageDirectlyResult;
import org.apache.rocketmq.remoting.protocol.body.ConsumerRunningInfo;
import org.apache.rocketmq.remoting.protocol.body.ProcessQueueInfo;
import org.apache.rocketmq.tools.admin.DefaultMQAdminExt;

/** What mqadmin asks of clients through a broker. */
final class ClientRequests {
    private static final Map<String, DefaultMQAdminExt> ADMINS = new ConcurrentHashMap<>();

    private ClientRequests() {
    }

    /** Fields: nameServer, about (what is asked), topic, group, clientId; and timestamp or msgId where it needs one. */
    static Object perform(JSONObject request) throws Exception {
        DefaultMQAdminExt admin = ADMINS.computeIfAbsent(request.getString("nameServer"), ClientRequests::start);
        String topic = request.getString("topic");
        String group = request.getString("group");
        String clientId = request.getString("clientId");
        switch (request.getString("about")) {
            case "resetOffsetByTime":
                return byQueue(admin.resetOffsetByTimestamp(topic, group, request.getLongValue("timestamp"), true));
            case "consumerStatus":
                return byQueue(admin.getConsumeStatus(topic, group, clientId).get(clientId));
            case "runningInfo":
                return runningInfo(admin.getConsumerRunningInfo(group, clientId, true));
            case "consumeMessageDirectly":
                ConsumeMessageDirectlyResult result =
                    admin.consumeMessageDirectly(group, clientId, topic, request.getString("msgId"));
                JSONObject told = new JSONObject();
                told.put("consumeResult", result.getConsumeResult().name());
                if (result.getRemark() != null) {
                    told.put("remark", result.getRemark());
                }
                return told;
            case "producers":
                return admin.examineProducerConnectionInfo(group, topic).getConnectionSet().stream()
                    .map(Connection::getClientId).sorted().toArray();
            case "members":
                return admin.examineConsumerConnectionInfo(group).getConnectionSet().stream()
                    .map(Connection::getClientId).sorted().toArray();
            default:
                throw new IllegalArgumentException("mqadmin is not asked for that: " + request.getString("about"));
        }
    }

    private static DefaultMQAdminExt start(String nameServer) {
        DefaultMQAdminExt admin = new DefaultMQAdminExt(10_000L);
        admin.setNamesrvAddr(nameServer);
        admin.setMqClientApiTimeout(30_000);
        try {
            admin.start();
        } catch (MQClientException e) {
            throw new IllegalStateException(e);
        }
        return admin;
    }

    private static Map<String, Long> byQueue(Map<MessageQueue, Long> offsets) {
        Map<String, Long> sorted = new TreeMap<>();
        offsets.forEach((queue, offset) -> sorted.put(String.valueOf(queue.getQueueId()), offset));
        return sorted;
    }

    private static JSONObject runningInfo(ConsumerRunningInfo info) {
        JSONObject told = new JSONObject();
        told.put("properties", info.getProperties());
        told.put("topics", info.getSubscriptionSet().stream().map(data -> data.getTopic()).toArray());
        Map<String, Long> offsets = new TreeMap<>();
        for (Map.Entry<MessageQueue, ProcessQueueInfo> entry : info.getMqTable().entrySet()) {
            offsets.put(entry.getKey().getTopic() + " " + entry.getKey().getQueueId(), entry.getValue().getCommitOffset());
        }
        told.put("offsets", offsets);
        told.put("jstack", info.getJstack());
        told.put("text", info.formatString());
        return told;
    }
}
