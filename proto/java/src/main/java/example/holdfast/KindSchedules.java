package example.holdfast;

import example.holdfast.wire.Wire;
import java.util.Collection;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;

/** Makes the cluster's recurring rules match the schedules that an application has declared. */
final class KindSchedules {
    private record Place(String queue, String key) {}

    private final Holdfast client;
    private final String prefix;

    KindSchedules(Holdfast client, String application) {
        Errors.require(application.matches("[\\w.-]{1,48}"),
                "the name of an application has 1 to 48 letters, digits and . _ -, not " + application);
        this.client = client;
        prefix = "kind:" + application + "/";
    }

    void set(Collection<Kind<?, ?>> kinds) {
        Map<Kind<?, ?>, Outgoing> wanted = new LinkedHashMap<>();
        kinds.stream().filter(kind -> kind.schedule != null).forEach(kind -> wanted.put(kind, kind.scheduledJob()));
        Set<Place> obsolete = existing();
        wanted.forEach((kind, job) -> {
            KindQueues.create(client, List.of(kind.queue()));
            client.queue(kind.queue()).recur(prefix + kind.name(), kind.schedule, job);
            obsolete.remove(new Place(kind.queue(), prefix + kind.name()));
        });
        obsolete.forEach(place -> client.queue(place.queue()).removeRecurring(place.key()));
    }

    private Set<Place> existing() {
        Set<Place> places = new HashSet<>();
        var request = new Wire.QueueListRequest();
        for (boolean more = true; more;) {
            var page = client.ops().queueList(request);
            for (Wire.QueueInfo queue : page.queueInfos()) {
                if (queue.recurring() > 0) {
                    addRules(queue.name(), places);
                }
                request.after(queue.name());
            }
            more = page.more();
        }
        return places;
    }

    private void addRules(String queue, Set<Place> places) {
        var request = new Wire.RecurListRequest().queue(queue).after(prefix);
        try {
            for (boolean more = true; more;) {
                var page = client.ops().recurList(request);
                for (Wire.RecurInfo rule : page.recurs()) {
                    if (!rule.key().startsWith(prefix)) {
                        return;
                    }
                    places.add(new Place(queue, rule.key()));
                    request.after(rule.key());
                }
                more = page.more();
            }
        } catch (HoldfastException.AccessDenied | HoldfastException.QueueNotFound e) {
            // The application can have no rule there.
        }
    }
}
