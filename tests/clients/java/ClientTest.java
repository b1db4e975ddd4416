import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import example.holdfast.Bundle;
import example.holdfast.BundleCounts;
import example.holdfast.Holdfast;
import example.holdfast.HoldfastException;
import example.holdfast.Later;
import example.holdfast.Outgoing;
import example.holdfast.QueueOptions;
import example.holdfast.SendResult;
import example.holdfast.testing.HoldfastServer;
import example.holdfast.testing.TestNode;
import example.holdfast.wire.Wire;
import java.nio.file.Path;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.locks.LockSupport;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.RepeatedTest;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.extension.ExtendWith;

/** What the conformance suite cannot ask of a driver. */
@ExtendWith(HoldfastServer.class)
@Timeout(120)
class ClientTest {
    private static final Holdfast SHARED = Holdfast.builder().timeout(Duration.ofMinutes(1)).build();

    /** A program whose handler ends the JVM. */
    static final class Exiting {
        public static void main(String[] arguments) {
            Holdfast client = Holdfast.builder().cluster(arguments[0]).timeout(Duration.ofMinutes(1)).build();
            client.serve(client.queue("q").worker(message -> System.exit(2)).grace(Duration.ofHours(1)));
        }
    }

    @BeforeAll
    static void aClientWithoutAClusterRejectsCallsBetweenTests() {
        var error = assertThrows(HoldfastException.InvalidArgument.class, SHARED.queue("q")::stats);
        assertTrue(error.getMessage().contains("BeforeEach"), error.getMessage());
    }

    @AfterAll
    static void closeTheSharedClient() {
        SHARED.close();
    }

    private static Holdfast.Queue create(Holdfast client) {
        Holdfast.Queue queue = client.queue("q");
        queue.create();
        return queue;
    }

    @Test
    void errorsOfFinishCountTheCallersStepsFromZero(TestNode node) {
        Holdfast.Queue queue = create(node.client());
        queue.send(Outgoing.text("job"));
        var message = queue.receive(1, Duration.ZERO).get(0);
        var good = queue.txSend(Outgoing.text("next"));
        var bad = node.client().queue("missing").txSend(Outgoing.text("next"));
        var detail = assertThrows(HoldfastException.QueueNotFound.class, () -> message.finish(good, bad)).detail();
        assertEquals(1, detail.item());
        assertTrue(detail.element().startsWith("items[1]"), detail.element());
        message.reject("so that the ack fails");
        assertEquals(2, assertThrows(HoldfastException.class, () -> message.finish(good, good)).detail().item());
    }

    @Test
    void aHandlerThatReturnsBecauseOfItsInterruptIsNotAcked(TestNode node) throws InterruptedException {
        Holdfast.Queue queue = node.client().queue("q");
        Duration lease = Duration.ofSeconds(3);
        queue.create(new QueueOptions().lease(lease).maxLeaseTotal(lease));
        List.of("polls", "restores", "asks").forEach(body -> queue.send(Outgoing.text(body)));
        CountDownLatch again = new CountDownLatch(3);
        var worker = queue.worker(message -> {
            if (message.deliveries() > 1) {
                again.countDown();
            } else if (message.text().equals("polls")) {
                while (!Thread.currentThread().isInterrupted()) {
                    LockSupport.park();
                }
            } else {
                try {
                    Thread.sleep(Long.MAX_VALUE);
                } catch (InterruptedException e) {
                    if (message.text().equals("restores")) {
                        Thread.currentThread().interrupt();
                    } else if (!message.isCancelled()) {
                        throw e;
                    }
                }
            }
        }).concurrency(3).start();
        again.await();
        worker.close();
    }

    @Test
    void aChangeThatDeletesMessagesNeedsForce(TestNode node) {
        Holdfast.Queue queue = create(node.client());
        QueueOptions shorter = new QueueOptions().retention(Duration.ofMinutes(1));
        queue.send(Outgoing.text("waits"));
        assertThrows(HoldfastException.ForceRequired.class, () -> queue.set(shorter));
        queue.forceSet(shorter);
    }

    @Test
    void callbacksHaveTheClassLoaderOfTheApplication(TestNode node) {
        ClassLoader usual = Thread.currentThread().getContextClassLoader();
        ClassLoader application = new ClassLoader(usual) {};
        Holdfast.Queue full = node.client().queue("q");
        full.create(new QueueOptions().maxMessages(1));
        full.send(Outgoing.text("first"));
        Thread.currentThread().setContextClassLoader(application);
        try (Holdfast client = Holdfast.builder().timeout(Duration.ofMinutes(1)).build()) {
            Thread.currentThread().setContextClassLoader(usual);
            var seen = new CompletableFuture<ClassLoader>();
            client.queue("q").sendAsync(Outgoing.text("waits until its callback is set"))
                    .thenRun(() -> seen.complete(Thread.currentThread().getContextClassLoader()));
            full.receive(1, Duration.ZERO).get(0).ack();
            assertEquals(application, seen.join());
        }
    }

    @Test
    void topicsHoldTimersAndPreparedMessages(TestNode node) {
        Holdfast.Queue queue = create(node.client());
        Holdfast.Topic orders = node.client().topic("orders");
        orders.create();
        for (String key : List.of("moved", "cancelled")) {
            orders.publishWhenDue(Outgoing.text(key).key(key).delay(Duration.ofHours(1)).attribute("amount", 200));
        }
        String kept = orders.prepare(Outgoing.text("kept").attribute("amount", 200));
        String dropped = orders.prepare(Outgoing.text("dropped").attribute("amount", 200));
        orders.subscribeWhere("q", "amount > 100");
        orders.publish(Outgoing.text("small").attribute("amount", 1));
        assertEquals(0, queue.stats().sent());

        orders.commit(kept);
        orders.rollback(dropped);
        assertThrows(HoldfastException.AlreadyDecided.class, () -> orders.commit(dropped));
        orders.cancel("cancelled");
        orders.reschedule("moved", Duration.ZERO);
        for (String body : List.of("kept", "moved")) {
            assertEquals(body, queue.receive(1, Duration.ofMinutes(1)).get(0).text());
        }

        node.client().ops().topicSet(new Wire.TopicSetRequest().topic("orders").checkAfter(Duration.ZERO));
        String forgotten = orders.prepare(Outgoing.text("forgotten"));
        assertEquals(forgotten, orders.check(5, Duration.ofMinutes(1)).get(0).id());
    }

    @Test
    void pushTarget(TestNode node) {
        Holdfast.Queue queue = create(node.client());
        var list = new Wire.PushListRequest();
        queue.setPush("http://127.0.0.1:9/jobs", Map.of("timeout", Duration.ofSeconds(5)));
        assertEquals(5000L, node.client().ops().pushList(list).targets().get(0).attributes().get("timeout"));
        queue.removePush();
        assertEquals(List.of(), node.client().ops().pushList(list).targets());
    }

    @Test
    void fireAllAndDrain(TestNode node) throws InterruptedException {
        create(node.client()).send(Outgoing.json("{}").delay(Duration.ofDays(3)));
        List<Object> seen = new CopyOnWriteArrayList<>();
        node.drain("q", message -> seen.add("too early"));
        node.fireAll("q");
        node.drain("q", message -> seen.add(message.attributes().get("content-type")));
        assertEquals(List.of("application/json"), seen);
    }

    @Test
    void drainStrictReportsOnlyUnexpectedExceptions(TestNode node) throws InterruptedException {
        Holdfast.Queue queue = create(node.client());
        queue.send(Outgoing.text("postponed"));
        node.drainStrict("q", message -> {
            throw new CompletionException(new Later(Duration.ofHours(1)));
        });
        queue.send(Outgoing.text("ann"));
        var error = assertThrows(AssertionError.class,
                () -> node.drainStrict("q", message -> assertEquals("bob", message.text())));
        assertTrue(error.getCause().getMessage().contains("ann"), error.getMessage());
    }

    @Test
    void drainBundleRunsAddedPartsAndTheFinalJob(TestNode node) throws InterruptedException {
        Bundle bundle = create(node.client()).bundle("import");
        Holdfast.Queue rows = node.client().queue("rows");
        rows.create();
        bundle.open();
        rows.send(Outgoing.text("folder").partOf(bundle));
        bundle.close(Outgoing.text("final"));
        List<BundleCounts> counts = new CopyOnWriteArrayList<>();
        var status = node.drainBundleStrict(bundle, Map.of("q", job -> counts.add(job.bundleCounts()), "rows", row -> {
            if (row.text().equals("folder")) {
                row.finish(rows.txSend(Outgoing.text("file").partOf(row.bundle())));
            }
        }));
        assertEquals(Wire.BundleState.FINISHED, status.state());
        assertEquals(List.of(new BundleCounts("import", 2, 0, 0)), counts);
    }

    @RepeatedTest(2)
    void aClientWithoutAClusterUsesTheTestNode(Holdfast client) {
        SHARED.queue("q").ensure();
        SHARED.queue("q").send(Outgoing.text("x"));
        assertEquals(1, client.queue("q").stats().ready());
    }

    @Test
    void aTestWithoutParametersHasANodeToo() {
        assertEquals(0, create(SHARED).stats().sent());
    }

    @Test
    void systemExitFailsItsMessageAndDoesNotDelayTheShutdown(TestNode node) throws Exception {
        node.client().queue("q").create(new QueueOptions().maxFailures(1));
        node.client().queue("q").send(Outgoing.text("x"));
        var program = new ProcessBuilder(Path.of(System.getProperty("java.home"), "bin", "java").toString(), "-cp",
                System.getProperty("java.class.path"), Exiting.class.getName(), node.address());
        program.environment().keySet().removeIf(name -> name.startsWith("HOLDFAST_"));
        Process process = program.inheritIO().start();
        try {
            assertEquals(2, process.waitFor());
        } finally {
            process.destroyForcibly();
        }
        var parked = node.client().ops().peek(new Wire.PeekRequest().queue("q").state(Wire.MessageState.PARKED));
        assertEquals("the handler called System.exit", parked.messages().get(0).lastError());
    }

    @Test
    void errorsNameTheOptionAndItsUnit(Holdfast client) {
        Holdfast.Queue queue = create(client);
        Map.of("ttl is -\\d+ but must be \\d+ to \\d+ ms.*", Outgoing.text("x").ttl(Duration.ofSeconds(-1)),
                "dedupId has 5000 bytes.*", Outgoing.text("x").dedupId("x".repeat(5000))).forEach((pattern, sent) -> {
                    var error = assertThrows(HoldfastException.InvalidArgument.class, () -> queue.send(sent));
                    assertTrue(error.detail().message().matches(pattern), error.getMessage());
                });
    }

    @Test
    void asynchronousSendsKeepTheirOrderAndCloseWaitsForThem(TestNode node) {
        Holdfast.Queue queue = create(node.client());
        List<CompletableFuture<SendResult>> sent = new ArrayList<>();
        try (Holdfast sender = Holdfast.builder().cluster(node.address()).timeout(Duration.ofMinutes(1)).build()) {
            for (int i = 0; i < 2000; i++) {
                sent.add(sender.queue("q").sendAsync(Outgoing.text("m" + i)));
            }
        }
        assertEquals(2000, queue.stats().ready());
        List<String> ids = sent.stream().map(future -> future.join().id()).toList();
        assertEquals(ids.stream().sorted().toList(), ids);
    }

    @Test
    void aBadMessageFailsAlone(Holdfast client) {
        List<Outgoing> batch = List.of(Outgoing.text("a"),
                Outgoing.text("b").attribute("when", Instant.EPOCH), Outgoing.text("c").priority(99));
        var error = assertThrows(HoldfastException.InvalidArgument.class, () -> create(client).sendBatch(batch));
        assertTrue(error.getMessage().endsWith("(the batch has stored 1 of its 3 messages)"), error.getMessage());
        List<SendResult> results = error.results();
        assertNull(results.get(0).error());
        assertThrows(HoldfastException.InvalidArgument.class, results.get(1)::orThrow);
        assertThrows(HoldfastException.InvalidArgument.class, results.get(2)::orThrow);
    }

    @Test
    void anInterruptEndsRunAndStaysSet(Holdfast client) {
        Holdfast.Queue queue = create(client);
        queue.send(Outgoing.text("x"));
        Thread runner = Thread.currentThread();
        queue.worker(message -> runner.interrupt()).run();
        assertThrows(CancellationException.class, () -> queue.send(Outgoing.text("y")));
        assertThrows(CancellationException.class, () -> queue.send(Outgoing.bytes(new byte[100_000])));
        assertTrue(Thread.interrupted());
        assertEquals(0, queue.stats().ready() + queue.stats().leased());
    }

    @Test
    void aClosedClientSaysSo(Holdfast client) {
        Holdfast.Queue queue = create(client);
        client.close();
        assertThrows(HoldfastException.Closed.class, () -> queue.send(Outgoing.text("x")));
        assertThrows(HoldfastException.Closed.class, queue.worker(message -> {})::run);
        var failed = assertThrows(CompletionException.class, queue.sendAsync(Outgoing.text("x"))::join);
        assertInstanceOf(HoldfastException.Closed.class, failed.getCause());
    }

    @Test
    void tlsOnAPlainPortNamesTheCause(TestNode node) {
        var builder = Holdfast.builder().cluster(node.address()).timeout(Duration.ofMinutes(1));
        try (Holdfast client = builder.tlsServerName("broker.test").build()) {
            var error = assertThrows(HoldfastException.ProtocolError.class, client.queue("q")::stats);
            assertTrue(error.getMessage().contains("does not use TLS"), error.getMessage());
        }
    }

    @Test
    void badAddressesAreRejected() {
        for (String cluster : List.of("", "127.0.0.1", "127.0.0.1:0", "127.0.0.1:70000", "http://127.0.0.1:1")) {
            assertThrows(HoldfastException.InvalidArgument.class, Holdfast.builder().cluster(cluster)::build, cluster);
        }
    }
}
