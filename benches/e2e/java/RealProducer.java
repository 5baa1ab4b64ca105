import com.alibaba.fastjson2.JSONObject;
import java.util.ArrayList;
import java.util.Base64;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.LongAdder;
import org.apache.rocketmq.client.exception.MQClientException;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.LocalTransactionState;
import org.apache.rocketmq.client.producer.SendStatus;
import org.apache.rocketmq.client.producer.TransactionListener;
import org.apache.rocketmq.client.producer.TransactionMQProducer;
import org.apache.rocketmq.common.compression.CompressionType;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.common.message.MessageQueue;
import org.apache.rocketmq.remoting.RPCHook;

/** Sends the messages of a row of real/rows.ts; real/producer.ts is the same for our client. */
final class RealProducer {
    private static final String[] TAGS =
        {"created", "paid", "packed", "shipped", "delivered", "refunded", "cancelled", "returned"};
    /** None is ever shut down: that would stop the accumulator, which all producers of a process share. */
    private static final Map<String, RealProducer> BY_ROW = new HashMap<>();

    private final AtomicInteger next = new AtomicInteger();
    private final String topic;
    private final String shape;
    private final int inFlight;
    private final int orderingKeys;
    private final byte[][] bodies;
    private final DefaultMQProducer producer;
    private final List<MessageQueue> queues;

    private RealProducer(String nameServer, RPCHook signer, JSONObject request) throws Exception {
        JSONObject row = request.getJSONObject("row");
        topic = request.getString("topic");
        shape = row.getString("shape");
        inFlight = request.getIntValue("inFlight");
        orderingKeys = row.getIntValue("orderingKeys", 5_000);
        bodies = request.getList("bodies", String.class).stream().map(Base64.getDecoder()::decode).toArray(byte[][]::new);
        String group = "real_" + BY_ROW.size();
        producer = row.getBooleanValue("transaction")
            ? committing(group, signer)
            : new DefaultMQProducer(group, signer, row.getBooleanValue("enableTrace"), null);
        producer.setNamesrvAddr(nameServer);
        producer.setUseTLS(signer != null);
        producer.setMqClientApiTimeout(30_000);
        producer.setSendMsgTimeout(20_000);
        producer.setAutoBatch(row.getBooleanValue("autoBatch"));
        if (row.containsKey("compressType")) {
            producer.setCompressType(CompressionType.of(row.getString("compressType")));
        } else {
            producer.setCompressMsgBodyOverHowmuch(Integer.MAX_VALUE);
        }
        producer.start();
        queues = fetchQueues();
    }

    /** A request that was in flight when this process was paused times out now, and closes the name server's connection. */
    private List<MessageQueue> fetchQueues() throws Exception {
        for (int triesLeft = 10; ; triesLeft--) {
            try {
                return producer.fetchPublishMessageQueues(topic);
            } catch (MQClientException error) {
                if (triesLeft == 0) throw error;
                Thread.sleep(200);
            }
        }
    }

    static RealProducer of(String nameServer, RPCHook signer, JSONObject request) throws Exception {
        JSONObject row = request.getJSONObject("row");
        String name = row.getString("name");
        if (!BY_ROW.containsKey(name)) {
            BY_ROW.put(name, new RealProducer(nameServer, signer, request));
        }
        // It is a setting of the shared accumulator.
        BY_ROW.get(name).producer.batchMaxBytes(row.getIntValue("batchBytes", 32 * 1024));
        return BY_ROW.get(name);
    }

    private static TransactionMQProducer committing(String group, RPCHook signer) {
        TransactionMQProducer committing = new TransactionMQProducer(group, signer);
        committing.setTransactionListener(new TransactionListener() {
            @Override
            public LocalTransactionState executeLocalTransaction(Message message, Object argument) {
                return LocalTransactionState.COMMIT_MESSAGE;
            }

            @Override
            public LocalTransactionState checkLocalTransaction(MessageExt message) {
                return LocalTransactionState.COMMIT_MESSAGE;
            }
        });
        return committing;
    }

    private Message message(int n) {
        byte[] body = bodies[n % bodies.length];
        if (shape.equals("bare")) {
            return new Message(topic, body);
        }
        Message message = new Message(topic, TAGS[n % TAGS.length], "order-" + n, body);
        message.putUserProperty("tenant", "t" + n % 50);
        message.putUserProperty("region", "eu-west");
        message.putUserProperty("version", "3");
        if (shape.equals("timer")) {
            message.setDelayTimeMs(3_600_000 + n % 60_000);
        }
        return message;
    }

    JSONObject saturate(double seconds) throws Exception {
        long start = System.nanoTime();
        long end = start + (long) (seconds * 1e9);
        JSONObject result = producer instanceof TransactionMQProducer ? sendTransactions(end) : sendPipelined(end);
        result.put("seconds", (System.nanoTime() - start) / 1e9);
        return result;
    }

    private JSONObject sendPipelined(long end) throws Exception {
        LoadProducer.Window window = new LoadProducer.Window(inFlight, 1);
        while (System.nanoTime() < end) {
            window.room.acquire();
            int n = next.getAndIncrement();
            if (shape.equals("ordered")) {
                int queue = Math.floorMod(("customer-" + n % orderingKeys).hashCode(), queues.size());
                producer.send(message(n), queues.get(queue), window);
            } else {
                producer.send(message(n), window);
            }
        }
        return window.await();
    }

    /** Java has no asynchronous transactions, so each one in flight takes a thread. */
    private JSONObject sendTransactions(long end) throws Exception {
        LongAdder acked = new LongAdder();
        LongAdder failed = new LongAdder();
        List<Thread> senders = new ArrayList<>();
        for (int i = 0; i < inFlight; i++) {
            Thread sender = new Thread(() -> {
                while (System.nanoTime() < end) {
                    (sendTransaction() ? acked : failed).increment();
                }
            });
            sender.start();
            senders.add(sender);
        }
        for (Thread sender : senders) {
            sender.join();
        }
        return JSONObject.of("acked", acked.sum(), "failed", failed.sum());
    }

    private boolean sendTransaction() {
        try {
            return producer.sendMessageInTransaction(message(next.getAndIncrement()), null).getSendStatus() == SendStatus.SEND_OK;
        } catch (Exception e) {
            return false;
        }
    }
}
