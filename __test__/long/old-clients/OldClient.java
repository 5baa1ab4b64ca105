import java.util.Arrays;
import java.util.Set;
import java.util.TreeSet;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.rocketmq.acl.common.AclClientRPCHook;
import org.apache.rocketmq.acl.common.SessionCredentials;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.consumer.rebalance.AllocateMessageQueueAveragely;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.LocalTransactionState;
import org.apache.rocketmq.client.producer.TransactionListener;
import org.apache.rocketmq.client.producer.TransactionMQProducer;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.remoting.RPCHook;

/** Sends each kind of message, views one, and prints what it has consumed. Arguments: name server, topic, group, user, password. */
public final class OldClient {
    private OldClient() {
    }

    public static void main(String[] arguments) throws Exception {
        String topic = arguments[1];
        RPCHook signer = new AclClientRPCHook(new SessionCredentials(arguments[3], arguments[4]));
        System.setProperty("rocketmq.namesrv.addr", arguments[0]);

        DefaultMQProducer producer = new DefaultMQProducer("old", signer);
        producer.setSendMsgTimeout(20_000);
        producer.start();
        String id = producer.send(new Message(topic, "plain".getBytes())).getOffsetMsgId();
        System.out.println("viewed " + new String(producer.viewMessage(id).getBody()));
        producer.send(Arrays.asList(new Message(topic, "batch1".getBytes()), new Message(topic, "batch2".getBytes())));
        producer.send(new Message(topic, "retried".getBytes()));
        Message delayed = new Message(topic, "delayed".getBytes());
        delayed.setDelayTimeLevel(1);
        producer.send(delayed);

        TransactionMQProducer transactions = new TransactionMQProducer("oldTransactions", signer);
        transactions.setTransactionListener(new TransactionListener() {
            public LocalTransactionState executeLocalTransaction(Message message, Object outcome) {
                return (LocalTransactionState) outcome;
            }

            public LocalTransactionState checkLocalTransaction(MessageExt message) {
                return LocalTransactionState.UNKNOW;
            }
        });
        transactions.start();
        transactions.sendMessageInTransaction(new Message(topic, "rolledBack".getBytes()), LocalTransactionState.ROLLBACK_MESSAGE);
        transactions.sendMessageInTransaction(new Message(topic, "committed".getBytes()), LocalTransactionState.COMMIT_MESSAGE);

        Set<String> consumed = ConcurrentHashMap.newKeySet();
        DefaultMQPushConsumer consumer = new DefaultMQPushConsumer(arguments[2], signer, new AllocateMessageQueueAveragely());
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        consumer.subscribe(topic, "*");
        consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
            String body = new String(messages.get(0).getBody());
            if (body.equals("retried") && messages.get(0).getReconsumeTimes() == 0) {
                return ConsumeConcurrentlyStatus.RECONSUME_LATER;
            }
            consumed.add(body);
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        consumer.start();
        for (long end = System.nanoTime() + 90_000_000_000L; consumed.size() < 6 && System.nanoTime() < end;) {
            Thread.sleep(50);
        }
        System.out.println("consumed " + new TreeSet<>(consumed));
        System.exit(0);
    }
}
