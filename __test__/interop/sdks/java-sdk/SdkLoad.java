import com.google.gson.Gson;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Scanner;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Semaphore;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.atomic.LongAdder;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;
import org.apache.rocketmq.client.apis.consumer.SimpleConsumer;
import org.apache.rocketmq.client.apis.message.MessageView;
import org.apache.rocketmq.client.apis.producer.Producer;

/** The load of benches/grpc.ts, with Apache's SDK for Java on its default settings. Requests and results are JSON lines. */
public final class SdkLoad {
    private static final ClientServiceProvider SDK = ClientServiceProvider.loadService();
    private static final int SENDS_IN_FLIGHT = 64;
    private static final int RECEIVERS = 4;
    private static final int BODY_BYTES = 1024;

    private static final class Request {
        int id;
        String op, endpoints, topic;
        long ms, messages;
    }

    private final Producer producer;
    private final SimpleConsumer consumer;
    private final String topic;
    private final LongAdder done = new LongAdder();
    private final LongAdder failed = new LongAdder();

    private SdkLoad(Request request) throws Exception {
        var configuration = ClientConfiguration.newBuilder().setEndpoints(request.endpoints).build();
        topic = request.topic;
        producer = SDK.newProducerBuilder().setClientConfiguration(configuration).setTopics(topic).build();
        consumer = SDK.newSimpleConsumerBuilder().setClientConfiguration(configuration).setConsumerGroup(topic + "Group")
            .setAwaitDuration(Duration.ofSeconds(5)).setSubscriptionExpressions(Map.of(topic, FilterExpression.SUB_ALL)).build();
    }

    public static void main(String[] arguments) throws Exception {
        var gson = new Gson();
        var loads = new HashMap<String, SdkLoad>();
        for (var input = new Scanner(System.in); input.hasNextLine();) {
            Request request = gson.fromJson(input.nextLine(), Request.class);
            if (!loads.containsKey(request.endpoints)) loads.put(request.endpoints, new SdkLoad(request));
            System.out.println(gson.toJson(Map.of("id", request.id, "result", loads.get(request.endpoints).run(request))));
        }
        Runtime.getRuntime().halt(0);
    }

    private Map<String, Number> run(Request request) throws Exception {
        long began = System.nanoTime();
        long end = began + request.ms * 1_000_000;
        switch (request.op) {
            case "send" -> send(end);
            case "receive" -> receive(end, request.messages);
            case "join" -> consumer.receive(1, Duration.ofMinutes(10));
            default -> throw new IllegalArgumentException(request.op);
        }
        return Map.of("messages", done.sumThenReset(), "failures", failed.sumThenReset(), "seconds", (System.nanoTime() - began) / 1e9);
    }

    private void count(Object result, Throwable error) {
        (error == null ? done : failed).increment();
    }

    private void send(long end) throws Exception {
        byte[] body = new byte[BODY_BYTES];
        ThreadLocalRandom.current().nextBytes(body);
        Semaphore slots = new Semaphore(SENDS_IN_FLIGHT);
        while (System.nanoTime() < end) {
            slots.acquire();
            producer.sendAsync(SDK.newMessageBuilder().setTopic(topic).setBody(body).build())
                .whenComplete(this::count).whenComplete((receipt, error) -> slots.release());
        }
        slots.acquire(SENDS_IN_FLIGHT);
    }

    /** Stops before the backlog is used up, so that no receive waits. */
    private void receive(long end, long backlog) throws Exception {
        List<Thread> threads = new ArrayList<>();
        for (int i = 0; i < RECEIVERS; i++) {
            threads.add(new Thread(() -> {
                while (System.nanoTime() < end && done.sum() + failed.sum() < backlog - 2 * 32 * RECEIVERS) {
                    try {
                        List<MessageView> messages = consumer.receive(32, Duration.ofMinutes(10));
                        CompletableFuture.allOf(messages.stream().map(message -> consumer.ackAsync(message).whenComplete(this::count))
                            .toArray(CompletableFuture[]::new)).exceptionally(error -> null).join();
                    } catch (Exception error) {
                        failed.increment();
                    }
                }
            }));
        }
        threads.forEach(Thread::start);
        for (Thread thread : threads) thread.join();
    }
}
