import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;

/** Drains a topic with a push consumer in POP mode, once for each line "group count" on standard input. */
public final class PopDrain {
    public static void main(String[] arguments) throws Exception {
        var input = new java.io.BufferedReader(new java.io.InputStreamReader(System.in));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            String[] words = line.split(" ");
            double seconds = drain(arguments[0], arguments[1], Integer.parseInt(arguments[2]), words[0], Integer.parseInt(words[1]));
            System.out.println("seconds " + seconds);
        }
    }

    /** The time from the first message to the last. Duplicates do not count. */
    private static double drain(String nameServer, String topic, int workers, String group, int count) throws Exception {
        Set<String> seen = ConcurrentHashMap.newKeySet(count);
        AtomicLong firstNanos = new AtomicLong();
        CountDownLatch remaining = new CountDownLatch(count);
        DefaultMQPushConsumer consumer = new DefaultMQPushConsumer(group);
        consumer.setNamesrvAddr(nameServer);
        consumer.setClientRebalance(false);
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        consumer.setConsumeThreadMin(workers);
        consumer.setConsumeThreadMax(workers);
        // With the default of 96 it pauses for 50 ms again and again.
        consumer.setPopThresholdForQueue(10_000);
        consumer.subscribe(topic, "*");
        consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
            firstNanos.compareAndSet(0, System.nanoTime());
            if (seen.add(messages.get(0).getMsgId())) {
                remaining.countDown();
            }
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        consumer.start();
        boolean complete = remaining.await(120, TimeUnit.SECONDS);
        double seconds = (System.nanoTime() - firstNanos.get()) / 1e9;
        consumer.shutdown();
        if (!complete) {
            throw new IllegalStateException(remaining.getCount() + " of " + count + " messages are missing");
        }
        return seconds;
    }
}
