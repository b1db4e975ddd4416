package example.holdfast;

import example.holdfast.wire.Reply;
import example.holdfast.wire.Wire.Status;
import example.holdfast.wire.Wire;
import java.lang.System.Logger.Level;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.Arrays;

/**
 * Keeps a worker subscribed to its queue, and gives the leader credit for each free place. A subscription also reports
 * cancelled jobs, so a worker without a free place subscribes too, with no credit.
 */
final class Subscriber {
    private final Caller caller;
    private final WorkerBuilder.Options options;
    private final HeldJobs jobs;
    /** Identifies the first delivery that has not arrived. Its second half counts the deliveries. */
    private final ByteBuffer attempt = ByteBuffer.wrap(Session.randomId());
    /** The leader has not confirmed the end of the last subscription, so a delivery may be lost. */
    private volatile boolean unconfirmed;

    Subscriber(Caller caller, WorkerBuilder.Options options, HeldJobs jobs) {
        this.caller = caller;
        this.options = options;
        this.jobs = jobs;
    }

    /** Returns when the worker stops. Throws if its first subscription is rejected. */
    void run() {
        Backoff backoff = new Backoff();
        boolean started = false;
        while (!jobs.isStopping()) {
            Subscription subscription = new Subscription();
            HoldfastException error = subscription.run();
            if (subscription.begun) {
                started = true;
                backoff = new Backoff();
            }
            long pause = subscription.begun ? 0 : Time.TICK;
            if (error != null && !jobs.isStopping() && !Errors.isLost(error) && !Errors.leaderIsGone(error)) {
                if (!started && !Errors.isRetriable(error)) {
                    throw error;
                }
                warn(error);
                pause = backoff.next(error);
            }
            jobs.waitUntil(jobs::isStopping, Time.now() + pause);
        }
    }

    /**
     * Call this when the worker stops. One more subscription, without credit, makes the leader release what was on its
     * way to a lost one.
     */
    void endLostStream() {
        while (unconfirmed && jobs.awaitsLeader()) {
            Time.sleep(Time.TICK);
            new Subscription().runWithoutCredit();
        }
    }

    private static boolean isTemporary(HoldfastException error) {
        return Errors.isLost(error) || Errors.leaderIsGone(error) || Errors.isRetriable(error);
    }

    private void warn(HoldfastException error) {
        Holdfast.LOG.log(Level.WARNING, "cannot receive from " + options.queue() + ": " + error.getMessage());
    }

    /** One SUBSCRIBE on one connection. The monitor of the jobs guards it. */
    private final class Subscription implements Connection.Listener {
        private Connection connection;
        private boolean begun;
        private boolean ended;
        private HoldfastException error;

        /** Returns why the subscription ended, or null. */
        HoldfastException run() {
            // A lost delivery may need the places of the open offers.
            jobs.waitUntil(() -> jobs.isStopping() || !jobs.credit.hasOpenOffers(), Time.FOREVER);
            try {
                if (!jobs.isStopping()) {
                    connection = caller.finder().leader(caller.deadline(), jobs::isStopping);
                    if (refreshLevel()) {
                        feed();
                    }
                }
            } catch (HoldfastException e) {
                if (Errors.leaderIsGone(e) && !jobs.isStopping()) {
                    warn(e);
                }
                return e;
            }
            if (Errors.leaderIsGone(error)) {
                caller.finder().retire(connection);
            }
            return error;
        }

        void runWithoutCredit() {
            try {
                connection = caller.finder().leader(Time.now() + 20 * Time.TICK);
                if (refreshLevel()) {
                    synchronized (jobs) {
                        stream();
                        jobs.credit.end();
                    }
                }
            } catch (HoldfastException e) {
                unconfirmed = isTemporary(e);
            }
            if (Errors.leaderIsGone(error)) {
                caller.finder().retire(connection);
            }
        }

        /** Returns false after an error. It waits for replies, so the monitor of the jobs must be free. */
        private boolean refreshLevel() {
            try {
                var request = request();
                connection.refreshLevelFor(request, Connection.encode(request), caller.deadline());
                return true;
            } catch (HoldfastException.Timeout e) {
                connection.close(e);
                error = connection.lost();
            } catch (HoldfastException e) {
                error = e;
            }
            return false;
        }

        private void feed() {
            synchronized (jobs) {
                // All free places are at least the credit that a lost subscription had left, which a repeat needs.
                jobs.credit.unused = jobs.missingCredit();
                try {
                    stream();
                } finally {
                    jobs.credit.end();
                    jobs.notifyAll();
                }
            }
        }

        private Wire.SubscribeRequest request() {
            return new Wire.SubscribeRequest().queue(options.queue()).reportCancels(true)
                    .filter(options.filter()).attempt(attempt.array()).isolate(options.isolateSuspects())
                    .maxRun(Math.min(Wire.LIMIT_BATCH, Math.max(HeldJobs.USUAL_RUN, 1 + options.ahead())))
                    .lease(options.lease() == 0 ? null : Duration.ofMillis(options.lease()));
        }

        private void stream() {
            var request = request().credit(jobs.credit.unused);
            long id = connection.start(request, Connection.encode(request), this);
            unconfirmed = true;
            while (!ended && jobs.mayReceive()) {
                int free = jobs.missingCredit();
                if (free > 0) {
                    jobs.credit.unused += free;
                    connection.post(new Wire.CreditRequest().subscription(id).credit(free));
                }
                Time.waitOn(jobs, Time.FOREVER);
            }
            if (!ended) {
                // Messages may be on their way until the last reply. They are released as they arrive.
                connection.post(new Wire.UnsubscribeRequest().subscription(id));
                jobs.waitUntil(() -> ended, caller.deadline());
                ended = true;
                connection.forget(id);
            }
        }

        @Override
        public boolean receive(Reply reply) {
            Wire.SubscribeReply delivery;
            try {
                if (reply == null) {
                    return end(connection.lost());
                }
                delivery = Connection.decode(reply, new Wire.SubscribeReply());
            } catch (HoldfastException e) {
                if (reply.status() == Status.OK) {
                    connection.close(e); // the node would go on delivering
                }
                return end(e);
            }
            synchronized (jobs) {
                if (ended) {
                    return false;
                }
                if (!begun) {
                    jobs.leases.verifyAll();
                    jobs.credit.begin(Arrays.copyOf(attempt.array(), 8));
                }
                begun = true;
                if (delivery.more()) {
                    jobs.setPrefetch(!delivery.rateLimited());
                }
                if (!delivery.messages().isEmpty()) {
                    jobs.credit.unused -= delivery.messages().size();
                    attempt.putLong(8, attempt.getLong(8) + 1);
                    jobs.accept(delivery.messages(), reply.clusterMillis(), connection);
                }
                if (!delivery.cancelled().isEmpty()) {
                    jobs.revoke(delivery.cancelled());
                }
                return delivery.more() || end(null);
            }
        }

        private boolean end(HoldfastException reason) {
            synchronized (jobs) {
                error = reason;
                unconfirmed = isTemporary(reason);
                ended = true;
                jobs.notifyAll();
                return false;
            }
        }
    }
}
