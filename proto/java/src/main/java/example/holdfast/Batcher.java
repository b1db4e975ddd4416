package example.holdfast;

import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;

/**
 * Each job of a batch has an ordinary handler, with its own lease and outcome. That of the first job gathers the batch
 * and makes the call, and the others wait for it.
 */
final class Batcher<A> implements Kind.Action<A> {
    private static final long STOP_CHECK = 100;

    private record Batch<A>(List<BatchJob<A>> jobs, List<Message> messages, CountDownLatch full, CountDownLatch done) {
        Batch() {
            this(new ArrayList<>(), new ArrayList<>(), new CountDownLatch(1), new CountDownLatch(1));
        }
    }

    private final int size;
    private final long within;
    private final Kind.BatchAction<A> action;
    private Batch<A> open;

    Batcher(int size, long within, Kind.BatchAction<A> action) {
        this.size = size;
        this.within = within;
        this.action = action;
    }

    @Override
    public void run(A args, Message message) throws Exception {
        BatchJob<A> job = new BatchJob<>(args, message.id());
        Batch<A> batch;
        boolean isFirst;
        synchronized (this) {
            isFirst = open == null;
            batch = isFirst ? new Batch<>() : open;
            batch.jobs().add(job);
            batch.messages().add(message);
            open = batch.jobs().size() < size ? batch : null;
            if (open == null) {
                batch.full().countDown();
            }
        }
        if (isFirst) {
            lead(batch, message);
        } else {
            batch.done().await();
        }
        if (job.error instanceof Error error) {
            throw error;
        } else if (job.error instanceof Exception error) {
            throw error;
        }
    }

    private void lead(Batch<A> batch, Message first) {
        Throwable error = null;
        try {
            long closesAt = Time.now() + within;
            while (batch.full().getCount() > 0 && Time.now() < closesAt && !first.isStopping.getAsBoolean()) {
                batch.full().await(Math.min(closesAt - Time.now(), STOP_CHECK), TimeUnit.MILLISECONDS);
            }
            List<BatchJob<A>> taken = take(batch, first);
            if (!taken.isEmpty()) {
                action.run(taken);
            }
        } catch (Exception | Error e) {
            error = e;
        }
        List<BatchJob<A>> jobs = close(batch);
        for (BatchJob<A> job : jobs) {
            if (job != jobs.get(0) && first.cancelCause != null) {
                job.error = new Later(Duration.ZERO); // The call may have ended early, through no fault of this job.
            } else if (job.error == null) {
                job.error = error;
            }
        }
        batch.done().countDown();
    }

    /** The jobs for the call, without the cancelled ones. The first job's cancellation would be the call's own. */
    private List<BatchJob<A>> take(Batch<A> batch, Message first) {
        List<BatchJob<A>> jobs = close(batch);
        for (int i = 0; i < jobs.size(); i++) {
            if (first.cancelCause != null || batch.messages().get(i).cancelCause != null) {
                jobs.get(i).error = new Later(Duration.ZERO);
            }
        }
        return jobs.stream().filter(job -> job.error == null).toList();
    }

    private synchronized List<BatchJob<A>> close(Batch<A> batch) {
        if (open == batch) {
            open = null;
        }
        return List.copyOf(batch.jobs());
    }
}
