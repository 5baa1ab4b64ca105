import com.alibaba.fastjson2.JSONObject;
import java.io.BufferedReader;
import java.io.FileDescriptor;
import java.io.FileOutputStream;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.net.InetSocketAddress;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Predicate;
import org.apache.rocketmq.common.BrokerConfig;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageClientIDSetter;
import org.apache.rocketmq.common.message.MessageDecoder;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.common.message.MessageExtBatch;
import org.apache.rocketmq.common.message.MessageExtBrokerInner;
import org.apache.rocketmq.store.DefaultMessageStore;
import org.apache.rocketmq.store.GetMessageResult;
import org.apache.rocketmq.store.PutMessageResult;
import org.apache.rocketmq.store.QueryMessageResult;
import org.apache.rocketmq.store.config.MessageStoreConfig;
import org.apache.rocketmq.store.stats.BrokerStatsManager;

/** Apache's DefaultMessageStore as a load, with the requests of store-process.ts. Arguments: DIRECTORY. */
public final class StoreProcess {
    private static final int QUEUES = 4;
    private static final int READ_BATCH = 32;
    private static final long KEY_STRIDE = 7_919;
    private static final InetSocketAddress HOST = new InetSocketAddress("127.0.0.1", 1234);
    private static final String[] TAGS =
        {"created", "paid", "packed", "shipped", "delivered", "refunded", "cancelled", "returned"};

    private final DefaultMessageStore store;
    private final Map<String, byte[][]> bodiesByName = new HashMap<>();
    private long appended;

    private StoreProcess(String directory) throws Exception {
        MessageStoreConfig config = new MessageStoreConfig();
        config.setStorePathRootDir(directory);
        config.setStorePathCommitLog(directory + "/commitlog");
        config.setTimerWheelEnable(false);
        BrokerConfig brokerConfig = new BrokerConfig();
        store = new DefaultMessageStore(config, new BrokerStatsManager(brokerConfig), null, brokerConfig,
            new ConcurrentHashMap<>());
        NoReplication.install(store);
    }

    public static void main(String[] arguments) throws Exception {
        PrintStream responses = new PrintStream(new FileOutputStream(FileDescriptor.out), true, StandardCharsets.UTF_8);
        System.setOut(System.err);
        StoreProcess process = new StoreProcess(arguments[0]);
        BufferedReader lines = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = lines.readLine(); line != null; line = lines.readLine()) {
            JSONObject request = JSONObject.parseObject(line);
            JSONObject response = JSONObject.of("id", request.get("id"));
            try {
                long start = System.nanoTime();
                long count = process.perform(request, start + (long) (request.getDoubleValue("seconds") * 1e9));
                double seconds = (System.nanoTime() - start) / 1e9;
                response.put("result", JSONObject.of("count", count, "seconds", seconds));
            } catch (Exception e) {
                response.put("error", e.toString());
            }
            responses.println(response);
        }
        Runtime.getRuntime().halt(0);
    }

    private long perform(JSONObject request, long end) throws Exception {
        String topic = request.getString("topic");
        long count = request.getLongValue("count");
        return switch (request.getString("op")) {
            case "open" -> open();
            case "keepBodies" -> keepBodies(request.getString("name"), request.getList("texts", String.class));
            case "append" -> append(topic, request.getString("bodies"), request.getIntValue("batch"), count, end);
            case "read" -> read(topic, count, end, StoreProcess::hasBody);
            case "readFields" -> read(topic, count, end, StoreProcess::hasFields);
            case "lookUp" -> lookUp(topic, count, end);
            case "count" -> countOf(topic);
            default -> throw new IllegalArgumentException("no such op: " + request.get("op"));
        };
    }

    private long open() throws Exception {
        if (!store.load()) {
            throw new IllegalStateException("the store cannot be loaded");
        }
        store.start();
        return 0;
    }

    private long keepBodies(String name, List<String> texts) {
        bodiesByName.put(name, texts.stream().map(text -> text.getBytes(StandardCharsets.UTF_8)).toArray(byte[][]::new));
        return 0;
    }

    private long append(String topic, String bodies, int batch, long count, long end) throws Exception {
        byte[][] pool = bodiesByName.get(bodies);
        long first = appended;
        for (int call = 0; appended - first < count && System.nanoTime() < end; call++) {
            int queueId = call % QUEUES;
            PutMessageResult result = batch == 1 ? put(topic, queueId, pool) : putBatch(topic, queueId, pool, batch);
            if (!result.isOk()) {
                throw new IllegalStateException("put failed: " + result.getPutMessageStatus());
            }
        }
        while (!has(topic, keyOf(appended - 1))) {
            Thread.sleep(1);
        }
        return appended - first;
    }

    private PutMessageResult put(String topic, int queueId, byte[][] pool) {
        MessageExtBrokerInner message = new MessageExtBrokerInner();
        address(message, topic, queueId);
        fill(message, pool);
        message.setPropertiesString(MessageDecoder.messageProperties2String(message.getProperties()));
        return store.putMessage(message);
    }

    private PutMessageResult putBatch(String topic, int queueId, byte[][] pool, int size) {
        List<Message> messages = new ArrayList<>(size);
        while (messages.size() < size) {
            Message message = new Message();
            fill(message, pool);
            messages.add(message);
        }
        MessageExtBatch batch = new MessageExtBatch();
        address(batch, topic, queueId);
        batch.setBody(MessageDecoder.encodeMessages(messages));
        return store.putMessages(batch);
    }

    /** The fields are those of real/messages.ts. Our store, too, gives each message a unique key. */
    private void fill(Message message, byte[][] pool) {
        long n = appended++;
        message.setBody(pool[(int) (n % pool.length)]);
        message.setTags(TAGS[(int) (n % TAGS.length)]);
        message.setKeys(keyOf(n));
        message.putUserProperty("tenant", "t" + n % 50);
        message.putUserProperty("region", "eu-west");
        message.putUserProperty("version", "3");
        MessageClientIDSetter.setUniqID(message);
    }

    private static String keyOf(long n) {
        return "order-" + n;
    }

    private static void address(MessageExt message, String topic, int queueId) {
        message.setTopic(topic);
        message.setQueueId(queueId);
        message.setBornTimestamp(System.currentTimeMillis());
        message.setBornHost(HOST);
        message.setStoreHost(HOST);
    }

    private long read(String topic, long count, long end, Predicate<MessageExt> isWhole) {
        long batchesOfQueue = count / QUEUES / READ_BATCH;
        long messages = 0;
        for (int call = 0; System.nanoTime() < end; call++) {
            long offset = call / QUEUES % batchesOfQueue * READ_BATCH;
            GetMessageResult result = store.getMessage("Group", topic, call % QUEUES, offset, READ_BATCH, null);
            messages += decode(result.getMessageBufferList(), isWhole);
            result.release();
        }
        return messages;
    }

    private long lookUp(String topic, long count, long end) {
        long lookups = 0;
        for (; System.nanoTime() < end; lookups++) {
            String key = keyOf(lookups * KEY_STRIDE % count);
            if (!has(topic, key)) {
                throw new IllegalStateException(key + " was not found");
            }
        }
        return lookups;
    }

    private boolean has(String topic, String key) {
        QueryMessageResult result = store.queryMessage(topic, key, READ_BATCH, 0, Long.MAX_VALUE);
        boolean found = decode(result.getMessageBufferList(), StoreProcess::hasBody) > 0;
        result.release();
        return found;
    }

    /** The store returns views of its mapped files. Ours returns messages, so these are decoded too. */
    private static int decode(List<ByteBuffer> records, Predicate<MessageExt> isWhole) {
        for (ByteBuffer record : records) {
            MessageExt message = MessageDecoder.decode(record);
            if (!isWhole.test(message)) {
                throw new IllegalStateException(message + " is incomplete");
            }
        }
        return records.size();
    }

    private static boolean hasBody(MessageExt message) {
        return message.getBody().length > 0;
    }

    private static boolean hasFields(MessageExt message) {
        return hasBody(message) && MessageClientIDSetter.getUniqID(message) != null && message.getTags() != null
            && message.getKeys() != null && message.getUserProperty("tenant") != null;
    }

    private long countOf(String topic) throws Exception {
        long count = 0;
        for (int queueId = 0; queueId < QUEUES; queueId++) {
            count += store.getMaxOffsetInQueue(topic, queueId);
        }
        return count;
    }
}
