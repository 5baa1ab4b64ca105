import com.alibaba.fastjson2.JSON;
import com.alibaba.fastjson2.JSONObject;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Base64;
import java.util.List;
import java.util.concurrent.Semaphore;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.locks.LockSupport;
import java.util.function.Consumer;
import java.util.function.IntSupplier;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendCallback;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.remoting.protocol.RemotingCommand;
import org.apache.rocketmq.remoting.protocol.SerializeType;

/** Apache's client as a load, with the requests and the pacing of load-process.ts. Argument: NAME_SERVER. */
public final class WorkloadClient {
    private static final int MAX_IN_FLIGHT = 10_000;
    /** A consumer whose first heartbeat fails gets its queues after the next one (30 s) and the next rebalance (20 s). */
    private static final long PATIENCE_NANOS = 60_000_000_000L;

    private final String nameServer;
    private final DefaultMQProducer producer = new DefaultMQProducer("workloads");
    private final List<DefaultMQPushConsumer> consumers = new ArrayList<>();
    private final AtomicInteger received = new AtomicInteger();
    private volatile long[] latencyNanos = new long[0];

    private WorkloadClient(String nameServer) throws Exception {
        this.nameServer = nameServer;
        producer.setNamesrvAddr(nameServer);
        producer.setSendMsgTimeout(30_000);
        producer.start();
    }

    public static void main(String[] arguments) throws Exception {
        PrintStream responses = System.out;
        System.setOut(System.err);
        System.setProperty(RemotingCommand.SERIALIZE_TYPE_PROPERTY, SerializeType.ROCKETMQ.name());
        WorkloadClient client = new WorkloadClient(arguments[0]);
        BufferedReader lines = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = lines.readLine(); line != null; line = lines.readLine()) {
            JSONObject request = JSON.parseObject(line);
            JSONObject response = JSONObject.of("id", request.getIntValue("id"));
            try {
                response.put("result", switch (request.getString("op")) {
                    case "subscribe" -> client.subscribe(request);
                    case "offer" -> client.offer(request);
                    case "drain" -> client.drain(request);
                    default -> throw new IllegalArgumentException("no such op: " + request.getString("op"));
                });
            } catch (Exception e) {
                response.put("error", e.toString());
            }
            responses.println(response);
        }
        System.exit(0);
    }

    private DefaultMQPushConsumer consume(String group, JSONObject request, Consumer<byte[]> onMessage) throws Exception {
        DefaultMQPushConsumer consumer = new DefaultMQPushConsumer(group);
        consumer.setNamesrvAddr(nameServer);
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        for (String topic : request.getList("topics", String.class)) {
            consumer.subscribe(topic, "*");
        }
        consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
            messages.forEach(message -> onMessage.accept(message.getBody()));
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        consumer.start();
        return consumer;
    }

    private JSONObject subscribe(JSONObject request) throws Exception {
        consumers.forEach(DefaultMQPushConsumer::shutdown);
        consumers.clear();
        for (String group : request.getList("groups", String.class)) {
            consumers.add(consume(group, request, body -> {
                long latency = System.nanoTime() - ByteBuffer.wrap(body).getLong();
                long[] latencies = latencyNanos;
                int index = received.getAndIncrement();
                if (index < latencies.length) {
                    latencies[index] = latency;
                }
            }));
        }
        return null;
    }

    private JSONObject offer(JSONObject request) throws Exception {
        List<String> topics = request.getList("topics", String.class);
        byte[] template = Base64.getDecoder().decode(request.getString("body"));
        int count = request.getIntValue("count");
        double intervalNanos = 1e9 / request.getDoubleValue("rate");
        latencyNanos = new long[count * consumers.size()];
        received.set(0);
        AtomicInteger failed = new AtomicInteger();
        Semaphore inFlight = new Semaphore(MAX_IN_FLIGHT);
        SendCallback callback = new SendCallback() {
            public void onSuccess(SendResult result) {
                inFlight.release();
            }

            public void onException(Throwable error) {
                failed.incrementAndGet();
                inFlight.release();
            }
        };
        long start = System.nanoTime();
        for (int sent = 0; sent < count; sent++) {
            long intended = start + (long) (sent * intervalNanos);
            while (System.nanoTime() < intended) {
                LockSupport.parkNanos(1_000_000);
            }
            byte[] body = template.clone();
            ByteBuffer.wrap(body).putLong(intended);
            inFlight.acquire();
            try {
                producer.send(new Message(topics.get(sent % topics.size()), body), callback);
            } catch (Exception e) {
                callback.onException(e);
            }
        }
        inFlight.acquire(MAX_IN_FLIGHT);
        int expected = (count - failed.get()) * consumers.size();
        whileProgressing(() -> expected - received.get());
        long[] sorted = Arrays.copyOf(latencyNanos, Math.max(1, Math.min(received.get(), latencyNanos.length)));
        Arrays.sort(sorted);
        JSONObject result = JSONObject.of("received", received.get(), "failed", failed.get(), "missing", expected - received.get());
        result.put("p50Ms", sorted[sorted.length / 2] / 1e6);
        result.put("p99Ms", sorted[(int) (sorted.length * 0.99)] / 1e6);
        result.put("maxMs", sorted[sorted.length - 1] / 1e6);
        return result;
    }

    private JSONObject drain(JSONObject request) throws Exception {
        int count = request.getIntValue("count");
        AtomicInteger drained = new AtomicInteger();
        AtomicLong first = new AtomicLong();
        AtomicLong last = new AtomicLong();
        DefaultMQPushConsumer consumer = consume(request.getList("groups", String.class).get(0), request, body -> {
            int number = drained.incrementAndGet();
            if (number == 1 || number == count) {
                (number == 1 ? first : last).set(System.nanoTime());
            }
        });
        whileProgressing(() -> count - drained.get());
        consumer.shutdown();
        if (drained.get() < count) {
            throw new IllegalStateException("received " + drained.get() + " of " + count + " messages of the backlog");
        }
        return JSONObject.of("perSecond", count * 1e9 / (last.get() - first.get()));
    }

    private static void whileProgressing(IntSupplier remaining) throws InterruptedException {
        long since = System.nanoTime();
        for (int last = remaining.getAsInt(); last > 0 && System.nanoTime() - since < PATIENCE_NANOS; Thread.sleep(10)) {
            if (remaining.getAsInt() < last) {
                last = remaining.getAsInt();
                since = System.nanoTime();
            }
        }
    }
}
