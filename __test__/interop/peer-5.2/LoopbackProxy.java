import java.lang.reflect.Field;
import java.util.List;
import org.apache.rocketmq.proxy.ProxyStartup;
import org.apache.rocketmq.proxy.config.ConfigurationManager;
import org.apache.rocketmq.proxy.processor.DefaultMessagingProcessor;
import org.apache.rocketmq.proxy.remoting.RemotingProtocolServer;
import org.apache.rocketmq.remoting.netty.NettyRemotingServer;
import org.apache.rocketmq.remoting.netty.NettyServerConfig;

/** The program of ../peer-proxy for Apache's proxy 5.2.0, whose classes have other signatures. It serves no gRPC. */
public final class LoopbackProxy {
    private LoopbackProxy() {
    }

    public static void main(String[] arguments) throws Exception {
        ConfigurationManager.initEnv();
        ConfigurationManager.intConfig();
        ProxyStartup.initThreadPoolMonitor();
        DefaultMessagingProcessor processor = DefaultMessagingProcessor.createForClusterMode();
        RemotingProtocolServer server = new RemotingProtocolServer(processor, List.of());
        Object netty = read(RemotingProtocolServer.class, "defaultRemotingServer", server);
        ((NettyServerConfig) read(NettyRemotingServer.class, "nettyServerConfig", netty)).setBindAddress("127.0.0.1");
        processor.start();
        server.start();
        System.out.println("the proxy listens");
    }

    private static Object read(Class<?> type, String name, Object owner) throws ReflectiveOperationException {
        Field field = type.getDeclaredField(name);
        field.setAccessible(true);
        return field.get(owner);
    }
}
