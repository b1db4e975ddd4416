package example.holdfast.testing;

import example.holdfast.Handler;
import example.holdfast.Holdfast;
import example.holdfast.HoldfastException;
import example.holdfast.Verdict;
import example.holdfast.Worker;
import example.holdfast.wire.Wire;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.List;
import java.util.Objects;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.BooleanSupplier;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Stream;

/** An empty single-node cluster for a test. It needs no test framework. */
public final class TestNode implements AutoCloseable {
    /** Only ends a test that hangs. */
    private static final Duration PATIENCE = Duration.ofMinutes(1);

    private final Path folder;
    private Process process;
    private String address;
    private Holdfast client;

    private TestNode() throws IOException {
        folder = Files.createTempDirectory("holdfast-test-");
    }

    /**
     * Runs the program that HOLDFASTD names, or holdfastd from the PATH. Until the node is closed, every client without
     * an explicit cluster uses it, whenever that client was built. If several nodes are running, it may use any.
     */
    public static TestNode start() {
        TestNode node = null;
        try {
            node = new TestNode();
            node.launch(Objects.requireNonNullElse(System.getenv("HOLDFASTD"), "holdfastd"));
            return node;
        } catch (IOException e) {
            if (node != null) {
                node.close();
            }
            throw new UncheckedIOException("cannot run holdfastd: " + e.getMessage()
                    + "\nSet HOLDFASTD to its path, or install it from a Holdfast checkout: "
                    + "cmake -S . -B build && cmake --build build && sudo cmake --install build", e);
        }
    }

    private void launch(String program) throws IOException {
        Path log = folder.resolve("log");
        ProcessBuilder builder = new ProcessBuilder(program, "--dev", "--data", folder.resolve("data").toString(),
                "--listen", "127.0.0.1:0", "--peer-listen", "127.0.0.1:0", "--http-listen", "off",
                "--gateway-listen", "off").redirectError(log.toFile());
        builder.environment().keySet().removeIf(name -> name.startsWith("HOLDFAST_")); // the settings of a real node
        process = builder.start();
        CompletableFuture<Void> ready = new CompletableFuture<>();
        ready.orTimeout(PATIENCE.toSeconds(), TimeUnit.SECONDS).exceptionally(timeout -> {
            process.destroyForcibly();
            return null;
        });
        String line = process.inputReader().readLine();
        ready.complete(null);
        Matcher listen = Pattern.compile("\"listen\": ?\"([^\"]+)\"").matcher(line == null ? "" : line);
        if (!listen.find()) {
            throw new IOException("it did not report its address\n" + Files.readString(log));
        }
        address = listen.group(1);
        RunningNodes.ADDRESSES.add(address);
        client = Holdfast.builder().cluster(address).timeout(PATIENCE).build();
    }

    /** The node's address, as HOST:PORT. */
    public String address() {
        return address;
    }

    /** A client of the node, which is closed with it. */
    public Holdfast client() {
        return client;
    }

    /** Makes the scheduled messages of a queue ready, including those that wait for a retry. */
    public void fireAll(String queue) {
        List<String> ids = new ArrayList<>();
        var request = new Wire.PeekRequest().queue(queue).state(Wire.MessageState.SCHEDULED);
        do {
            var page = client.ops().peek(request);
            page.messages().forEach(message -> ids.add(message.id()));
            request.cursor(page.cursor());
        } while (request.cursor().length > 0);
        for (String id : ids) {
            try {
                client.ops().modify(new Wire.ModifyRequest().queue(queue).kind(Wire.ModifyKind.FIRE_NOW).id(id));
            } catch (HoldfastException.InvalidArgument | HoldfastException.InFlight
                    | HoldfastException.MessageNotFound e) {
                // The message has become due by itself.
            }
        }
    }

    /** Runs a worker until the queue has no ready or leased messages. It ignores the handler's exceptions. */
    public void drain(String queue, Handler handler) throws InterruptedException {
        drain(queue, handler, () -> false);
    }

    /** Like {@link #drain}, but throws an AssertionError if the handler throws anything but a {@link Verdict}. */
    public void drainStrict(String queue, Handler handler) throws InterruptedException {
        AtomicReference<Throwable> failure = new AtomicReference<>();
        drain(queue, message -> {
            try {
                handler.handle(message);
            } catch (Throwable e) {
                if (Verdict.find(e) == null) {
                    failure.compareAndSet(null, e);
                }
                throw e;
            }
        }, () -> failure.get() != null);
        if (failure.get() != null) {
            throw new AssertionError("the handler of " + queue + " failed: " + failure.get(), failure.get());
        }
    }

    private void drain(String queue, Handler handler, BooleanSupplier abort) throws InterruptedException {
        Holdfast.Queue handle = client.queue(queue);
        long started = System.nanoTime();
        Worker worker = handle.worker(handler).start();
        try (worker) {
            for (var stats = handle.stats(); stats.ready() + stats.leased() > 0; stats = handle.stats()) {
                if (abort.getAsBoolean()) {
                    break;
                }
                if (System.nanoTime() - started > PATIENCE.toNanos()) {
                    throw new AssertionError("the queue " + queue + " did not drain");
                }
                Thread.sleep(5);
            }
        }
        worker.await();
    }

    /** Kills the node and deletes its data. */
    @Override
    public void close() {
        if (client != null) {
            client.close();
        }
        RunningNodes.ADDRESSES.removeIf(running -> running.equals(address));
        if (process != null) {
            process.destroyForcibly().onExit().join();
        }
        try (Stream<Path> files = Files.walk(folder)) {
            for (Path file : files.sorted(Comparator.reverseOrder()).toList()) {
                Files.delete(file);
            }
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
    }
}
