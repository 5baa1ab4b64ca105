import java.lang.reflect.Field;
import org.apache.rocketmq.store.DefaultMessageStore;
import org.apache.rocketmq.store.ha.DefaultHAService;

/** A store listens for slaves on every interface, and has no setting against that. This service never starts. */
final class NoReplication extends DefaultHAService {
    /** Call it before the store is started. */
    static void install(DefaultMessageStore store) throws Exception {
        NoReplication service = new NoReplication();
        service.init(store);
        Field field = DefaultMessageStore.class.getDeclaredField("haService");
        field.setAccessible(true);
        field.set(store, service);
    }

    @Override
    public void start() {
    }

    @Override
    public void shutdown() {
    }
}
