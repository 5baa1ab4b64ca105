import java.lang.reflect.Field;
import org.apache.rocketmq.proxy.ProxyStartup;
import org.apache.rocketmq.proxy.config.ConfigurationManager;
import org.apache.rocketmq.proxy.grpc.GrpcServer;
import org.apache.rocketmq.proxy.grpc.GrpcServerBuilder;
import org.apache.rocketmq.proxy.grpc.v2.GrpcMessagingApplication;
import org.apache.rocketmq.proxy.processor.DefaultMessagingProcessor;
import org.apache.rocketmq.proxy.remoting.RemotingProtocolServer;
import org.apache.rocketmq.proxy.service.cert.TlsCertificateManager;
import org.apache.rocketmq.remoting.netty.NettyRemotingServer;
import org.apache.rocketmq.remoting.netty.NettyServerConfig;

/**
 * Apache's proxy as ProxyStartup starts it in cluster mode, but on 127.0.0.1 alone, for which that has no setting. The
 * remoting port also accepts gRPC, and forwards it to the gRPC port. Run it with PeerServer, which makes the gRPC server
 * bind to loopback.
 */
public final class LoopbackProxy {
    private LoopbackProxy() {
    }

    public static void main(String[] arguments) throws Exception {
        // The proxy's other threads would keep the process alive after a failed start.
        Thread.currentThread().setUncaughtExceptionHandler((thread, error) -> {
            error.printStackTrace();
            System.exit(1);
        });
        ConfigurationManager.initEnv();
        ConfigurationManager.initConfig();
        ProxyStartup.initThreadPoolMonitor();
        DefaultMessagingProcessor processor = DefaultMessagingProcessor.createForClusterMode();
        TlsCertificateManager certificates = new TlsCertificateManager();

        GrpcMessagingApplication application = GrpcMessagingApplication.create(processor);
        int grpcPort = ConfigurationManager.getProxyConfig().getGrpcServerPort();
        GrpcServer grpc = GrpcServerBuilder.newBuilder(ProxyStartup.createServerExecutor(), grpcPort, certificates)
            .addService(application)
            .configInterceptor()
            .build();

        RemotingProtocolServer remoting = new RemotingProtocolServer(processor, certificates);
        Object netty = read(RemotingProtocolServer.class, "defaultRemotingServer", remoting);
        ((NettyServerConfig) read(NettyRemotingServer.class, "nettyServerConfig", netty)).setBindAddress("127.0.0.1");

        processor.start();
        application.start();
        grpc.start();
        remoting.start();
        System.out.println("the proxy listens");
    }

    private static Object read(Class<?> type, String name, Object owner) throws ReflectiveOperationException {
        Field field = type.getDeclaredField(name);
        field.setAccessible(true);
        return field.get(owner);
    }
}
