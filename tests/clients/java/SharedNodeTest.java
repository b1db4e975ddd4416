import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import example.holdfast.Holdfast;
import example.holdfast.HoldfastException;
import example.holdfast.Outgoing;
import example.holdfast.QueueOptions;
import example.holdfast.testing.SharedHoldfastServer;
import example.holdfast.testing.TestMessages;
import example.holdfast.testing.TestNode;
import example.holdfast.wire.Wire;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.RepeatedTest;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.condition.EnabledIfEnvironmentVariable;
import org.junit.jupiter.api.extension.ExtendWith;

/** The helpers for an application's tests. */
@ExtendWith(SharedHoldfastServer.class)
@Timeout(120)
class SharedNodeTest {
    private static final Duration HOUR = Duration.ofHours(1);
    private static final Holdfast APPLICATION = Holdfast.builder().timeout(Duration.ofMinutes(1)).build();

    @BeforeAll
    static void startTheApplication() {
        APPLICATION.queue("jobs").ensure(new QueueOptions().keepFinished(HOUR));
        APPLICATION.ops().topicCreate(new Wire.TopicCreateRequest().topic("events"));
        APPLICATION.ops().topicSubscribe(new Wire.TopicSubscribeRequest().topic("events").queue("jobs"));
    }

    @RepeatedTest(3)
    void aTestSeesOnlyItsOwnJobsOnItsOwnThread(TestNode node) throws InterruptedException {
        Holdfast.Queue jobs = APPLICATION.queue("jobs");
        assertEquals(0, jobs.stats().finished() + jobs.stats().scheduled());
        jobs.send(Outgoing.text("sent").dedupId("same"));
        APPLICATION.topic("events").publish(Outgoing.text("published").dedupId("other"));
        List<Object> seen = new ArrayList<>();
        node.drainStrict("jobs", message -> seen.addAll(List.of(message.text(), Thread.currentThread())));
        assertEquals(List.of("sent", Thread.currentThread(), "published", Thread.currentThread()), seen);

        var bundle = jobs.bundle("import");
        assertTrue(bundle.open());
        jobs.send(Outgoing.text("part").partOf(bundle).delay(HOUR));
        bundle.close(Outgoing.text("final"));
        node.client().ops().pause(new Wire.PauseRequest().queue("jobs").mode(Wire.PauseMode.BOTH));
    }

    /** The handler returns between the drain's limit of a minute and the interrupt, so it leaves the queue idle. */
    @Test
    @EnabledIfEnvironmentVariable(named = "HOLDFAST_LONG", matches = ".+")
    void aDrainFailsIfItsHandlerReturnsTooLate(TestNode node) {
        APPLICATION.queue("jobs").send(Outgoing.text("slow"));
        var failure = assertThrows(AssertionError.class, () -> node.drain("jobs", message -> {
            Thread.sleep(75_000);
            message.ack();
        }));
        assertEquals("the queue jobs did not drain", failure.getMessage());
    }

    @Test
    void aMadeUpMessageNeedsNoServer() {
        var message = TestMessages.of(Outgoing.text("hello").key("k"));
        assertEquals(List.of("hello", List.of("k"), "", 1L),
                List.of(message.text(), message.keys(), message.tag(), message.deliveries()));
        message.setResult("ok");
        assertEquals(2, TestMessages.resultOf(message).length);
        assertThrows(HoldfastException.InvalidArgument.class, message::ack);
    }
}
