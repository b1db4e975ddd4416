package example.holdfast;

import example.holdfast.wire.Wire;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Objects;

/** What became of the jobs of one queue: their status, the wait for their end, and the list of finished ones. */
record JobCalls(Ops ops, String queue) {
    /** One request waits for this long. */
    private static final long LONG_POLL = 30_000;
    /** A node waits for this long if a JOB_WAIT has no wait. */
    private static final Duration DEFAULT_WAIT = Duration.ofSeconds(20);

    static Duration waitOf(Wire.JobWaitRequest request) {
        return Objects.requireNonNullElse(request.waitTime(), DEFAULT_WAIT);
    }

    Wire.Job status(Target target) {
        return ops.jobStatus(new Wire.JobStatusRequest().queue(queue).id(target.id).key(target.key)).job();
    }

    Wire.Job await(Target target, long timeout) {
        long deadline = Time.now() + timeout;
        Wire.Job job = status(target);
        var request = new Wire.JobWaitRequest().queue(queue);
        while (isUnfinished(job.state()) && Time.now() < deadline) {
            Duration wait = Time.atLeastZero(Duration.ofMillis(Math.min(deadline - Time.now(), LONG_POLL)));
            try {
                job = ops.jobWait(request.id(job.id()).waitTime(wait)).job(); // The key may come to mean another job.
            } catch (HoldfastException.NoLeader | HoldfastException.Timeout e) {
                if (Time.now() >= deadline) {
                    throw e;
                }
            }
        }
        return job;
    }

    private static boolean isUnfinished(Wire.JobState state) {
        return state == Wire.JobState.WAITING || state == Wire.JobState.RUNNING || state == Wire.JobState.RETRYING;
    }

    List<Wire.Job> finished(FinishedOptions options) {
        var request = new Wire.JobListRequest().queue(queue).key(options.key).before(options.before);
        if (options.state != null) {
            request.state(options.state);
        }
        List<Wire.Job> jobs = new ArrayList<>();
        while (jobs.size() < options.limit) {
            var page = ops.jobList(request.limit(Math.min(options.limit - jobs.size(), Wire.LIMIT_LIST)));
            jobs.addAll(page.jobs());
            if (page.cursor().length == 0) {
                break;
            }
            request.cursor(page.cursor());
        }
        return jobs;
    }
}
