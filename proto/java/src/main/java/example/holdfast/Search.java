package example.holdfast;

import example.holdfast.wire.Wire.Status;
import example.holdfast.wire.Wire;
import java.net.Socket;
import java.util.IdentityHashMap;
import java.util.Map;
import java.util.TreeMap;
import java.util.concurrent.CountDownLatch;

/** Asks all known nodes side by side until one says that it leads. The finder's monitor guards its state. */
final class Search {
    /** After this time a search slows down. */
    private static final long HURRY = 3000;
    /**
     * After this time a silent connection is replaced even by one to the same leader, and a search that nobody waits
     * for ends.
     */
    private static final long PATIENCE = 5000;
    /** A connection that was idle is replaced sooner, because a firewall may have dropped it without a sign. */
    private static final long IDLE_PATIENCE = 500;
    /** A node is asked to relay this long after it has named the leader. */
    private static final long RELAY_AFTER = 200;
    /** The same for a given address that names none: a balancer may pick another node. */
    private static final long REDIAL_AFTER = 1000;

    private static final class Node {
        String state = "no response";
        HoldfastException error;
        String relayError = "";
        long relayAt = Long.MAX_VALUE;
    }

    private record Route(String address, boolean relay) {}

    int waiters;
    HoldfastException rejection;

    private final Finder finder;
    private final long silentTerm; // of the leader that is still connected but silent, or 0
    private final long patience; // with that leader's connection
    private final long started = Time.now();
    private final CountDownLatch ended = new CountDownLatch(1);
    private final Map<String, Node> nodes = new TreeMap<>();
    private final Map<Route, Socket> sockets = new IdentityHashMap<>();
    // The latest term with a known leader. It is not kept between searches: a restored cluster starts from a lower one.
    private long highestTerm;

    Search(Finder finder, long silentTerm, boolean wasIdle) {
        this.finder = finder;
        this.silentTerm = silentTerm;
        patience = wasIdle ? IDLE_PATIENCE : PATIENCE;
    }

    void add(String address) {
        Node node = new Node();
        if (!address.isEmpty() && nodes.putIfAbsent(address, node) == null) {
            finder.threads.execute(() -> probe(new Route(address, false), node));
            finder.threads.execute(() -> seekRelay(new Route(address, true), node));
        }
    }

    boolean hasEnded() {
        return ended.getCount() == 0;
    }

    void end() {
        ended.countDown();
        sockets.values().forEach(Connection::close);
    }

    String report() {
        return String.join("; ", nodes.entrySet().stream()
                .map(e -> e.getKey() + ": " + e.getValue().state + e.getValue().relayError).toList());
    }

    static Wire.NodeStatusReply askStatus(Connection connection, long afterTerm) {
        return connection.ask(new Wire.NodeStatusRequest().afterTerm(afterTerm), Time.now() + PATIENCE);
    }

    /** Returns a socket that is closed with the search, or null if that has ended. */
    private Socket newSocket(Route route) {
        synchronized (finder) {
            return hasEnded() ? null : sockets.compute(route, (key, previous) -> new Socket());
        }
    }

    /** Asks one node to relay a second connection, which then answers as the leader. */
    private void seekRelay(Route route, Node node) {
        while (!Time.await(ended, Time.TICK)) {
            Socket socket = isRelayDue(route, node) ? newSocket(route) : null;
            if (socket == null) {
                continue;
            }
            try {
                Connection connection = finder.dialer.dial(socket, route.address, true);
                consider(connection, route, node, askStatus(connection, 0));
            } catch (HoldfastException e) {
                synchronized (finder) {
                    node.relayError = isRejection(e) ? ", and as a relay: " + e.detail().message() : "";
                }
            }
            if (!hasEnded()) {
                Connection.close(socket);
            }
        }
    }

    private boolean isRelayDue(Route route, Node node) {
        synchronized (finder) {
            if (finder.isGiven(route.address) && (node.error == null || !isRejection(node.error))) {
                node.relayAt = Math.min(node.relayAt, Time.now() + REDIAL_AFTER);
            }
            boolean due = Time.now() >= node.relayAt;
            node.relayAt = due ? Long.MAX_VALUE : node.relayAt;
            return due;
        }
    }

    private void probe(Route route, Node node) {
        for (Socket socket = newSocket(route); socket != null; socket = newSocket(route)) {
            try {
                poll(finder.dialer.dial(socket, route.address, false), route, node);
            } catch (HoldfastException e) {
                Connection.close(socket);
                failed(node, e);
                Time.await(ended, isRejection(e) ? 2000 : interval());
            }
        }
    }

    private void poll(Connection connection, Route route, Node node) {
        long afterTerm = 0;
        while (!hasEnded()) {
            long asked = Time.now();
            var status = askStatus(connection, afterTerm);
            consider(connection, route, node, status);
            // The node holds the next request until it knows a newer leader.
            long previous = afterTerm;
            afterTerm = status.leaderId() == 0 ? Math.max(status.term() - 1, 0) : status.term();
            if (afterTerm == previous) {
                Time.await(ended, asked + interval() - Time.now());
            }
        }
    }

    private long interval() {
        return Time.now() - started > HURRY ? 5 * Time.TICK : Time.TICK;
    }

    private boolean isOld() {
        return Time.now() - started > PATIENCE;
    }

    private void consider(Connection connection, Route route, Node node, Wire.NodeStatusReply status) {
        synchronized (finder) {
            if (hasEnded()) {
                return;
            }
            if (finder.isForeign(route.address, status.clusterId())) {
                node.state = "it belongs to another cluster";
                return;
            }
            if (status.leaderId() != 0) {
                highestTerm = Math.max(highestTerm, status.term());
            }
            boolean replaces =
                    finder.connected() == null || status.term() > silentTerm || Time.now() - started > patience;
            if (status.nodeState().equals("leader") && status.term() >= highestTerm && replaces) {
                sockets.remove(route); // it outlives the search
                finder.adopt(connection, status, route.relay);
                return;
            }
            if (status.leaderId() != 0 && replaces) {
                node.relayAt = Math.min(node.relayAt, Time.now() + RELAY_AFTER);
            }
            node.state = "not the leader";
            node.error = null;
            add(status.leader());
            status.members().forEach(member -> add(member.clientAddress()));
            endIfUnwanted();
        }
    }

    /** Ends the search with a rejection once no other node is left to try. */
    private void failed(Node node, HoldfastException error) {
        synchronized (finder) {
            if (hasEnded()) {
                return;
            }
            node.state = error.detail().message();
            node.error = error;
            if (finder.connected() == null && nodes.values().stream().allMatch(each -> each.error != null)) {
                rejection = nodes.values().stream().map(each -> each.error).filter(Search::isRejection)
                        .findFirst().orElse(null);
            }
            if (rejection != null) {
                finder.endSearch();
            } else {
                endIfUnwanted();
            }
        }
    }

    private void endIfUnwanted() {
        if (waiters == 0 && finder.connected() == null && isOld()) {
            finder.endSearch();
        }
    }

    /** Whether a node will not accept this client however often it tries. */
    private static boolean isRejection(HoldfastException error) {
        return Errors.has(error, Status.AUTH_FAILED, Status.ACCESS_DENIED, Status.PROTOCOL_ERROR,
                Status.VERSION_UNSUPPORTED, Status.INVALID_ARGUMENT);
    }
}
