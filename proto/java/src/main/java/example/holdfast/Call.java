package example.holdfast;

import example.holdfast.wire.Fields;
import example.holdfast.wire.Reply;
import example.holdfast.wire.Request;
import example.holdfast.wire.Wire.Status;
import example.holdfast.wire.Wire;
import java.time.Duration;
import java.util.concurrent.CancellationException;

/** One request with its retries. */
final class Call<R extends Fields> {
    /** An attempt may have taken effect without its reply arriving. */
    boolean doubt;
    /** Local minus cluster time at the last attempt, erring towards the past. */
    long clockOffset;

    private final Caller caller;
    private final Request<R> request;
    private final long deadline;
    private final Backoff backoff = new Backoff();
    private boolean impatient;
    private boolean send;
    private int attempts;
    private HoldfastException lastRejection;

    Call(Caller caller, Request<R> request, long deadline) {
        this.caller = caller;
        this.request = request;
        this.deadline = deadline;
    }

    /** Makes the call throw a temporary rejection instead of backing off, if nothing can have happened. */
    Call<R> impatient() {
        impatient = true;
        return this;
    }

    /** Makes the call subject to {@link Admission}. */
    Call<R> asSend() {
        send = true;
        return this;
    }

    R run() {
        try {
            while (true) {
                long started = Time.now();
                R result = attempt();
                if (result != null) {
                    return result;
                }
                if (request instanceof Wire.ReceiveRequest receive && receive.waitTime() != null) {
                    receive.waitTime(Time.atLeastZero(receive.waitTime().minusMillis(Time.now() - started)));
                } else if (request instanceof Wire.TopicCheckRequest check && check.waitTime() != null) {
                    check.waitTime(Time.atLeastZero(check.waitTime().minusMillis(Time.now() - started)));
                } else if (request instanceof Wire.JobWaitRequest job) {
                    job.waitTime(Time.atLeastZero(JobCalls.waitOf(job).minusMillis(Time.now() - started)));
                }
            }
        } catch (HoldfastException | CancellationException e) {
            throw doubt ? Errors.unknownOutcome(e) : e instanceof Errors.Lost lost ? Errors.copy(lost) : e;
        }
    }

    /** Returns null if the request should be repeated. */
    private R attempt() {
        byte[] fields = Connection.encode(request);
        Connection connection = connect();
        if (!refreshLevel(connection, fields)) {
            return null;
        }
        if (send && !doubt) {
            connection.sends.check(deadline, caller.timeout());
        }
        long sentAt = Time.now();
        int open = send ? connection.sends.enter(sentAt) : 0;
        boolean earlierDoubt = doubt;
        boolean written = false;
        Reply reply = null;
        try {
            Connection.Exchange exchange = connection.new Exchange(request, fields);
            written = true;
            doubt = !request.isReadOnly();
            reply = exchange.await(deadline);
            clockOffset = sentAt - reply.clusterMillis();
            R result = Connection.decode(reply, request.newReply());
            doubt = earlierDoubt;
            return result;
        } catch (HoldfastException e) {
            if (Errors.isLost(e) && (!written || request.isRepeatable())) {
                pauseBriefly();
                return null;
            }
            if (reply == null || reply.status() == Status.OK || Errors.isLost(e)) {
                throw e;
            }
            Duration window = e.detail().attemptWindow();
            earlierDoubt &= window == null || window.toMillis() <= caller.timeout();
            if (earlierDoubt && isAlreadyDone(e)) {
                return request.newReply();
            }
            doubt = earlierDoubt && !disprovesEarlierAttempts(e);
            recover(connection, e);
            return null;
        } finally {
            if (send) {
                connection.sends.leave(open, sentAt, reply != null && reply.status() == Status.OK);
            }
        }
    }

    /** Returns false if the attempt should begin anew. */
    private boolean refreshLevel(Connection connection, byte[] fields) {
        try {
            connection.refreshLevelFor(request, fields, deadline);
            return true;
        } catch (HoldfastException e) {
            if (Errors.isLost(e)) {
                pauseBriefly();
            } else {
                recover(connection, e);
            }
            return false;
        }
    }

    private Connection connect() {
        try {
            Connection connection = caller.finder().leader(deadline);
            if (Thread.currentThread().isInterrupted()) {
                throw Errors.interrupted();
            }
            if (Time.now() >= deadline) {
                throw caller.finder().timedOut();
            }
            return connection;
        } catch (HoldfastException.Timeout | HoldfastException.NoLeader e) {
            throw lastRejection != null ? lastRejection : e;
        }
    }

    /** Prepares the next attempt after a rejection, or throws it. */
    private void recover(Connection connection, HoldfastException rejection) {
        if (Errors.leaderIsGone(rejection)) {
            caller.finder().retire(connection);
            pauseBriefly();
        } else if (Errors.isRetriable(rejection) && (doubt || !impatient)
                && backoff.pause(rejection, deadline, caller.timeout())) {
            lastRejection = rejection;
        } else {
            throw rejection;
        }
    }

    private void pauseBriefly() {
        if (attempts++ > 0) {
            Time.sleep(Time.TICK);
        }
    }

    /** Whether a repeated removal was rejected because its object is gone. */
    private boolean isAlreadyDone(HoldfastException error) {
        return Wire.repeatSucceeded(request, error.status().number(), error.detail().gone().number());
    }

    /** Whether the rejection of a retry shows that no attempt took effect. */
    private boolean disprovesEarlierAttempts(HoldfastException error) {
        return Wire.repeatIsCertain(request, error.status().number()) && !error.status().isFatal()
                && !Errors.sessionIsGone(error);
    }
}
