package example.holdfast.testing;

import example.holdfast.Holdfast;
import example.holdfast.HoldfastException;
import example.holdfast.Ops;
import example.holdfast.wire.Wire;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.function.Function;

/**
 * Empties a test node, by the rules in docs/clients/README.md. Each write waits for the disk, so it leaves out the
 * queues and topics that were not used.
 */
final class Resetter {
    private static final int PAGE = 100;
    private static final int ALL_BUT_LEASED = 2 + 8 + 16 + 32; // see QUEUE_PURGE in docs/protocol.md

    private final Holdfast client;
    private final Ops ops;
    /** For each queue: its creation time and its number of sends at its last purge. */
    private final Map<String, String> purged = new HashMap<>();

    Resetter(Holdfast client) {
        this.client = client;
        ops = client.ops();
    }

    void reset() {
        for (Wire.TopicInfo topic : listAll(
                after -> ops.topicList(new Wire.TopicListRequest().after(after).limit(PAGE)).topics(),
                Wire.TopicInfo::name)) {
            if (topic.published() + topic.scheduled() + topic.undecided() + topic.parked() + topic.unrouted() > 0) {
                recreateTopic(topic.name());
            }
        }
        // Bundles end first, because the removal of their parts would send their final jobs.
        queues().stream().filter(queue -> queue.activeBundles() > 0).forEach(queue -> cancelBundles(queue.name()));
        queues().forEach(this::purgeMessages);
        queues().forEach(this::purgeHistory);
    }

    private static <T> List<T> listAll(Function<String, List<T>> pageAfter, Function<T, String> name) {
        List<T> page = pageAfter.apply("");
        List<T> all = new ArrayList<>(page);
        while (page.size() == PAGE) {
            page = pageAfter.apply(name.apply(page.get(PAGE - 1)));
            all.addAll(page);
        }
        return all;
    }

    private List<Wire.QueueInfo> queues() {
        return listAll(after -> ops.queueList(new Wire.QueueListRequest().after(after).limit(PAGE)).queueInfos(),
                Wire.QueueInfo::name);
    }

    private void cancelBundles(String name) {
        Holdfast.Queue queue = client.queue(name);
        for (Wire.BundleInfo bundle : listAll(after -> queue.bundles(after, PAGE), Wire.BundleInfo::bundle)) {
            try {
                if (bundle.state() == Wire.BundleState.OPEN || bundle.state() == Wire.BundleState.CLOSED) {
                    queue.bundle(bundle.bundle()).cancel();
                }
            } catch (HoldfastException.BundleEnded e) {
                // It has ended by itself.
            }
        }
    }

    private void purgeMessages(Wire.QueueInfo queue) {
        if (queue.paused() != Wire.PauseMode.NONE) {
            ops.pause(new Wire.PauseRequest().queue(queue.name()).mode(Wire.PauseMode.NONE));
        }
        String sends = queue.createdAt() + " " + queue.sent();
        long messages = queue.ready() + queue.leased() + queue.scheduled() + queue.parked() + queue.acked();
        if (messages > 0) {
            endMessages(queue.name());
        }
        if (messages > 0 || queue.sent() > 0 && !sends.equals(purged.get(queue.name()))) {
            ops.queuePurge(new Wire.QueuePurgeRequest().queue(queue.name())); // This also forgets the dedup ids.
            purged.put(queue.name(), sends);
        }
    }

    /** After a purge of the whole queue, its messages would enter the history only later. */
    private void endMessages(String queue) {
        List<Wire.Message> leased;
        do {
            leased = ops.peek(new Wire.PeekRequest().queue(queue).state(Wire.MessageState.LEASED).limit(PAGE)).messages();
            for (Wire.Message message : leased) {
                try {
                    ops.reclaim(new Wire.ReclaimRequest().queue(queue).id(message.id()));
                } catch (HoldfastException.InvalidArgument | HoldfastException.MessageNotFound e) {
                    // Its lease has just ended.
                }
            }
        } while (leased.size() == PAGE);
        purgeInSteps(new Wire.QueuePurgeRequest().queue(queue).states(ALL_BUT_LEASED));
    }

    private void purgeHistory(Wire.QueueInfo queue) {
        if (queue.finished() + queue.historyBytes() > 0 || !client.queue(queue.name()).bundles("", 1).isEmpty()) {
            purgeInSteps(new Wire.QueuePurgeRequest().queue(queue.name()).history(true));
        }
    }

    private void purgeInSteps(Wire.QueuePurgeRequest request) {
        Wire.CountReply step = ops.queuePurge(request);
        while (step.more()) {
            step = ops.queuePurge(request.cursor(step.cursor()));
        }
    }

    /** No operation purges a topic's timers, prepared messages and dedup ids. */
    private void recreateTopic(String name) {
        Wire.TopicInfo topic = ops.topicShow(new Wire.TopicShowRequest().topic(name).limit(1024)).topics().get(0);
        ops.topicDelete(new Wire.TopicDeleteRequest().topic(name).force(true));
        ops.topicCreate(new Wire.TopicCreateRequest().topic(name));
        var settings = new Wire.TopicSetRequest().topic(name).checkAfter(topic.checkAfter())
                .checkInterval(topic.checkInterval()).checkMax(topic.checkMax()).maxHeld(topic.maxHeld());
        if (topic.access() != Wire.TopicAccess.UNRECOGNIZED) { // These two are absent unless they were set.
            settings.access(topic.access());
        }
        if (topic.dedupWindow() != null) {
            settings.dedupWindow(topic.dedupWindow());
        }
        ops.topicSet(settings);
        if (!topic.labels().isEmpty()) {
            ops.topicLabel(new Wire.TopicLabelRequest().topic(name).labels(topic.labels()));
        }
        for (Wire.Subscription old : topic.subscriptions()) {
            var request = new Wire.TopicSubscribeRequest().topic(name).queue(old.queue()).fallback(old.fallback());
            if (!old.filter().isEmpty()) {
                request.filter(old.filter());
            }
            if (!old.where().isEmpty()) {
                request.where(old.where());
            }
            if (!old.labels().isEmpty()) {
                request.labels(old.labels());
            }
            ops.topicSubscribe(request.force(true));
        }
    }
}
