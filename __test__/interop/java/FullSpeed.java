import java.util.concurrent.atomic.LongAdder;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendCallback;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.Message;

/**
 * A producer without a limit on its rate, and a consumer with default options that is behind it. Arguments: the name
 * server, the topic, and the seconds of the warm-up and of the measurement. It prints the messages that were stored and
 * consumed during the measurement, and those that were still unread at its end.
 */
public final class FullSpeed implements SendCallback {
    private static final int BODY_BYTES = 1_024;
    private static final int IN_FLIGHT = 1_024;
    /** More than the broker serves as recent. */
    private static final int HEAD_START = 100_000;

    private final LongAdder stored = new LongAdder();
    private final LongAdder consumed = new LongAdder();

    public static void main(String[] arguments) throws Exception {
        FullSpeed run = new FullSpeed();
        run.produce(arguments[0], arguments[1]);
        while (run.stored.sum() < HEAD_START) {
            Thread.sleep(10);
        }
        run.consume(arguments[0], arguments[1]);
        Thread.sleep(1_000L * Integer.parseInt(arguments[2]));
        long storedBefore = run.stored.sum();
        long consumedBefore = run.consumed.sum();
        Thread.sleep(1_000L * Integer.parseInt(arguments[3]));
        long stored = run.stored.sum();
        long consumed = run.consumed.sum();
        System.out.printf("{\"stored\":%d,\"consumed\":%d,\"unread\":%d}%n",
            stored - storedBefore, consumed - consumedBefore, stored - consumed);
        Runtime.getRuntime().halt(0);
    }

    private void produce(String nameServer, String topic) throws Exception {
        DefaultMQProducer producer = new DefaultMQProducer("full_speed_producers");
        producer.setNamesrvAddr(nameServer);
        producer.setInstanceName("producer");
        producer.setSendMsgTimeout(30_000);
        producer.setAutoBatch(true);
        producer.setEnableBackpressureForAsyncMode(true);
        producer.setBackPressureForAsyncSendNum(IN_FLIGHT);
        producer.start();
        byte[] body = new byte[BODY_BYTES];
        new Thread(() -> {
            try {
                while (true) {
                    producer.send(new Message(topic, body), this);
                }
            } catch (Exception error) {
                onException(error);
            }
        }).start();
    }

    private void consume(String nameServer, String topic) throws Exception {
        DefaultMQPushConsumer consumer = new DefaultMQPushConsumer("full_speed_consumers");
        consumer.setNamesrvAddr(nameServer);
        consumer.setInstanceName("consumer");
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        consumer.subscribe(topic, "*");
        consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
            consumed.add(messages.size());
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        consumer.start();
    }

    @Override
    public void onSuccess(SendResult result) {
        stored.increment();
    }

    @Override
    public void onException(Throwable error) {
        error.printStackTrace();
        Runtime.getRuntime().halt(1);
    }
}
