package example.holdfast;

import example.holdfast.wire.Wire;
import java.util.Arrays;

/** A message that a worker holds. The monitor of its {@link HeldJobs} guards it. Times are those of {@link Time}. */
final class Job {
    final Message message;
    /** The next message of the run, which may start once this one is gone. */
    Job next;
    /** The thread of the handler, while it runs and has a slot. */
    Thread thread;
    /** That of its handler, once it has started. */
    Allowance allowance;

    long arrivedAt;
    long lease;
    /** Added to each renewal of a suspect that has outlasted its isolation. After a crash, the others return first. */
    volatile long extraLease;
    long interval;
    long minLife;
    long deadline;
    long renewAt;
    long giveUpAt = Time.FOREVER;
    boolean renewing;
    /** The lease cannot be extended further. */
    boolean capped;
    /** The lease has ended. */
    boolean lost;
    boolean settling;
    /** It may have been cancelled while there was no subscription. A renewal will tell. */
    boolean unverified;
    /** A renewal is not sent early for progress before this time. */
    long nextProgressAt;

    Job(Message message) {
        this.message = message;
    }

    void setDeadline(long time) {
        deadline = time;
        renewAt = time - interval - minLife;
    }

    boolean needsLease() {
        return !lost && !settling && message.ending == null;
    }

    boolean isSuspect() {
        return message.details().suspect() != Wire.Suspicion.NONE;
    }

    /** Whether its handler has called System.exit, which never returns. */
    boolean isExiting() {
        return thread != null && Arrays.stream(thread.getStackTrace()).anyMatch(
                frame -> frame.getClassName().equals("java.lang.Runtime") && frame.getMethodName().equals("exit"));
    }

    boolean isCancelled() {
        return message.cancelCause != null;
    }

    void cancel(CancelCause cause) {
        if (!isCancelled()) {
            message.cancelCause = cause;
            if (thread != null) {
                thread.interrupt();
            }
        }
    }
}
