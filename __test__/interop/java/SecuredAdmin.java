import org.apache.commons.cli.CommandLine;
import org.apache.commons.cli.DefaultParser;
import org.apache.commons.cli.Options;
import org.apache.rocketmq.acl.common.AclClientRPCHook;
import org.apache.rocketmq.acl.common.SessionCredentials;
import org.apache.rocketmq.tools.command.MQAdminStartup;
import org.apache.rocketmq.tools.command.SubCommand;

/**
 * mqadmin, several commands in one process, signed: {@code SecuredAdmin accessKey secretKey "createUser -b ... -u ..." ...}. The parts
 * of a command are separated by single blanks. Leaves with 1 when a command fails.
 */
public final class SecuredAdmin {
    /** Only subclasses see mqadmin's list of commands. */
    private static final class Commands extends MQAdminStartup {
        static {
            initCommand();
        }

        static SubCommand named(String name) {
            return SUB_COMMANDS.stream().filter(command -> command.commandName().equals(name)).findFirst().orElseThrow();
        }
    }

    private SecuredAdmin() {
    }

    public static void main(String[] arguments) throws Exception {
        AclClientRPCHook hook = new AclClientRPCHook(new SessionCredentials(arguments[0], arguments[1]));
        for (int i = 2; i < arguments.length; i++) {
            String[] parts = arguments[i].split(" ");
            SubCommand command = Commands.named(parts[0]);
            String[] options = java.util.Arrays.copyOfRange(parts, 1, parts.length);
            CommandLine line = new DefaultParser().parse(command.buildCommandlineOptions(new Options()), options);
            command.execute(line, new Options(), hook);
        }
        System.exit(0);
    }
}
