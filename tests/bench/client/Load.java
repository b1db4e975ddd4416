import example.holdfast.Holdfast;
import example.holdfast.Outgoing;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.util.Collections;
import java.util.List;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.locks.LockSupport;

/** The lives through the Java client. README.md describes the arguments and the output. */
public final class Load {
    private static final int SENDERS = 32;
    private static final int HELD = 1024;
    private static final int UNHANDLED = 4096;
    private static final long PAUSE_NANOS = 2_000_000;
    private static final AtomicLong SENT = new AtomicLong();
    private static final AtomicLong HANDLED = new AtomicLong();

    private Load() {}

    public static void main(String[] arguments) throws IOException {
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> {
            error.printStackTrace();
            System.exit(1);
        });
        Holdfast.Queue queue = Holdfast.builder().build().queue(arguments[1]);
        for (int i = 0; i < SENDERS; i++) {
            new Thread(() -> send(queue)).start();
        }
        new Thread(queue.worker(message -> HANDLED.incrementAndGet()).concurrency(8).ahead(HELD - 8)::run).start();
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        while (in.readLine() != null) {
            System.out.println(HANDLED.get());
        }
        System.exit(0);
    }

    private static void send(Holdfast.Queue queue) {
        List<Outgoing> batch = Collections.nCopies(32, Outgoing.bytes(new byte[100]));
        while (true) {
            awaitRoom();
            queue.sendBatch(batch);
            SENT.addAndGet(batch.size());
        }
    }

    private static synchronized void awaitRoom() {
        while (SENT.get() > HANDLED.get() + UNHANDLED) {
            LockSupport.parkNanos(PAUSE_NANOS);
        }
    }
}
