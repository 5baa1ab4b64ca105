import com.alibaba.fastjson2.JSONObject;
import java.util.List;
import java.util.Set;
import java.util.concurrent.Callable;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.stream.IntStream;
import org.apache.rocketmq.acl.common.AclClientRPCHook;
import org.apache.rocketmq.acl.common.SessionCredentials;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.Message;

/**
 * Sends messages of 1 KiB from 16 threads as fast as it can, consumes them, and prints the times as JSON. Any failed send ends it.
 * Arguments: NAME_SERVER ACCESS_KEY SECRET_KEY TOPIC COUNT.
 */
public final class QuotaClient {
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
        int count = Integer.parseInt(arguments[4]);
        DefaultMQProducer producer = new DefaultMQProducer("limited", hook);
        producer.setNamesrvAddr(arguments[0]);
        producer.start();
        // The first send of a cold JVM may need more than the default timeout.
        producer.send(new Message(topic, new byte[1024]), 30_000);
        Callable<Object> send = () -> producer.send(new Message(topic, new byte[1024]));
        List<Callable<Object>> sends = IntStream.range(1, count).mapToObj(index -> send).toList();
        long began = System.currentTimeMillis();
        for (Future<Object> result : Executors.newFixedThreadPool(16).invokeAll(sends)) {
            result.get();
        }
        long sent = System.currentTimeMillis();

        Set<String> ids = ConcurrentHashMap.newKeySet();
        CountDownLatch missing = new CountDownLatch(count);
        DefaultMQPushConsumer consumer = new DefaultMQPushConsumer("billing", hook);
        consumer.setNamesrvAddr(arguments[0]);
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        consumer.subscribe(topic, "*");
        consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
            if (ids.add(messages.get(0).getMsgId())) {
                missing.countDown();
            }
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        consumer.start();
        missing.await(60, TimeUnit.SECONDS);
        return JSONObject.of("sendMs", sent - began, "readMs", System.currentTimeMillis() - sent, "received", ids.size());
    }
}
