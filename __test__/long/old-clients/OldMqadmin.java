import java.nio.file.Files;
import java.nio.file.Path;
import org.apache.rocketmq.tools.command.MQAdminStartup;

/** mqadmin, with the two files of its distribution that it needs. */
public final class OldMqadmin {
    private OldMqadmin() {
    }

    public static void main(String[] arguments) throws Exception {
        Path conf = Files.createDirectories(Path.of(System.getenv("ROCKETMQ_HOME"), "conf"));
        Files.writeString(conf.resolve("logback_tools.xml"), "<configuration/>");
        Files.writeString(conf.resolve("tools.yml"), "{}");
        MQAdminStartup.main(arguments);
        System.exit(0);
    }
}
