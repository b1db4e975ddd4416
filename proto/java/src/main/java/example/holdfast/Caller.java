package example.holdfast;

import example.holdfast.wire.Fields;
import example.holdfast.wire.Request;
import example.holdfast.wire.Wire;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.concurrent.CountDownLatch;
import java.util.function.Consumer;
import java.util.function.Supplier;

/** What every part of a client needs to make a call. */
record Caller(Finder finder, Threads threads, long timeout, Hooks hooks) {
    long deadline() {
        return Time.now() + timeout;
    }

    /** Runs a request within the client's timeout, to which a long poll adds its wait. */
    <R extends Fields> R call(Request<R> request) {
        if (request instanceof Wire.ModifyRequest r && r.kind() == Wire.ModifyKind.CANCEL) {
            return cancel(request, r::attempt, r::attempt);
        }
        if (request instanceof Wire.TopicModifyRequest r && r.kind() == Wire.ModifyKind.CANCEL) {
            return cancel(request, r::attempt, r::attempt);
        }
        Duration wait = request instanceof Wire.ReceiveRequest receive ? receive.waitTime()
                : request instanceof Wire.TopicCheckRequest check ? check.waitTime()
                : request instanceof Wire.JobWaitRequest job ? JobCalls.waitOf(job) : null;
        return new Call<>(this, request, deadline() + (wait == null ? 0 : Math.max(Time.millis(wait), 0))).run();
    }

    /** Releases the messages of a receive whose caller did not get them. */
    void undoReceive(String queue, byte[] attempt) {
        CountDownLatch done = new CountDownLatch(1);
        threads.execute(() -> {
            try {
                call(new Wire.ReceiveCancelRequest().queue(queue).attempt(attempt));
            } catch (HoldfastException e) {
                // Their leases expire.
            } finally {
                done.countDown();
            }
        });
        Time.awaitCleanUp(done);
    }

    /** Gives a cancel an attempt id, unless it has one. The caller may use the request again for another cancel. */
    private <R extends Fields> R cancel(Request<R> request, Supplier<byte[]> given, Consumer<byte[]> setAttempt) {
        synchronized (request) { // Two threads that share it must not share the id.
            if (given.get().length > 0) {
                return new Call<>(this, request, deadline()).run();
            }
            // Nodes store attempts in order, so they begin with the time.
            setAttempt.accept(ByteBuffer.wrap(Session.randomId()).putLong(System.currentTimeMillis()).array());
            try {
                return new Call<>(this, request, deadline()).run();
            } finally {
                setAttempt.accept(null);
            }
        }
    }
}
