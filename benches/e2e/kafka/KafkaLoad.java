import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.BufferedReader;
import java.io.FileDescriptor;
import java.io.FileOutputStream;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.atomic.LongAdder;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.acl.AccessControlEntry;
import org.apache.kafka.common.acl.AclBinding;
import org.apache.kafka.common.acl.AclOperation;
import org.apache.kafka.common.acl.AclPermissionType;
import org.apache.kafka.common.resource.PatternType;
import org.apache.kafka.common.resource.ResourcePattern;
import org.apache.kafka.common.resource.ResourceType;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;

/**
 * Kafka's own client as a load, with the requests "prepare", "saturate", "follow" and "followed" of load-client.ts, and "setUp".
 * Arguments: BROKERS [CA_FILE USER PASSWORD].
 */
public final class KafkaLoad {
    private static final ObjectMapper JSON = new ObjectMapper();

    private final Map<String, Object> connection = new HashMap<>();
    private final LongAdder followed = new LongAdder();
    private KafkaSender prepared;

    private KafkaLoad(String[] arguments) {
        connection.put("bootstrap.servers", arguments[0]);
        if (arguments.length > 1) {
            String login = "org.apache.kafka.common.security.plain.PlainLoginModule required username=\"%s\" password=\"%s\";";
            connection.put("security.protocol", "SASL_SSL");
            connection.put("ssl.truststore.type", "PEM");
            connection.put("ssl.truststore.location", arguments[1]);
            connection.put("sasl.mechanism", "PLAIN");
            connection.put("sasl.jaas.config", login.formatted(arguments[2], arguments[3]));
        }
    }

    public static void main(String[] arguments) throws Exception {
        PrintStream answers = new PrintStream(new FileOutputStream(FileDescriptor.out), true, StandardCharsets.UTF_8);
        System.setOut(System.err);
        KafkaLoad load = new KafkaLoad(arguments);
        BufferedReader lines = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = lines.readLine(); line != null; line = lines.readLine()) {
            JsonNode request = JSON.readTree(line);
            Map<String, Object> answer = new HashMap<>(Map.of("id", request.get("id")));
            try {
                answer.put("result", load.perform(request));
            } catch (Exception e) {
                answer.put("error", e.toString());
            }
            answers.println(JSON.writeValueAsString(answer));
        }
        System.exit(0);
    }

    private Object perform(JsonNode request) throws Exception {
        switch (request.get("op").asText()) {
            case "setUp" -> setUp(request.get("topic").asText(), request.get("group").asText(), request.get("user").asText());
            case "prepare" -> {
                if (prepared != null) {
                    prepared.close();
                }
                prepared = new KafkaSender(connection, request);
            }
            case "saturate" -> {
                return prepared.saturate(request.get("seconds").asDouble());
            }
            case "follow" -> new Thread(() -> follow(request)).start();
            case "followed" -> {
                return followed.sum();
            }
            default -> throw new IllegalArgumentException("no such op: " + request.get("op"));
        }
        return null;
    }

    private void setUp(String topic, String group, String user) throws Exception {
        try (Admin admin = Admin.create(connection)) {
            admin.createAcls(List.of(
                allow(user, AclOperation.WRITE, ResourceType.TOPIC, topic),
                allow(user, AclOperation.READ, ResourceType.TOPIC, topic),
                allow(user, AclOperation.READ, ResourceType.GROUP, group))).all().get();
            int nodes = connection.get("bootstrap.servers").toString().split(",").length;
            admin.createTopics(List.of(new NewTopic(topic, 4, (short) nodes))).all().get();
        }
    }

    private static AclBinding allow(String user, AclOperation operation, ResourceType type, String name) {
        return new AclBinding(
            new ResourcePattern(type, name, PatternType.LITERAL),
            new AccessControlEntry("User:" + user, "*", operation, AclPermissionType.ALLOW));
    }

    /** A failure ends the program, because the driver would otherwise wait for its messages. */
    private void follow(JsonNode request) {
        Map<String, Object> config = new HashMap<>(connection);
        config.putAll(Map.of("group.id", request.get("group").asText(), "auto.offset.reset", "earliest"));
        // This process is paused while other systems are measured.
        config.putAll(Map.of("session.timeout.ms", 1_800_000, "max.poll.interval.ms", 1_800_000));
        boolean parses = request.get("parses").asBoolean();
        try (var consumer = new KafkaConsumer<>(config, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
            consumer.subscribe(List.of(request.get("topic").asText()));
            while (true) {
                for (var record : consumer.poll(Duration.ofSeconds(1))) {
                    if (parses) {
                        JSON.readTree(record.value());
                    }
                    followed.increment();
                }
            }
        } catch (Exception e) {
            e.printStackTrace();
            System.exit(1);
        }
    }
}
