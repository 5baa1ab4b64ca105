import java.lang.reflect.Field;
import org.apache.rocketmq.broker.BrokerController;
import org.apache.rocketmq.broker.BrokerStartup;
import org.apache.rocketmq.remoting.netty.NettyServerConfig;
import org.apache.rocketmq.store.dledger.DLedgerCommitLog;

/**
 * Apache's broker with DLedger's port on the broker's own `bindAddress`. DLedger takes only the port from `dLegerPeers`
 * and binds the literal "0.0.0.0", which neither a setting nor the wildcard of {@link PeerServer} changes.
 */
public final class DLedgerBroker {
    private DLedgerBroker() {
    }

    public static void main(String[] arguments) throws Exception {
        BrokerController broker = BrokerStartup.createBrokerController(arguments);
        DLedgerCommitLog log = (DLedgerCommitLog) broker.getMessageStore().getCommitLog();
        Object server = field(field(log.getdLedgerServer(), "dLedgerRpcService"), "remotingServer");
        NettyServerConfig config = (NettyServerConfig) field(server, "nettyServerConfig");
        config.setBindAddress(broker.getNettyServerConfig().getBindAddress());
        BrokerStartup.start(broker);
    }

    private static Object field(Object owner, String name) throws ReflectiveOperationException {
        Field field = owner.getClass().getDeclaredField(name);
        field.setAccessible(true);
        return field.get(owner);
    }
}
