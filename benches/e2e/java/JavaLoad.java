import com.alibaba.fastjson2.JSON;
import com.alibaba.fastjson2.JSONObject;
import java.io.BufferedReader;
import java.io.FileDescriptor;
import java.io.FileOutputStream;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.util.concurrent.atomic.LongAdder;
import org.apache.rocketmq.acl.common.AclClientRPCHook;
import org.apache.rocketmq.acl.common.SessionCredentials;
import org.apache.rocketmq.remoting.RPCHook;
import org.apache.rocketmq.remoting.protocol.RemotingCommand;
import org.apache.rocketmq.remoting.protocol.SerializeType;

/**
 * Apache's client as a load; load-client.ts is the same for ours. One JSON request a line on stdin, {"id": n, "op":
 * "send" | "fill" | "drain" | "receive" | "stopReceiving" | "arrivals" | "prepare" | "saturate" | "follow" |
 * "followed", ...}, one JSON answer a line on stdout. Requests run one after another. The program ends when stdin does.
 * Arguments: NAME_SERVER TOPIC BODY_BYTES [ACCESS_KEY SECRET_KEY].
 */
public final class JavaLoad {
    private static final LongAdder FOLLOWED = new LongAdder();
    private static RealProducer prepared;

    private JavaLoad() {
    }

    public static void main(String[] arguments) throws Exception {
        PrintStream answers = new PrintStream(new FileOutputStream(FileDescriptor.out), true, StandardCharsets.UTF_8);
        System.setOut(System.err);
        System.setProperty(RemotingCommand.SERIALIZE_TYPE_PROPERTY, SerializeType.ROCKETMQ.name());
        String nameServer = arguments[0];
        RPCHook signer = arguments.length > 3 ? new AclClientRPCHook(new SessionCredentials(arguments[3], arguments[4])) : null;
        LoadProducer producer = new LoadProducer(nameServer, arguments[1], Integer.parseInt(arguments[2]), signer);
        BufferedReader lines = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = lines.readLine(); line != null; line = lines.readLine()) {
            JSONObject request = JSON.parseObject(line);
            JSONObject answer = new JSONObject();
            answer.put("id", request.getIntValue("id"));
            try {
                answer.put("result", perform(request, producer, nameServer, signer));
            } catch (Throwable e) {
                e.printStackTrace();
                answer.put("error", e.toString());
            }
            answers.println(answer);
        }
        System.exit(0);
    }

    private static Object perform(JSONObject request, LoadProducer producer, String nameServer, RPCHook signer) throws Exception {
        switch (request.getString("op")) {
            case "send":
                return producer.send(
                    request.getIntValue("inFlight"),
                    request.getString("style"),
                    request.getString("grouping"),
                    request.getDoubleValue("seconds"));
            case "fill":
                return producer.fill(request.getString("topic"), request.getIntValue("count"));
            case "drain":
                return LoadConsumer.drain(nameServer, request);
            case "receive":
                return LoadConsumer.receive(nameServer, request);
            case "stopReceiving":
                LoadConsumer.stopReceiving();
                return new JSONObject();
            case "arrivals":
                return Arrivals.measure(nameServer, request);
            case "prepare":
                prepared = RealProducer.of(nameServer, signer, request);
                return new JSONObject();
            case "saturate":
                return prepared.saturate(request.getDoubleValue("seconds"));
            case "follow":
                LoadConsumer.follow(nameServer, signer, request, FOLLOWED);
                return new JSONObject();
            case "followed":
                return FOLLOWED.sum();
            default:
                throw new IllegalArgumentException("no such op: " + request.getString("op"));
        }
    }
}
