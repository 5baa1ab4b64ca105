import kafka.Kafka;
import kafka.tools.StorageTool;
import org.apache.kafka.common.Uuid;

/** Formats the storage of a new Kafka node, then runs it. Argument: SERVER_PROPERTIES. */
public final class LoopbackKafka {
    private LoopbackKafka() {
    }

    public static void main(String[] arguments) {
        String[] format = {"format", "--cluster-id=" + Uuid.randomUuid(), "--config", arguments[0]};
        int code = StorageTool.execute(format, System.out);
        if (code != 0) {
            System.exit(code);
        }
        Kafka.main(arguments);
    }
}
