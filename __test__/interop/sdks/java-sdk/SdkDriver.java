import com.google.gson.Gson;
import java.io.BufferedReader;
import java.io.Closeable;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicBoolean;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.StaticSessionCredentialsProvider;
import org.apache.rocketmq.client.apis.consumer.ConsumeResult;
import org.apache.rocketmq.client.apis.consumer.ConsumeResultSuspend;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;
import org.apache.rocketmq.client.apis.consumer.LitePushConsumer;
import org.apache.rocketmq.client.apis.consumer.LiteSimpleConsumer;
import org.apache.rocketmq.client.apis.consumer.MessageListener;
import org.apache.rocketmq.client.apis.consumer.OffsetOption;
import org.apache.rocketmq.client.apis.consumer.SimpleConsumer;
import org.apache.rocketmq.client.apis.message.MessageView;
import org.apache.rocketmq.client.apis.producer.Producer;
import org.apache.rocketmq.client.apis.producer.Transaction;
import org.apache.rocketmq.client.apis.producer.TransactionResolution;

/** Drives Apache's SDK for Java by JSON lines; see helpers/sdks.ts. */
public final class SdkDriver {
    private static final ClientServiceProvider SDK = ClientServiceProvider.loadService();
    private static final Gson GSON = new Gson();
    private static final Map<String, Closeable> CLIENTS = new ConcurrentHashMap<>();

    private static final class Request {
        int id;
        String op, name, endpoints, accessKey, secretKey, topic, group, filter, body, tag, messageGroup, transaction, handle;
        String liteTopic, from;
        String[] keys;
        Map<String, String> properties;
        Long deliverAtMs;
        Integer priority;
        boolean ack;
    }

    public static void main(String[] arguments) throws Exception {
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line; (line = input.readLine()) != null;) {
            Request request = GSON.fromJson(line, Request.class);
            new Thread(() -> {
                try {
                    print(Map.of("id", request.id, "result", run(request)));
                } catch (Throwable error) {
                    StringBuilder text = new StringBuilder();
                    for (Throwable cause = error; cause != null; cause = cause.getCause()) text.append(cause).append(' ');
                    print(Map.of("id", request.id, "error", text.toString()));
                }
            }).start();
        }
        Runtime.getRuntime().halt(0);
    }

    private static void print(Object value) {
        System.out.println(GSON.toJson(value));
    }

    private static Object run(Request request) throws Exception {
        Closeable client = CLIENTS.get(request.name);
        switch (request.op) {
            case "producer" -> CLIENTS.put(request.name, SDK.newProducerBuilder().setClientConfiguration(configuration(request))
                .setTopics(request.topic).setTransactionChecker(message -> TransactionResolution.COMMIT).build());
            case "simple" -> CLIENTS.put(request.name, SDK.newSimpleConsumerBuilder().setClientConfiguration(configuration(request))
                .setConsumerGroup(request.group).setAwaitDuration(Duration.ofSeconds(1))
                .setSubscriptionExpressions(Map.of(request.topic, new FilterExpression(request.filter))).build());
            case "push" -> CLIENTS.put(request.name, SDK.newPushConsumerBuilder().setClientConfiguration(configuration(request))
                .setConsumerGroup(request.group).setSubscriptionExpressions(Map.of(request.topic, new FilterExpression(request.filter)))
                .setMessageListener(listener(request.name)).build());
            case "litePush" -> CLIENTS.put(request.name, SDK.newLitePushConsumerBuilder().setClientConfiguration(configuration(request))
                .setConsumerGroup(request.group).bindTopic(request.topic).setMessageListener(listener(request.name)).build());
            case "liteSimple" -> CLIENTS.put(request.name, SDK.newLiteSimpleConsumerBuilder().setClientConfiguration(configuration(request))
                .setConsumerGroup(request.group).bindTopic(request.topic).setAwaitDuration(Duration.ofSeconds(1)).build());
            case "subscribe" -> {
                if (client instanceof LiteSimpleConsumer simple) simple.subscribeLite(request.liteTopic);
                else if (request.from == null) ((LitePushConsumer) client).subscribeLite(request.liteTopic);
                else ((LitePushConsumer) client).subscribeLite(request.liteTopic, offsetOption(request.from));
            }
            case "unsubscribe" -> ((LitePushConsumer) client).unsubscribeLite(request.liteTopic);
            case "names" -> {
                return ((LitePushConsumer) client).getLiteTopicSet();
            }
            case "send" -> {
                return send((Producer) client, request);
            }
            case "recall" -> ((Producer) client).recallMessage(request.topic, request.handle);
            case "receive" -> {
                if (client instanceof LiteSimpleConsumer lite) return receiveLite(lite, request);
                SimpleConsumer consumer = (SimpleConsumer) client;
                List<Object> views = new ArrayList<>();
                for (MessageView message : consumer.receive(32, Duration.ofSeconds(60))) {
                    views.add(view(message));
                    if (request.ack) consumer.ack(message);
                    else consumer.changeInvisibleDuration(message, Duration.ofSeconds(1));
                }
                return views;
            }
            case "close" -> CLIENTS.remove(request.name).close();
            default -> throw new IllegalArgumentException(request.op);
        }
        return true;
    }

    private static MessageListener listener(String name) {
        var hasSuspended = new AtomicBoolean();
        return message -> {
            Map<String, Object> view = view(message);
            print(Map.of("name", name, "message", view));
            if ("suspend".equals(view.get("body")) && !hasSuspended.getAndSet(true)) return ConsumeResultSuspend.of(Duration.ofSeconds(1));
            return "fail".equals(view.get("body")) ? ConsumeResult.FAILURE : ConsumeResult.SUCCESS;
        };
    }

    private static OffsetOption offsetOption(String from) {
        long value = Long.parseLong(from.split(" ")[1]);
        return switch (from.split(" ")[0]) {
            case "min" -> OffsetOption.MIN_OFFSET;
            case "max" -> OffsetOption.MAX_OFFSET;
            case "offset" -> OffsetOption.ofOffset(value);
            case "tail" -> OffsetOption.ofTailN(value);
            default -> OffsetOption.ofTimestamp(value);
        };
    }

    private static Object receiveLite(LiteSimpleConsumer consumer, Request request) throws Exception {
        List<Object> views = new ArrayList<>();
        for (MessageView message : consumer.receive(32, Duration.ofSeconds(60))) {
            views.add(view(message));
            if (request.ack) consumer.ack(message);
            else consumer.changeInvisibleDuration(message, Duration.ofSeconds(1));
        }
        return views;
    }

    private static ClientConfiguration configuration(Request request) {
        var builder = ClientConfiguration.newBuilder().setEndpoints(request.endpoints);
        if (request.accessKey != null) {
            builder.setCredentialProvider(new StaticSessionCredentialsProvider(request.accessKey, request.secretKey));
        }
        return builder.build();
    }

    private static Object send(Producer producer, Request request) throws Exception {
        var message = SDK.newMessageBuilder().setTopic(request.topic).setBody(request.body.getBytes(StandardCharsets.UTF_8));
        if (request.tag != null) message.setTag(request.tag);
        if (request.keys != null) message.setKeys(request.keys);
        if (request.properties != null) request.properties.forEach(message::addProperty);
        if (request.messageGroup != null) message.setMessageGroup(request.messageGroup);
        if (request.liteTopic != null) message.setLiteTopic(request.liteTopic);
        if (request.deliverAtMs != null) message.setDeliveryTimestamp(request.deliverAtMs);
        if (request.priority != null) message.setPriority(request.priority);
        Transaction transaction = request.transaction == null ? null : producer.beginTransaction();
        var receipt = transaction == null ? producer.send(message.build()) : producer.send(message.build(), transaction);
        if ("commit".equals(request.transaction)) transaction.commit();
        if ("rollback".equals(request.transaction)) transaction.rollback();
        return Map.of("id", receipt.getMessageId().toString(), "recallHandle", receipt.getRecallHandle());
    }

    private static Map<String, Object> view(MessageView message) {
        Map<String, Object> view = new HashMap<>();
        message.getLiteTopic().ifPresent(name -> view.put("liteTopic", name));
        view.put("id", message.getMessageId().toString());
        view.put("body", StandardCharsets.UTF_8.decode(message.getBody()).toString());
        view.put("tag", message.getTag().orElse(""));
        view.put("keys", message.getKeys());
        view.put("properties", message.getProperties());
        view.put("attempt", message.getDeliveryAttempt());
        return view;
    }
}
