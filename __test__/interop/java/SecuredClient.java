import com.alibaba.fastjson2.JSONObject;
import java.util.List;
import java.util.TreeSet;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import org.apache.rocketmq.acl.common.AclClientRPCHook;
import org.apache.rocketmq.acl.common.SessionCredentials;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.producer.LocalTransactionState;
import org.apache.rocketmq.client.producer.TransactionListener;
import org.apache.rocketmq.client.producer.TransactionMQProducer;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;

/**
 * Sends and consumes with TLS and signatures, then sends to a forbidden topic, and prints the outcome as JSON. Arguments:
 * NAME_SERVER ACCESS_KEY SECRET_KEY TOPIC GROUP FORBIDDEN_TOPIC.
 */
public final class SecuredClient implements TransactionListener {
    public static void main(String[] arguments) {
        try {
            System.out.println(run(arguments));
            System.exit(0);
        } catch (Exception e) {
            e.printStackTrace();
            System.exit(1);
        }
    }

    private static JSONObject run(String[] arguments) throws Exception {
        AclClientRPCHook hook = new AclClientRPCHook(new SessionCredentials(arguments[1], arguments[2]));
        String topic = arguments[3];
        TransactionMQProducer producer = new TransactionMQProducer("secured", hook);
        producer.setNamesrvAddr(arguments[0]);
        producer.setUseTLS(true);
        producer.setSendMsgTimeout(30_000);
        producer.setMqClientApiTimeout(30_000);
        producer.setHeartbeatBrokerInterval(500);
        producer.setTransactionListener(new SecuredClient());
        producer.start();
        producer.send(new Message(topic, "retried".getBytes()));
        producer.send(List.of(new Message(topic, "batch 1".getBytes()), new Message(topic, "batch 2".getBytes())));
        producer.sendMessageInTransaction(new Message(topic, "checked".getBytes()), null);

        BlockingQueue<String> arrived = new LinkedBlockingQueue<>();
        DefaultMQPushConsumer consumer = new DefaultMQPushConsumer(arguments[4], hook);
        consumer.setNamesrvAddr(arguments[0]);
        consumer.setUseTLS(true);
        consumer.setPollNameServerInterval(500);
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        consumer.subscribe(topic, "*");
        consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
            String body = new String(messages.get(0).getBody());
            if (body.equals("retried") && messages.get(0).getReconsumeTimes() == 0) {
                return ConsumeConcurrentlyStatus.RECONSUME_LATER;
            }
            arrived.add(body);
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        consumer.start();
        TreeSet<String> received = new TreeSet<>();
        for (String body; received.size() < 4 && (body = arrived.poll(60, TimeUnit.SECONDS)) != null;) {
            received.add(body);
        }
        JSONObject outcome = JSONObject.of("received", received);
        try {
            producer.send(new Message(arguments[5], "forbidden".getBytes()));
        } catch (Exception e) {
            outcome.put("refusal", e + " " + e.getCause());
        }
        return outcome;
    }

    @Override
    public LocalTransactionState executeLocalTransaction(Message message, Object argument) {
        return LocalTransactionState.UNKNOW;
    }

    @Override
    public LocalTransactionState checkLocalTransaction(MessageExt message) {
        return LocalTransactionState.COMMIT_MESSAGE;
    }
}
