import com.alibaba.fastjson2.JSONObject;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;

/** Cuts the work of a consumer into turns, from inside its process, by the rules of drain/meter.ts. */
final class ReceiveMeter {
    private static final int CLOCK_EVERY = 512;

    private static final class Turn {
        final CompletableFuture<JSONObject> result = new CompletableFuture<>();
        /** The consumer's threads wait for it when this turn is over. It is null after the last turn. */
        final CompletableFuture<Turn> next = new CompletableFuture<>();
        final AtomicLong messages = new AtomicLong();
        long maxMessages;
        double maxSeconds;
        volatile long startNanos;
    }

    private volatile Turn turn = new Turn();

    ReceiveMeter() {
        turn.result.complete(null);
    }

    /** Lets the consumer work until it reaches a limit of the request. */
    JSONObject takeTurn(JSONObject request) throws Exception {
        Turn next = new Turn();
        next.maxMessages = request.getLongValue("messages");
        next.maxSeconds = request.getDoubleValue("seconds");
        advance(next);
        return next.result.get(120, TimeUnit.SECONDS);
    }

    /** Lets the consumer's threads go. */
    void end() {
        advance(null);
    }

    private void advance(Turn next) {
        Turn ended = turn;
        turn = next;
        ended.next.complete(next);
    }

    /** Counts a message, of which the handler has read what was sent or has not. */
    void count(boolean isWhole) {
        Turn current = turn;
        while (current != null && current.result.isDone()) {
            current = current.next.join();
        }
        if (current == null) {
            return;
        }
        if (!isWhole) {
            current.result.completeExceptionally(new IllegalStateException("a message lacks what was sent"));
        }
        if (current.startNanos == 0) {
            current.startNanos = System.nanoTime();
        }
        long messages = current.messages.incrementAndGet();
        if (messages % CLOCK_EVERY != 0 && messages < current.maxMessages) {
            return;
        }
        double seconds = (System.nanoTime() - current.startNanos) / 1e9;
        if (seconds >= current.maxSeconds || messages >= current.maxMessages) {
            current.result.complete(JSONObject.of("messages", messages, "seconds", seconds));
        }
    }
}
