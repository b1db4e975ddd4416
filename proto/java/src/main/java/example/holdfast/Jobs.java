package example.holdfast;

import example.holdfast.wire.Wire.Status;
import example.holdfast.wire.Wire;
import java.lang.System.Logger.Level;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.function.BooleanSupplier;

/** Handles and settles the messages that a worker holds. Its monitor guards all state of the worker. */
final class Jobs {
    /** A stopping worker waits this long for the handlers that it has cancelled. */
    private static final long CANCELLED_HANDLER_WAIT = 5000;

    final Leases leases;
    private final Holdfast client;
    private final WorkerBuilder.Options options;
    private final Threads handlers = Threads.growing("holdfast-handler");
    private final Set<Job> held = new HashSet<>();
    private final Deque<Job> waiting = new ArrayDeque<>();
    private final Runnable announcer = this::announce;
    private int running;
    private boolean starting;
    private long graceEnds;
    private volatile boolean stopping;

    Jobs(Holdfast client, WorkerBuilder.Options options) {
        this.client = client;
        this.options = options;
        leases = new Leases(client, options, this, held);
    }

    boolean isStopping() {
        return stopping;
    }

    synchronized int freePlaces() {
        return options.concurrency() + options.ahead() - held.size();
    }

    synchronized boolean isHandler(Thread thread) {
        return held.stream().anyMatch(job -> job.thread == thread);
    }

    /** Takes a delivery, on the reading thread of its connection. */
    synchronized void accept(List<Wire.Message> records, long stamp, Connection connection) {
        Job previous = null;
        for (Wire.Message record : records) {
            Job job = new Job(new Message(client, options.queue(), record));
            held.add(job);
            leases.begin(job, stamp, connection.localTime(stamp));
            if (previous != null && record.follows()) {
                previous.next = job;
            } else {
                waiting.add(job);
            }
            previous = job;
        }
        dispatch();
    }

    synchronized void stopAccepting() {
        if (!stopping) {
            stopping = true;
            graceEnds = Time.now() + options.grace();
            dispatch();
            notifyAll();
        }
    }

    /** Waits for the handlers and their settlements, within the limits of a graceful stop. */
    synchronized void finish() {
        stopAccepting();
        waitUntil(held::isEmpty, graceEnds);
        held.forEach(Job::cancel);
        waitUntil(held::isEmpty, Time.now() + CANCELLED_HANDLER_WAIT);
        leases.end();
        waitUntil(() -> held.stream().noneMatch(job -> job.settling), client.caller.deadline());
        handlers.close(0);
    }

    /** The condition is tested whenever a job ends or the monitor is notified. */
    synchronized void waitUntil(BooleanSupplier condition, long deadline) {
        boolean timeLeft = true;
        while (timeLeft && !condition.getAsBoolean()) {
            timeLeft = Time.waitOn(this, deadline);
        }
    }

    /**
     * Threads start one at a time, and each starts the next if jobs are left. Short jobs therefore share a few
     * threads, while jobs that block get one each.
     */
    private void dispatch() {
        while (stopping && !waiting.isEmpty()) {
            settle(waiting.poll(), Outcome.NOT_STARTED);
        }
        if (!waiting.isEmpty() && !starting && running < options.concurrency()) {
            starting = true;
            running++;
            handlers.execute(this::serve);
        }
    }

    private void serve() {
        for (Job job = nextWaiting(true); job != null; job = nextWaiting(false)) {
            handle(job);
        }
    }

    private synchronized Job nextWaiting(boolean threadIsNew) {
        starting &= !threadIsNew;
        Job job = waiting.poll();
        if (job == null) {
            running--;
        }
        dispatch();
        return job;
    }

    private void handle(Job job) {
        Outcome outcome = Outcome.NOT_STARTED;
        try {
            if (start(job)) {
                client.caller.hooks().onHandle(job.message, options.handler());
                // A cancelled handler may have returned early, so its return is no proof that the work is done.
                outcome = job.message.cancelled ? cancelled(job) : Outcome.ACK;
            }
        } catch (Verdict verdict) {
            outcome = job.message.cancelled ? cancelled(job) : verdict.outcome;
        } catch (Throwable e) {
            if (job.message.cancelled) {
                outcome = cancelled(job);
            } else {
                outcome = Outcome.fail(e);
                Holdfast.LOG.log(Level.WARNING, "the handler failed on " + job.message, e);
            }
        } finally {
            synchronized (this) {
                job.thread = null;
                Thread.interrupted(); // a cancellation must not reach the thread's next task
                settle(job, outcome);
            }
        }
    }

    private synchronized Outcome cancelled(Job job) {
        boolean gaveUp = job.lost && Time.now() >= job.giveUpAt;
        return gaveUp ? Outcome.fail("the handler ran longer than giveUpAfter", null) : Outcome.release(null);
    }

    /** Returns false if the worker stops, or too little of the lease is left to run the handler. */
    private synchronized boolean start(Job job) {
        if (stopping || job.lost || job.deadline - Time.now() < job.minLife) {
            return false;
        }
        job.thread = Thread.currentThread();
        job.giveUpAt = Time.now() + options.giveUpAfter();
        leases.checkBy(job.giveUpAt);
        return true;
    }

    /** Tries until the cluster responds. A stopping worker tries for one timeout only. */
    private synchronized void settle(Job job, Outcome outcome) {
        job.settling = true;
        if (job.message.ending != null) {
            settled(job, job.message.ending);
            notifyAll();
            return;
        }
        client.settler.settleAsync(job.message, outcome, announcer).thenAccept(result -> {
            HoldfastException error = result.error();
            if (error != null && !job.message.cancelled) {
                Holdfast.LOG.log(Level.WARNING, "cannot settle " + job.message + ": " + error.getMessage());
            }
            if (!stopping && (Errors.isRetriable(error) || Errors.isLost(error))) {
                client.caller.threads().execute(() -> {
                    Time.sleep(5 * Time.TICK);
                    settle(job, outcome);
                });
            } else {
                settled(job, result);
            }
        });
    }

    /** Runs once for all results of a request, so that their credit shares a request too. */
    private synchronized void announce() {
        notifyAll();
    }

    /** Frees the job's place. Its run goes on only if the cluster has confirmed that the message is gone. */
    private synchronized void settled(Job job, Settler.Result result) {
        held.remove(job);
        Job next = job.next;
        if (next == null) {
            return;
        }
        Wire.MessageState state = result.error() == null ? result.state() : null;
        if (state == Wire.MessageState.DELETED && !result.late()) {
            waiting.add(next);
            dispatch();
            return;
        }
        // The rest of a run goes back with its first message.
        for (Job rest = next.next; rest != null; rest = rest.next) {
            held.remove(rest);
        }
        next.next = null;
        if (state == Wire.MessageState.READY || state == Wire.MessageState.SCHEDULED
                || Errors.has(result.error(), Status.STALE_RECEIPT)) {
            held.remove(next);
        } else {
            settle(next, Outcome.NOT_STARTED);
        }
    }
}
