import example.holdfast.Holdfast;
import example.holdfast.Outgoing;
import example.holdfast.QueueOptions;
import java.time.Duration;
import java.util.concurrent.CountDownLatch;

/** A job outlasts its lease. The worker renews the lease, and interrupts the handler if it is lost. */
public class LongJob {
    public static void main(String[] arguments) throws InterruptedException {
        try (Holdfast client = Holdfast.builder().build()) {
            Holdfast.Queue videos = client.queue("videos");
            videos.ensure(new QueueOptions().lease(Duration.ofSeconds(3)));
            videos.send(Outgoing.text("holiday.mp4"));

            CountDownLatch encoded = new CountDownLatch(1);
            videos.worker(message -> {
                Thread.sleep(5000); // the work
                System.out.println(message.text() + " encoded in delivery " + message.deliveries());
                encoded.countDown();
            }).giveUpAfter(Duration.ofHours(1)).start();
            encoded.await();
        }
    }
}
