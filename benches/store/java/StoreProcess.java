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
import java.util.Arrays;
import java.util.List;
import java.util.concurrent.ConcurrentHashMap;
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

    private final DefaultMessageStore store;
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
            case "append" -> append(topic, request.getIntValue("bodyBytes"), request.getIntValue("batch"), count, end);
            case "read" -> read(topic, count, end);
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

    private long append(String topic, int bodyBytes, int batch, long count, long end) throws Exception {
        byte[] body = new byte[bodyBytes];
        Arrays.fill(body, (byte) 'x');
        long first = appended;
        for (int call = 0; appended - first < count && System.nanoTime() < end; call++) {
            int queueId = call % QUEUES;
            PutMessageResult result = batch == 1 ? put(topic, queueId, body) : putBatch(topic, queueId, body, batch);
            if (!result.isOk()) {
                throw new IllegalStateException("put failed: " + result.getPutMessageStatus());
            }
        }
        while (!has(topic, "k" + (appended - 1))) {
            Thread.sleep(1);
        }
        return appended - first;
    }

    private PutMessageResult put(String topic, int queueId, byte[] body) {
        MessageExtBrokerInner message = new MessageExtBrokerInner();
        address(message, topic, queueId);
        fill(message, body);
        message.setPropertiesString(MessageDecoder.messageProperties2String(message.getProperties()));
        return store.putMessage(message);
    }

    private PutMessageResult putBatch(String topic, int queueId, byte[] body, int size) {
        List<Message> messages = new ArrayList<>(size);
        while (messages.size() < size) {
            Message message = new Message();
            fill(message, body);
            messages.add(message);
        }
        MessageExtBatch batch = new MessageExtBatch();
        address(batch, topic, queueId);
        batch.setBody(MessageDecoder.encodeMessages(messages));
        return store.putMessages(batch);
    }

    /** Our store, too, gives each message a unique key. */
    private void fill(Message message, byte[] body) {
        message.setBody(body);
        message.setKeys("k" + appended++);
        MessageClientIDSetter.setUniqID(message);
    }

    private static void address(MessageExt message, String topic, int queueId) {
        message.setTopic(topic);
        message.setQueueId(queueId);
        message.setBornTimestamp(System.currentTimeMillis());
        message.setBornHost(HOST);
        message.setStoreHost(HOST);
    }

    private long read(String topic, long count, long end) {
        long batchesOfQueue = count / QUEUES / READ_BATCH;
        long messages = 0;
        for (int call = 0; System.nanoTime() < end; call++) {
            long offset = call / QUEUES % batchesOfQueue * READ_BATCH;
            GetMessageResult result = store.getMessage("Group", topic, call % QUEUES, offset, READ_BATCH, null);
            messages += decode(result.getMessageBufferList());
            result.release();
        }
        return messages;
    }

    private long lookUp(String topic, long count, long end) {
        long lookups = 0;
        for (; System.nanoTime() < end; lookups++) {
            String key = "k" + lookups * KEY_STRIDE % count;
            if (!has(topic, key)) {
                throw new IllegalStateException(key + " was not found");
            }
        }
        return lookups;
    }

    private boolean has(String topic, String key) {
        QueryMessageResult result = store.queryMessage(topic, key, READ_BATCH, 0, Long.MAX_VALUE);
        boolean found = decode(result.getMessageBufferList()) > 0;
        result.release();
        return found;
    }

    /** The store returns views of its mapped files. Ours returns messages, so these are decoded too. */
    private static int decode(List<ByteBuffer> records) {
        int messages = 0;
        for (ByteBuffer record : records) {
            if (MessageDecoder.decode(record).getBody().length > 0) {
                messages++;
            }
        }
        return messages;
    }

    private long countOf(String topic) throws Exception {
        long count = 0;
        for (int queueId = 0; queueId < QUEUES; queueId++) {
            count += store.getMaxOffsetInQueue(topic, queueId);
        }
        return count;
    }
}
