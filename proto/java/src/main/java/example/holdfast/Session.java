package example.holdfast;

import example.holdfast.wire.Fields;
import example.holdfast.wire.Request;
import example.holdfast.wire.Wire.Status;
import example.holdfast.wire.Wire;
import java.security.SecureRandom;
import java.util.TreeSet;
import java.util.concurrent.CancellationException;
import java.util.function.Function;

/**
 * Numbers sends, publishes and transactions, so that a retry takes effect once. Requests that are outstanding together
 * come from different callers, so they have no order that a retry would have to keep.
 */
final class Session {
    /** After the cluster has refused a session, requests go without numbers for this long. */
    private static final long RETRY_INTERVAL = 10_000;
    /** Half of the time for which the cluster remembers an unused session. */
    private static final long IDLE = 30 * 60_000;
    private static final SecureRandom RANDOM = new SecureRandom();

    /** Identifies a request to the cluster. */
    record Ticket(byte[] session, long epoch, long sequence) {}

    private final Caller caller;
    private final TreeSet<Long> open = new TreeSet<>(); // the unanswered numbers
    private byte[] id;
    private long epoch;
    private long next;
    private boolean opening;
    private long refusedUntil;
    private long usedAt; // by the wall clock, which also runs while the machine is suspended

    Session(Caller caller) {
        this.caller = caller;
    }

    static byte[] randomId() {
        byte[] id = new byte[16];
        RANDOM.nextBytes(id);
        return id;
    }

    /**
     * Makes a numbered call; {@code build} gets null if the cluster has no session to spare. Temporary rejections are
     * thrown, so that backing off holds no number.
     */
    <R extends Fields> R call(Function<Ticket, Request<R>> build, long deadline) {
        while (true) {
            Ticket ticket = take(deadline);
            boolean gone = false;
            try {
                return new Call<>(caller, build.apply(ticket), deadline).impatient().asSend().run();
            } catch (HoldfastException e) {
                // If an earlier attempt may have been stored, the error is UnknownOutcome and ends the call.
                gone = ticket != null && Errors.sessionIsGone(e);
                if (!gone) {
                    throw e;
                }
            } finally {
                release(ticket, gone);
            }
        }
    }

    private Ticket take(long deadline) {
        while (true) {
            synchronized (this) {
                while (opening || !open.isEmpty() && next - open.first() >= Wire.LIMIT_SESSION_WINDOW - 1) {
                    if (!Time.waitOn(this, deadline)) {
                        throw caller.finder().timedOut();
                    }
                }
                long now = System.currentTimeMillis();
                if (now - usedAt > IDLE && open.isEmpty()) {
                    id = null; // In a forgotten session, a send whose connection breaks has an unknown outcome.
                }
                usedAt = now;
                if (id != null) {
                    open.add(next);
                    return new Ticket(id, epoch, next++);
                }
                if (Time.now() < refusedUntil) {
                    return null;
                }
                opening = true;
            }
            try {
                open(deadline);
            } finally {
                synchronized (this) {
                    opening = false;
                    notifyAll();
                }
            }
        }
    }

    private synchronized void release(Ticket ticket, boolean gone) {
        if (ticket != null && ticket.session == id) {
            open.remove(ticket.sequence);
            if (gone) {
                id = null;
                open.clear();
            }
            notifyAll();
        }
    }

    /** Makes one attempt. Each has its own id: a delayed repeat would otherwise invalidate the epoch. */
    private void open(long deadline) {
        byte[] chosen = randomId();
        Connection connection = caller.finder().leader(deadline);
        try {
            Wire.SessionOpenReply reply = connection.ask(new Wire.SessionOpenRequest().session(chosen), deadline);
            synchronized (this) {
                id = chosen;
                epoch = reply.epoch();
                next = Math.max(reply.nextSequence(), 1);
            }
        } catch (HoldfastException e) {
            if (Time.now() >= deadline || e.status() == Status.TIMEOUT) {
                throw caller.finder().timedOut();
            } else if (Errors.leaderIsGone(e) || Errors.isLost(e)) {
                caller.finder().retire(connection);
                Time.sleep(Time.TICK);
            } else if (Errors.isRetriable(e)) {
                synchronized (this) {
                    refusedUntil = Time.now() + RETRY_INTERVAL;
                }
            } else {
                throw e;
            }
        }
    }

    /** Frees the session if a leader is at hand. */
    synchronized void close() {
        Connection connection = caller.finder().connected();
        if (connection != null && id != null) {
            try {
                long deadline = Time.now() + Math.min(caller.timeout(), 2000);
                connection.ask(new Wire.SessionCloseRequest().session(id).epoch(epoch), deadline);
            } catch (HoldfastException | CancellationException e) {
                // The session expires by itself.
            }
        }
    }
}
