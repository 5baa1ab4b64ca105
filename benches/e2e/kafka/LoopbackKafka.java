import kafka.Kafka;
import kafka.tools.StorageTool;

/** Formats the storage of a new Kafka node, then runs it. Argument: SERVER_PROPERTIES. */
public final class LoopbackKafka {
    /** The nodes of a cluster need the same one. */
    private static final String CLUSTER_ID = "bG9vcGJhY2sta2Fma2EtMQ";

    private LoopbackKafka() {
    }

    public static void main(String[] arguments) {
        String[] format = {"format", "--cluster-id=" + CLUSTER_ID, "--config", arguments[0]};
        int code = StorageTool.execute(format, System.out);
        if (code != 0) {
            System.exit(code);
        }
        Kafka.main(arguments);
    }
}
