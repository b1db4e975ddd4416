package example.holdfast.testing;

import example.holdfast.Bundle;
import example.holdfast.CancelCause;
import example.holdfast.Handler;
import example.holdfast.Holdfast;
import example.holdfast.HoldfastException;
import example.holdfast.Jobs;
import example.holdfast.TestAccess;
import example.holdfast.Verdict;
import example.holdfast.Worker;
import example.holdfast.WorkerBuilder;
import example.holdfast.wire.Wire;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collection;
import java.util.Comparator;
import java.util.List;
import java.util.Map;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.BooleanSupplier;
import java.util.function.Function;
import java.util.stream.Stream;

/** An empty single-node cluster for a test. It needs no test framework. */
public final class TestNode implements AutoCloseable {
    /** Only ends a test that hangs. */
    private static final Duration PATIENCE = Duration.ofMinutes(1);

    /** Has a handler, and makes its worker with {@code build}. */
    private interface Source {
        WorkerBuilder worker(Function<Handler, WorkerBuilder> build);
    }

    private static TestNode shared;

    private final Path folder;
    private NodeProcess process;
    private String address;
    private Holdfast client;
    private Resetter resetter;

    private TestNode() throws IOException {
        folder = Files.createTempDirectory("holdfast-test-");
    }

    /**
     * Runs the program or command in HOLDFASTD, or holdfastd from the PATH. Until the node is closed, every client
     * without an explicit cluster uses it, whenever that client was built. If several nodes are running, it may use any.
     */
    public static TestNode start() {
        TestNode node = null;
        try {
            node = new TestNode();
            node.launch();
            return node;
        } catch (IOException e) {
            if (node != null) {
                node.close();
            }
            throw new UncheckedIOException("cannot run holdfastd: " + e.getMessage()
                    + "\nInstall it, or set HOLDFASTD to its path or to a command that starts it; "
                    + "see docs/clients/README.md in Holdfast's repository", e);
        }
    }

    /** One node for all tests, which starts at the first call and ends with the JVM. Do not close it or its client. */
    public static synchronized TestNode shared() {
        if (shared == null) {
            shared = start();
            // Its address stays listed, so that the application's own shutdown hooks cannot reach a real cluster.
            Runtime.getRuntime().addShutdownHook(new Thread(shared::destroy, "holdfast-test-node"));
        }
        return shared;
    }

    private void launch() throws IOException {
        process = new NodeProcess(folder);
        address = process.awaitAddress(PATIENCE);
        RunningNodes.ADDRESSES.add(address);
        client = Holdfast.builder().cluster(address).timeout(PATIENCE).build();
        resetter = new Resetter(client);
    }

    /** Removes all messages, finished jobs, bundles and dedup ids. Queues, topics and subscriptions stay. */
    public void reset() {
        resetter.reset();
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

    /**
     * Runs a worker until the queue has no ready or leased messages. The handler runs on the calling thread, and so
     * inside the test's database transaction. Its exceptions are ignored. After a minute the drain fails, but only
     * once the handler has returned.
     */
    public void drain(String queue, Handler handler) throws InterruptedException {
        drain(queue, build -> build.apply(handler), false);
    }

    /**
     * Like {@link #drain}, but throws an AssertionError if the handler throws anything but a {@link Verdict}, unless
     * its job was cancelled.
     */
    public void drainStrict(String queue, Handler handler) throws InterruptedException {
        drain(queue, build -> build.apply(handler), true);
    }

    /** Like {@link #drainStrict}, for all kinds that have a handler, until their queues are idle. A batch has one job. */
    public void drainJobs(Jobs jobs) throws InterruptedException {
        drainJobs(jobs, true);
    }

    /** Like {@link #drainJobs(Jobs)}, but ignores the exceptions of the handlers. */
    public void drainFailingJobs(Jobs jobs) throws InterruptedException {
        drainJobs(jobs, false);
    }

    private void drainJobs(Jobs jobs, boolean strict) throws InterruptedException {
        TestAccess.createQueues(client, jobs);
        drainAll(jobs.queues(), queue -> build -> TestAccess.worker(jobs, queue, build), strict);
    }

    private void drain(String queue, Source source, boolean strict) throws InterruptedException {
        AtomicReference<Throwable> failure = new AtomicReference<>();
        WorkerBuilder builder = source.worker(handler -> client.queue(queue).worker(message -> {
            try {
                handler.handle(message);
            } catch (Throwable e) {
                if (strict && Verdict.find(e) == null && message.cancelCause() != CancelCause.CANCELLED) {
                    failure.compareAndSet(null, e);
                }
                throw e;
            }
        }));
        runUntilIdle(queue, builder, () -> failure.get() != null);
        if (failure.get() != null) {
            throw new AssertionError("the handler of " + queue + " failed: " + failure.get(), failure.get());
        }
    }

    /**
     * Drains several queues in turn until all are idle, and returns the bundle's status. It needs a handler for each
     * queue that gets parts, and one for the bundle's queue, which gets the final job. It ignores their exceptions.
     */
    public Wire.BundleInfo drainBundle(Bundle bundle, Map<String, Handler> handlers) throws InterruptedException {
        return drainBundle(bundle, handlers, false);
    }

    /** Like {@link #drainBundle(Bundle, Map)}, but fails as {@link #drainStrict} does. */
    public Wire.BundleInfo drainBundleStrict(Bundle bundle, Map<String, Handler> handlers) throws InterruptedException {
        return drainBundle(bundle, handlers, true);
    }

    private Wire.BundleInfo drainBundle(Bundle bundle, Map<String, Handler> handlers, boolean strict)
            throws InterruptedException {
        drainAll(handlers.keySet(), queue -> build -> build.apply(handlers.get(queue)), strict);
        return client.queue(bundle.queue()).bundle(bundle.name()).status();
    }

    private void drainAll(Collection<String> queues, Function<String, Source> sources, boolean strict)
            throws InterruptedException {
        long started = System.nanoTime();
        List<String> busy;
        while (!(busy = queues.stream().filter(this::isBusy).toList()).isEmpty()) {
            if (System.nanoTime() - started > PATIENCE.toNanos()) {
                throw new AssertionError("the queues " + busy + " did not drain");
            }
            for (String queue : busy) {
                drain(queue, sources.apply(queue), strict);
            }
        }
    }

    private boolean isBusy(String queue) {
        Wire.QueueInfo stats = client.queue(queue).stats();
        return stats.ready() + stats.leased() > 0;
    }

    private void runUntilIdle(String queue, WorkerBuilder builder, BooleanSupplier abort) throws InterruptedException {
        BlockingQueue<Runnable> tasks = new LinkedBlockingQueue<>();
        Worker worker = TestAccess.startOn(builder, tasks::add);
        // This thread may be in a handler when the time is up, so another one looks at the queue then. The stop
        // interrupts a handler that hangs.
        var timer = new CompletableFuture<Void>().completeOnTimeout(null, PATIENCE.toSeconds(), TimeUnit.SECONDS);
        CompletableFuture<Boolean> late = timer.thenApplyAsync(timeIsUp -> isBusy(queue));
        late.whenComplete((wasBusy, error) -> worker.stop());
        try (worker) {
            while (!late.isDone() && isBusy(queue) && !abort.getAsBoolean()) {
                Runnable task = tasks.poll(2, TimeUnit.MILLISECONDS);
                if (task != null) {
                    task.run();
                }
            }
            if (late.getNow(false)) {
                throw new AssertionError("the queue " + queue + " did not drain");
            }
        } finally {
            timer.cancel(false);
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
        destroy();
    }

    private void destroy() {
        if (process != null) {
            process.stop();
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
