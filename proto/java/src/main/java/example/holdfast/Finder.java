package example.holdfast;

import example.holdfast.testing.RunningNodes;
import example.holdfast.wire.Wire.Status;
import example.holdfast.wire.Wire;
import java.io.IOException;
import java.net.Socket;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.concurrent.Executor;
import java.util.function.BooleanSupplier;

/** Keeps the connection to the leader, and starts a search when it is lost or silent. */
final class Finder {
    // The watchdog counts ticks and not time, so a pause of this process is not held against the leader.
    private static final int TICKS_TO_PING = 3;
    private static final int TICKS_TO_PING_POLLS = 20; // if only long polls are pending
    private static final int TICKS_TO_SEARCH = 2; // after the ping
    private static final int TICKS_TO_DRAIN = 30; // for the last replies of a former leader
    private static final int TICKS_TO_REFRESH = 600;
    private static final int TICKS_TO_TRY_DIRECT = 100; // on a relay

    final Dialer dialer;
    final Executor threads;
    private final boolean defaultCluster;
    private final Set<Connection> watched = new HashSet<>();
    private final Set<Long> clusters = new HashSet<>(); // the ids that the given addresses have reported
    private Socket direct = new Socket(); // the latest attempt to reach a relayed leader
    private List<String> given;
    private List<String> members = List.of();
    private volatile Connection current;
    private Search search;
    private boolean closed;

    Finder(Settings settings, Executor threads) {
        this.threads = threads;
        dialer = new Dialer(settings, threads);
        given = settings.addresses();
        defaultCluster = settings.defaultCluster();
    }

    Connection leader(long deadline) {
        return leader(deadline, () -> false);
    }

    /** It takes no lock, so a worker may call it under its own. */
    boolean hasLeader() {
        Connection connection = current;
        return connection != null && connection.isOpen();
    }

    /** Returns the connection to the leader, and waits for one until the deadline or until {@code abort}. */
    synchronized Connection leader(long deadline, BooleanSupplier abort) {
        while (!closed) {
            if (defaultCluster) {
                preferTestNode();
            }
            if (current != null && current.isOpen()) {
                return current;
            }
            current = null;
            Search awaited = startSearch(0, false);
            awaited.waiters++;
            try {
                while (!awaited.hasEnded()) {
                    if (abort.getAsBoolean() || !Time.waitOn(this, Math.min(deadline, Time.now() + Time.TICK))) {
                        throw timedOut();
                    }
                }
            } finally {
                awaited.waiters--;
            }
            if (awaited.rejection != null) {
                throw Errors.copy(awaited.rejection);
            }
        }
        throw Errors.closed();
    }

    /** Leaves the cluster for good if a test node is running. */
    private void preferTestNode() {
        String node = RunningNodes.choose(given.get(0));
        Errors.require(node != null || !RunningNodes.areExpected(), "under HoldfastServer, a client without a cluster "
                + "works only during a test; use BeforeEach instead of BeforeAll, or set its cluster");
        if (node != null && !node.equals(given.get(0))) {
            given = List.of(node);
            members = List.of();
            current = null;
            endSearch();
            watched.forEach(Connection::close);
        }
    }

    /** The error of a call whose time is up although no request of it is outstanding. */
    synchronized HoldfastException timedOut() {
        if (search != null && current == null) {
            return Errors.of(Status.NO_LEADER, "found no leader (" + search.report() + ")");
        }
        return Errors.of(Status.TIMEOUT, "no response in time");
    }

    /** Returns the connection to the leader, or null. */
    synchronized Connection connected() {
        return current;
    }

    /** Stops using a connection whose node no longer leads. Its pending requests can still be answered. */
    synchronized void retire(Connection connection) {
        if (current == connection) {
            current = null;
        }
    }

    synchronized void close() {
        closed = true;
        Connection.close(direct);
        endSearch();
        watched.forEach(Connection::close);
    }

    synchronized boolean isGiven(String address) {
        return given.contains(address);
    }

    /** A learned address, such as 127.0.0.1:7400, may lead to another cluster from here. */
    synchronized boolean isForeign(String address, long cluster) {
        if (cluster != 0 && isGiven(address)) {
            clusters.add(cluster);
        }
        return cluster != 0 && !clusters.isEmpty() && !clusters.contains(cluster);
    }

    synchronized void adopt(Connection connection, Wire.NodeStatusReply status, boolean relay) {
        if (current != null) {
            current.close(new IOException("the leader stopped responding"));
        }
        current = connection;
        connection.noteLevel(status);
        watched.add(connection);
        learnMembers(status);
        endSearch();
        threads.execute(() -> {
            try {
                watch(connection, status, relay);
            } finally {
                drop(connection);
            }
        });
    }

    synchronized void endSearch() {
        if (search != null) {
            search.end();
            search = null;
            notifyAll();
        }
    }

    private Search startSearch(long silentTerm, boolean wasIdle) {
        if (search == null) {
            search = new Search(this, silentTerm, wasIdle);
            given.forEach(search::add);
            members.forEach(search::add);
        }
        return search;
    }

    private synchronized void drop(Connection connection) {
        connection.close();
        watched.remove(connection);
        retire(connection);
    }

    private synchronized void learnMembers(Wire.NodeStatusReply status) {
        members = status.members().stream().map(Wire.Member::clientAddress).toList();
    }

    /** Returns when the connection is no longer of use. */
    private void watch(Connection connection, Wire.NodeStatusReply status, boolean relay) {
        long term = status.term();
        int silent = 0;
        int sincePing = 0;
        int retired = 0;
        boolean wasIdle = false; // since the node was last heard
        for (long age = 1; !connection.awaitEnd(Time.TICK); age++) {
            if (connected() != connection) {
                if (connection.isIdle() || ++retired > TICKS_TO_DRAIN) {
                    return;
                }
                continue;
            }
            boolean heard = connection.takeHeard();
            wasIdle = !connection.isUrgent() || wasIdle && !heard;
            if (heard || connection.isIdle()) {
                if (sincePing > TICKS_TO_SEARCH) {
                    suspect(connection, term, false, wasIdle);
                }
                silent = 0;
                sincePing = 0;
            } else if (sincePing > 0) {
                if (++sincePing > TICKS_TO_SEARCH) {
                    suspect(connection, term, true, wasIdle);
                }
            } else if (++silent >= TICKS_TO_PING_POLLS || silent >= TICKS_TO_PING && connection.isUrgent()) {
                connection.post(new Wire.PingRequest());
                sincePing = 1;
            }
            if (relay && age % TICKS_TO_TRY_DIRECT == 0) {
                tryDirect(connection, status);
            }
            if (age % TICKS_TO_REFRESH == 0) {
                connection.post(new Wire.NodeStatusRequest(), reply -> {
                    if (reply != null && reply.status() == Status.OK) {
                        learnMembers(Connection.decode(reply, new Wire.NodeStatusReply()));
                    }
                    return false;
                });
            }
        }
    }

    /** Retires a relay if its leader answers directly. The next search then finds it there. */
    private synchronized void tryDirect(Connection relay, Wire.NodeStatusReply leader) {
        if (closed) {
            return;
        }
        Connection.close(direct);
        Socket socket = direct = new Socket();
        threads.execute(() -> {
            try (socket) {
                var status = Search.askStatus(dialer.dial(socket, leader.leader(), false), 0);
                if (status.clusterId() == leader.clusterId() && status.node() == leader.node()) {
                    retire(relay);
                }
            } catch (HoldfastException | IOException e) {
                // The relay stays in use.
            }
        });
    }

    /** Starts or ends the search for a successor of a silent leader. */
    private synchronized void suspect(Connection connection, long term, boolean silent, boolean wasIdle) {
        if (current == connection && !closed) {
            if (silent) {
                startSearch(term, wasIdle);
            } else {
                endSearch();
            }
        }
    }
}
