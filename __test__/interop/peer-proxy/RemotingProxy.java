import java.lang.reflect.Field;
import org.apache.rocketmq.proxy.ProxyStartup;
import org.apache.rocketmq.proxy.config.ConfigurationManager;
import org.apache.rocketmq.proxy.processor.DefaultMessagingProcessor;
import org.apache.rocketmq.proxy.remoting.RemotingProtocolServer;
import org.apache.rocketmq.proxy.service.cert.TlsCertificateManager;
import org.apache.rocketmq.remoting.netty.NettyRemotingServer;
import org.apache.rocketmq.remoting.netty.NettyServerConfig;

/** The remoting port of Apache's proxy in cluster mode, on 127.0.0.1 alone. ProxyStartup has no setting for the address. */
public final class RemotingProxy {
    private RemotingProxy() {
    }

    public static void main(String[] arguments) throws Exception {
        ConfigurationManager.initEnv();
        ConfigurationManager.initConfig();
        ProxyStartup.initThreadPoolMonitor();
        DefaultMessagingProcessor processor = DefaultMessagingProcessor.createForClusterMode();
        RemotingProtocolServer server = new RemotingProtocolServer(processor, new TlsCertificateManager());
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
