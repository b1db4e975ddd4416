import com.google.gson.Gson;
import com.google.gson.JsonObject;
import com.google.gson.JsonParser;
import example.holdfast.CancelOption;
import example.holdfast.Handler;
import example.holdfast.HandlersAbandonedException;
import example.holdfast.Holdfast;
import example.holdfast.HoldfastException;
import example.holdfast.Hooks;
import example.holdfast.Later;
import example.holdfast.Message;
import example.holdfast.Outgoing;
import example.holdfast.QueueOptions;
import example.holdfast.Reject;
import example.holdfast.Retry;
import example.holdfast.Schedule;
import example.holdfast.SendResult;
import example.holdfast.TxStep;
import example.holdfast.Worker;
import example.holdfast.WorkerBuilder;
import example.holdfast.wire.Wire;
import io.opentelemetry.api.trace.Span;
import io.opentelemetry.context.Scope;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.function.Consumer;

/** The conformance driver of the Java client. See ../../README.md. */
public final class Driver {
    private static final Gson GSON = new Gson();

    private final ExecutorService threads = Executors.newCachedThreadPool();
    private final Map<String, Message> received = new ConcurrentHashMap<>();
    private final Map<String, CompletableFuture<JsonObject>> orders = new ConcurrentHashMap<>();
    private final CompletableFuture<Void> stopped = new CompletableFuture<>();
    private final CompletableFuture<Thread> cancellable = new CompletableFuture<>();
    private final Holdfast client;
    private volatile boolean traceHandlers;

    private Driver(Duration timeout) {
        var builder = Holdfast.builder();
        String tokenFile = System.getenv("HOLDFAST_DRIVER_TOKEN_FILE");
        if (tokenFile != null) {
            builder.tokenFile(Path.of(tokenFile));
        }
        client = builder.timeout(timeout).hooks(new Hooks() {
            @Override
            public Consumer<Throwable> onSend(String to, List<Wire.SendEntry> messages) {
                return Span.current().getSpanContext().isValid() ? Telemetry.HOOKS.onSend(to, messages) : error -> {};
            }

            @Override
            public void onHandle(Message message, Handler handler) throws Exception {
                if (traceHandlers) {
                    Telemetry.HOOKS.onHandle(message, handler);
                } else {
                    handler.handle(message);
                }
            }
        }).build();
        Bundles.client = client;
    }

    public static void main(String[] arguments) throws IOException, InterruptedException {
        Driver driver = new Driver(Duration.ofMillis(Long.parseLong(arguments[arguments.length - 1])));
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = in.readLine(); line != null; line = in.readLine()) {
            JsonObject command = JsonParser.parseString(line).getAsJsonObject();
            driver.threads.execute(() -> driver.answer(command));
        }
        driver.client.close();
        driver.threads.shutdown();
        // The client's threads are daemons, so a leaked one would not keep the process alive. Abandoned handlers
        // are exempt.
        for (Thread thread : Thread.getAllStackTraces().keySet()) {
            if (thread.getName().startsWith("holdfast")
                    && !Arrays.toString(thread.getStackTrace()).contains("Driver.handle")) {
                thread.join(10_000);
                if (thread.isAlive()) {
                    System.err.println("leaked: " + thread + Arrays.toString(thread.getStackTrace()));
                    System.exit(1);
                }
            }
        }
    }

    static synchronized void print(Map<String, Object> line) {
        System.out.writeBytes((GSON.toJson(line) + "\n").getBytes(StandardCharsets.UTF_8));
        System.out.flush();
    }

    private void answer(JsonObject command) {
        try {
            Map<String, Object> result = Values.flag(command, "trace") ? runInSpan(command) : run(command);
            print(Map.of("id", command.get("id"), "result", result));
        } catch (HoldfastException e) {
            print(Map.of("id", command.get("id"), "error", Values.describe(e)));
        } catch (HandlersAbandonedException e) {
            var error = Map.of("status", "HandlersAbandoned", "message", e.getMessage());
            print(Map.of("id", command.get("id"), "error", error));
        } catch (InterruptedException | RuntimeException e) {
            e.printStackTrace();
            Runtime.getRuntime().halt(1);
        }
    }

    private Map<String, Object> runInSpan(JsonObject command) throws InterruptedException {
        Scope scope = Telemetry.SDK.getTracer("driver").spanBuilder("test").startSpan().makeCurrent();
        try (scope) {
            return run(command);
        }
    }

    private static QueueOptions attributes(JsonObject c) {
        return new QueueOptions().maxFailures(Values.number(c, "max_failures")).lease(Values.millis(c, "lease_ms"));
    }

    private Map<String, Object> run(JsonObject c) throws InterruptedException {
        Holdfast.Queue queue = c.has("queue") ? client.queue(Values.text(c, "queue")) : null;
        Outgoing message = c.has("message") ? Values.outgoing(c.get("message")) : null;
        String key = Values.text(c, "key");
        String receipt = Values.text(c, "receipt");
        switch (Values.text(c, "do")) {
            case "create" -> queue.create(attributes(c));
            case "ensure" -> queue.ensure(attributes(c));
            case "set" -> queue.set(attributes(c));
            case "stats" -> {
                Wire.QueueInfo stats = queue.stats();
                return Map.of("ready", stats.ready(), "leased", stats.leased(), "scheduled", stats.scheduled());
            }
            case "send" -> {
                return send(queue, message, c);
            }
            case "abort" -> cancellable.join().interrupt();
            case "batch" -> {
                List<Outgoing> batch = c.getAsJsonArray("messages").asList().stream().map(Values::outgoing).toList();
                try {
                    return Map.of("results", queue.sendBatch(batch).stream().map(Values::describe).toList());
                } catch (HoldfastException e) {
                    var results = e.results().stream().map(Values::describe).toList();
                    return Map.of("results", results, "failure", Values.describe(e));
                }
            }
            case "publish" -> client.topic(Values.text(c, "topic")).publish(message);
            case "prepare" -> client.topic(Values.text(c, "topic")).prepare(message);
            case "check" -> {
                var due = client.topic(Values.text(c, "topic"))
                        .check(Values.text(c, "filter"), Values.number(c, "max"), Values.millis(c, "wait_ms"));
                return Map.of("bodies", due.stream().map(m -> HexFormat.of().formatHex(m.body())).toList());
            }
            case "request" -> Operation.sendPacked(client.ops(), Values.text(c, "op"), Values.text(c, "packed"));
            case "operation" -> Operation.call(client.ops(), Values.text(c, "op"), c.getAsJsonObject("fields"));
            case "flood" -> {
                return Map.of("errors", flood(queue, Values.number(c, "lanes"), Values.number(c, "count")));
            }
            case "receive" -> {
                if (Values.flag(c, "cancellable")) {
                    cancellable.complete(Thread.currentThread());
                }
                List<Message> messages = queue.receive(Values.number(c, "max"), Values.millis(c, "wait_ms"));
                messages.forEach(m -> received.put(Values.receipt(m), m));
                return Map.of("messages", messages.stream().map(Values::describe).toList());
            }
            case "ack" -> {
                if (c.has("result")) {
                    received.get(receipt).setResult(Values.text(c, "result"));
                }
                received.get(receipt).ack();
            }
            case "result" -> received.get(receipt).setResult(Values.text(c, "result"));
            case "progress" -> received.get(receipt).setProgress(Values.text(c, "progress"));
            case "status" -> {
                return Values.describe(queue.status(Values.target(c)));
            }
            case "wait" -> {
                return Values.describe(queue.await(Values.target(c), Values.millis(c, "timeout_ms")));
            }
            case "finished" -> {
                return Map.of("jobs", queue.finished(Values.finished(c)).stream().map(Values::describe).toList());
            }
            case "bundle" -> {
                return Bundles.run(queue, message, c);
            }
            case "tx" -> client.tx(received.get(receipt).txAck(), forward(c));
            case "reschedule" -> queue.reschedule(key, Values.millis(c, "delay_ms"));
            case "cancel" -> {
                return cancel(queue, c);
            }
            case "run_recurring" -> {
                return Map.of("id", queue.runRecurring(key));
            }
            case "recur" -> queue.recur(key, Schedule.every(Values.millis(c, "every_ms")), message);
            case "work" -> work(c);
            case "serve" -> serve(c);
            case "finish" -> orders.get(receipt).complete(c);
            case "stop" -> stopped.complete(null);
            default -> throw new IllegalArgumentException("unknown command " + c);
        }
        return Map.of();
    }

    private static Map<String, Object> cancel(Holdfast.Queue queue, JsonObject c) {
        CancelOption[] options = Arrays.stream(CancelOption.values())
                .filter(option -> Values.flag(c, option.name().toLowerCase())).toArray(CancelOption[]::new);
        if (!Values.flag(c, "report")) {
            queue.cancel(Values.text(c, "key"), options);
            return Map.of();
        }
        var report = queue.cancelWithReport(Values.target(c), options);
        return Map.of("cancelled", report.cancelled(), "left", report.left(), "explanation", report.explanation());
    }

    private Map<String, Object> send(Holdfast.Queue queue, Outgoing message, JsonObject c) {
        if (Values.flag(c, "cancellable")) {
            cancellable.complete(Thread.currentThread());
        }
        return Map.of("id", queue.send(message).id(), "trace_id", Span.current().getSpanContext().getTraceId());
    }

    /** The first few even lanes use send on a thread of their own, and all others use sendAsync. */
    private List<Object> flood(Holdfast.Queue queue, int lanes, int count) {
        List<Object> errors = new CopyOnWriteArrayList<>();
        List<CompletableFuture<?>> ends = new ArrayList<>();
        for (int lane = 0; lane < lanes; lane++) {
            boolean blocking = lane % 2 == 0 && lane < 64;
            CompletableFuture<?> chain = CompletableFuture.completedFuture(null);
            for (int n = 0; n < count; n++) {
                Outgoing message = Outgoing.text(lane + ":" + n);
                CompletableFuture<SendResult> sent = blocking
                        ? chain.thenApplyAsync(previous -> queue.send(message), threads)
                        : chain.thenCompose(previous -> queue.sendAsync(message));
                chain = sent.exceptionally(error -> {
                    errors.add(error.getCause().getClass().getSimpleName());
                    return null;
                });
            }
            ends.add(chain);
        }
        ends.forEach(CompletableFuture::join);
        return errors;
    }

    private TxStep forward(JsonObject c) {
        return client.queue(Values.text(c, "to")).txSend(Values.outgoing(c.get("message")));
    }

    private void work(JsonObject c) throws InterruptedException {
        traceHandlers = Values.flag(c, "trace");
        Worker worker = worker(c).stopOnShutdown().start();
        stopped.thenRun(worker::stop);
        worker.await();
    }

    private void serve(JsonObject c) {
        stopped.thenRun(Thread.currentThread()::interrupt);
        client.serve(c.getAsJsonArray("workers").asList().stream().map(one -> worker(one.getAsJsonObject()))
                .toArray(WorkerBuilder[]::new));
    }

    private WorkerBuilder worker(JsonObject c) {
        Handler handler = message -> handle(message, Values.flag(c, "auto"), Values.flag(c, "carries_on"));
        WorkerBuilder builder = client.queue(Values.text(c, "queue")).worker(handler)
                .concurrency(Values.number(c, "concurrency"));
        if (c.has("isolate_suspects")) {
            builder.isolateSuspects(Values.flag(c, "isolate_suspects"));
        }
        if (c.has("ahead")) {
            builder.ahead(Values.number(c, "ahead"));
        }
        if (c.has("lease_ms")) {
            builder.lease(Values.millis(c, "lease_ms"));
        }
        if (c.has("grace_ms")) {
            builder.grace(Values.millis(c, "grace_ms"));
        }
        if (c.has("give_up_after_ms")) {
            builder.giveUpAfter(Values.millis(c, "give_up_after_ms"));
        }
        return builder;
    }

    /** Blocks as a read from a socket does. The waits of java.util.concurrent would all notice an interrupt. */
    private static void awaitUnawareOfInterrupts(CompletableFuture<?> order) throws IOException {
        Process cat = new ProcessBuilder("cat").start();
        order.thenRun(cat.toHandle()::destroy);
        cat.getInputStream().read();
    }

    private void handle(Message message, boolean auto, boolean carriesOn) throws Exception {
        CompletableFuture<JsonObject> order = new CompletableFuture<>();
        orders.put(Values.receipt(message), order);
        received.put(Values.receipt(message), message);
        print(Map.of("event", "begin", "message", Values.describe(message), "last_try", message.isLastTry(),
                "trace_id", Span.current().getSpanContext().getTraceId()));
        if (auto) {
            return;
        }
        try {
            if (carriesOn) {
                awaitUnawareOfInterrupts(order);
            } else {
                order.get();
            }
        } catch (InterruptedException e) {
            if (message.text().equals("swallows")) {
                print(Map.of("event", "cancelled", "receipt", Values.receipt(message), "cause", "unchecked"));
            } else if (message.isCancelled()) {
                print(Map.of("event", "cancelled", "receipt", Values.receipt(message),
                        "cause", message.cancelCause().name().toLowerCase()));
            }
        }
        JsonObject c = order.join();
        try {
            finish(message, c);
        } catch (IOException | RuntimeException e) {
            throw Values.flag(c, "wrapped") ? wrap(e) : e;
        }
    }

    /** The frames of the wrappers put the cause in the middle of a long trace. */
    private static Exception wrap(Exception cause) {
        Exception wrapper = new CompletionException("the job failed", new ExecutionException("a step failed", cause));
        for (Throwable each = wrapper; each != null; each = each.getCause()) {
            var frame = new StackTraceElement(each.getClass().getName(), "call", "Framework.java", 1);
            each.setStackTrace(Collections.nCopies(100, frame).toArray(StackTraceElement[]::new));
        }
        return wrapper;
    }

    private void finish(Message message, JsonObject c) throws Exception {
        for (long end = System.nanoTime() + Values.millis(c, "burn_ms").toNanos(); System.nanoTime() - end < 0;) {
            Thread.onSpinWait();
        }
        switch (Values.text(c, "outcome")) {
            case "error" -> throw new IOException(Values.text(c, "reason"));
            case "retry" -> throw new Retry(Values.millis(c, "delay_ms"));
            case "later" -> throw new Later(Values.millis(c, "delay_ms"));
            case "reject" -> throw new Reject(Values.text(c, "reason"));
            case "forward" -> message.finish(forward(c));
            case "send" -> {
                for (int i = 0; i < Math.max(Values.number(c, "count"), 1); i++) {
                    client.queue(Values.text(c, "to")).sendAsync(Values.outgoing(c.get("message"))).get();
                }
            }
            case "publish" -> client.topic(Values.text(c, "to")).publish(Values.outgoing(c.get("message")));
            case "timer" -> client.topic(Values.text(c, "to")).publishWhenDue(Values.outgoing(c.get("message")));
            case "prepare" -> client.topic(Values.text(c, "to")).prepare(Values.outgoing(c.get("message")));
            case "bundle" -> {
                var bundle = client.queue(Values.text(c, "to")).bundle("next");
                bundle.open();
                bundle.close(Values.outgoing(c.get("message")));
            }
            case "odd" -> OddEndings.end(Values.number(c, "n"));
            default -> {}
        }
    }
}
