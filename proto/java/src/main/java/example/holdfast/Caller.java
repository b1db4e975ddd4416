package example.holdfast;

import example.holdfast.wire.Fields;
import example.holdfast.wire.Request;
import example.holdfast.wire.Wire;
import java.time.Duration;

/** What every part of a client needs to make a call. */
record Caller(Finder finder, Threads threads, long timeout, Hooks hooks) {
    long deadline() {
        return Time.now() + timeout;
    }

    /** Runs a request within the client's timeout, to which a long poll adds its wait. */
    <R extends Fields> R call(Request<R> request) {
        Duration wait = request instanceof Wire.ReceiveRequest receive ? receive.waitTime()
                : request instanceof Wire.TopicCheckRequest check ? check.waitTime() : null;
        return new Call<>(this, request, deadline() + (wait == null ? 0 : Math.max(Time.millis(wait), 0))).run();
    }
}
