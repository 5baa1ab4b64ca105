import java.util.concurrent.CompletableFuture;
import org.apache.rocketmq.acl.common.AclClientRPCHook;
import org.apache.rocketmq.acl.common.SessionCredentials;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendCallback;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.common.message.Message;

/**
 * Runs up a debt with one message, sends another, and prints the class of its exception. It runs on the jars of 4.9 too.
 * Arguments: NAME_SERVER ACCESS_KEY SECRET_KEY TOPIC, and "sync" or "async".
 */
public final class RefusedClient {
    public static void main(String[] arguments) {
        try {
            System.out.println(run(arguments).getClass().getSimpleName());
            System.exit(0);
        } catch (Exception e) {
            e.printStackTrace();
            System.exit(1);
        }
    }

    private static Object run(String[] arguments) throws Exception {
        AclClientRPCHook hook = new AclClientRPCHook(new SessionCredentials(arguments[1], arguments[2]));
        DefaultMQProducer producer = new DefaultMQProducer("limited", hook);
        producer.setNamesrvAddr(arguments[0]);
        producer.setSendMsgTimeout(30_000);
        producer.start();
        producer.send(new Message(arguments[3], new byte[1024]));
        Message refused = new Message(arguments[3], new byte[1024]);
        if (arguments[4].equals("sync")) {
            try {
                return producer.send(refused);
            } catch (Exception e) {
                return e;
            }
        }
        CompletableFuture<Object> outcome = new CompletableFuture<>();
        producer.send(refused, new SendCallback() {
            @Override
            public void onSuccess(SendResult result) {
                outcome.complete(result);
            }

            @Override
            public void onException(Throwable error) {
                outcome.complete(error);
            }
        });
        return outcome.get();
    }
}
