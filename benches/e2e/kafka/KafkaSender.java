import com.fasterxml.jackson.databind.JsonNode;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Semaphore;
import java.util.concurrent.atomic.AtomicReference;
import java.util.concurrent.atomic.LongAdder;
import org.apache.kafka.clients.producer.Callback;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/** Sends the messages of a row of real/rows.ts. Kafka's producer always batches, so every row gets large batches. */
final class KafkaSender {
    private static final int BATCH_BYTES = 256 * 1024;
    private static final Map<String, String> COMPRESSION = Map.of("", "none", "ZLIB", "gzip", "LZ4", "lz4");
    private static final String[] TAGS =
        {"created", "paid", "packed", "shipped", "delivered", "refunded", "cancelled", "returned"};

    private final String topic;
    private final String shape;
    private final int inFlight;
    private final List<byte[]> bodies = new ArrayList<>();
    private final KafkaProducer<byte[], byte[]> producer;
    private int next;

    KafkaSender(Map<String, Object> connection, JsonNode request) throws Exception {
        JsonNode row = request.get("row");
        topic = request.get("topic").asText();
        shape = row.get("shape").asText();
        inFlight = request.get("inFlight").asInt();
        for (JsonNode body : request.get("bodies")) {
            bodies.add(body.binaryValue());
        }
        Map<String, Object> config = new HashMap<>(connection);
        config.put("batch.size", BATCH_BYTES);
        config.put("compression.type", COMPRESSION.get(row.path("compressType").asText()));
        row.path("kafkaJava").fields().forEachRemaining(setting -> config.put(setting.getKey(), setting.getValue().asInt()));
        producer = new KafkaProducer<>(config, new ByteArraySerializer(), new ByteArraySerializer());
        producer.send(record(next++)).get();
    }

    private static byte[] bytes(String text) {
        return text.getBytes(StandardCharsets.UTF_8);
    }

    private ProducerRecord<byte[], byte[]> record(int n) {
        byte[] body = bodies.get(n % bodies.size());
        if (shape.equals("bare")) {
            return new ProducerRecord<>(topic, body);
        }
        var record = new ProducerRecord<>(topic, bytes(shape.equals("ordered") ? "customer-" + n % 5_000 : "order-" + n), body);
        record.headers()
            .add("tag", bytes(TAGS[n % TAGS.length]))
            .add("tenant", bytes("t" + n % 50))
            .add("region", bytes("eu-west"))
            .add("version", bytes("3"));
        return record;
    }

    Map<String, Object> saturate(double seconds) throws InterruptedException {
        Semaphore room = new Semaphore(inFlight);
        LongAdder acked = new LongAdder();
        LongAdder failed = new LongAdder();
        AtomicReference<Exception> firstError = new AtomicReference<>();
        Callback ended = (result, error) -> {
            (error == null ? acked : failed).increment();
            if (error != null) {
                firstError.compareAndSet(null, error);
            }
            room.release();
        };
        long start = System.nanoTime();
        while (System.nanoTime() - start < seconds * 1e9) {
            room.acquire();
            producer.send(record(next++), ended);
        }
        room.acquire(inFlight);
        Map<String, Object> result = new HashMap<>(
            Map.of("acked", acked.sum(), "failed", failed.sum(), "seconds", (System.nanoTime() - start) / 1e9));
        if (firstError.get() != null) {
            result.put("firstError", firstError.get().toString());
        }
        return result;
    }

    void close() {
        producer.close();
    }
}
