import com.google.gson.Gson;
import com.google.gson.annotations.SerializedName;
import example.holdfast.BatchJob;
import example.holdfast.Bundle;
import example.holdfast.BundleOptions;
import example.holdfast.Holdfast;
import example.holdfast.JobFailedException;
import example.holdfast.Jobs;
import example.holdfast.Kind;
import example.holdfast.Later;
import example.holdfast.Message;
import example.holdfast.Reject;
import example.holdfast.Schedule;
import example.holdfast.Target;
import example.holdfast.wire.Wire;
import java.io.FileDescriptor;
import java.io.FileOutputStream;
import java.io.IOException;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Optional;

/** The application of ../README.md. */
final class Application {
    record Item(String sku, int count) {}

    record Order(int order, String to, List<Item> items, Optional<String> note) {}

    record Answer(int order, String to, int count, String by) {}

    record Holding(String name, @SerializedName("wait_ms") Optional<Long> waitMs) {
        Holding(String name) {
            this(name, Optional.empty());
        }
    }

    record File(int rows) {}

    record Entry(int n) {}

    record Nothing() {}

    static final Duration MINUTE = Duration.ofMinutes(1);
    static final PrintStream OUT = new PrintStream(new FileOutputStream(FileDescriptor.out), true, StandardCharsets.UTF_8);
    static final Jobs JOBS = new Jobs(Holdfast.builder().timeout(MINUTE).build());
    static final Kind<Order, Answer> ECHO = JOBS.kind("echo", Order.class, Answer.class).priority(3)
            .handleWithResult((args, job) -> new Answer(args.order(), args.to(),
                    args.items().stream().mapToInt(Item::count).sum(), "java"));
    static final Kind<Nothing, Void> NEWER = JOBS.kind("newer", Nothing.class);
    static final Kind<Nothing, Void> FAIL = JOBS.kind("fail", Nothing.class).queue("bad").tries(3).handle((args, job) -> {
        OUT.println("last try " + job.isLastTry());
        throw new IOException("the mail server is down");
    });
    static final Kind<Holding, Void> HOLD_A = JOBS.kind("hold_a", Holding.class).queue("a").handle(Application::hold);
    static final Kind<Holding, Void> HOLD_B = JOBS.kind("hold_b", Holding.class).queue("b").handle(Application::hold);
    static final Kind<Holding, Void> HOLD_C = JOBS.kind("hold_c", Holding.class).queue("c").handle(Application::hold);

    static void hold(Holding args, Message job) throws InterruptedException {
        OUT.println("begin " + args.name());
        while (!Files.exists(Path.of(args.name()))) {
            Thread.sleep(5);
        }
        if (args.waitMs().isPresent() && job.deliveries() == 1) {
            throw Later.withGroup(Duration.ofMillis(args.waitMs().get()));
        }
        OUT.println("end " + args.name());
    }

    static void importRows(File file, Message job) throws InterruptedException {
        int start = job.loadCheckpoint(Integer.class, 0);
        OUT.println("resume " + start);
        for (int row = start; row < file.rows(); row += 100) {
            OUT.println("rows " + row);
            Thread.sleep(5);
            job.saveCheckpoint(row + 100);
            OUT.println("saved " + (row + 100));
        }
    }

    static void index(List<BatchJob<Entry>> batch) throws IOException {
        List<Integer> numbers = batch.stream().map(job -> job.args().n()).sorted().toList();
        OUT.println("batch " + numbers);
        batch.stream().filter(job -> job.args().n() == 3).forEach(job -> job.fail(new Reject("3 is not welcome")));
        if (numbers.get(0) < 0) {
            throw new IOException("the index is down");
        }
    }

    static Order order(int number, String to, Item... items) {
        return new Order(number, to, List.of(items), Optional.empty());
    }

    static void send() {
        Duration hour = Duration.ofHours(1);
        ECHO.send(order(1, "ann"), job -> job.delay(hour).key("later").group("ann").attribute("region", "eu"));
        ECHO.send(order(2, "bob"), job -> job.delay(hour).key("paid"));
        Target paid = Target.key("paid");
        OUT.println("cancelled " + ECHO.cancel(paid) + " " + ECHO.cancel(paid) + " " + FAIL.cancel(paid));
        JOBS.client().tx(HOLD_A.txSend(new Holding("in a transaction")));
        Bundle bundle = HOLD_C.openBundle("import", new BundleOptions());
        HOLD_B.sendAll(List.of(new Holding("part 1"), new Holding("part 2")), job -> job.partOf(bundle));
        HOLD_C.closeBundle(bundle, new Holding("final"));
        OUT.println("row " + new Gson().toJson(ECHO.outboxRow(order(3, "eve"))));
        var cancelled = NEWER.send(new Nothing(), job -> job.key("gone"));
        NEWER.cancel(Target.key("gone"));
        try {
            cancelled.result(MINUTE);
        } catch (JobFailedException failure) {
            OUT.println("failed " + (failure.job().state() == Wire.JobState.CANCELLED));
        }
    }

    public static void main(String[] arguments) {
        var nightly = JOBS.kind("nightly", Nothing.class).queue("reports").handle((args, job) -> {});
        if (System.getenv("NO_NIGHTLY") == null) {
            nightly.schedule(Schedule.cron("0 3 * * *").zone("Europe/Berlin"));
        }
        JOBS.kind("hang", Nothing.class).queue("bad").tries(1).timeLimit(Duration.ofMillis(300))
                .handle((args, job) -> Thread.sleep(Long.MAX_VALUE));
        JOBS.kind("import_rows", File.class).queue("imports").tries(2).handle(Application::importRows);
        JOBS.kind("index", Entry.class).queue("search")
                .handleBatch(5, Duration.parse("PT" + System.getenv("BATCH_WAIT") + "S"), Application::index);
        switch (arguments[0]) {
            case "work" -> JOBS.work(
                    worker -> worker.concurrency(Integer.parseInt(arguments[1])).ahead(Integer.parseInt(arguments[2])));
            case "ask" -> OUT.println(new Gson().toJson(
                    ECHO.send(order(17, "Zoë \"<a>\"", new Item("a", 2), new Item("b", 3))).result(MINUTE)));
            case "send" -> send();
            default -> JOBS.setSchedules(arguments[1]);
        }
    }
}
