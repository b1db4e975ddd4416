package example.holdfast;

import example.holdfast.wire.Fields;
import example.holdfast.wire.Reply;
import example.holdfast.wire.Request;
import example.holdfast.wire.Wire.Status;
import example.holdfast.wire.Wire;
import java.io.BufferedInputStream;
import java.io.BufferedOutputStream;
import java.io.DataInputStream;
import java.io.FilterInputStream;
import java.io.IOException;
import java.io.InputStream;
import java.io.OutputStream;
import java.net.Socket;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Executor;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicLong;

/** Multiplexes requests over one socket, with one thread that reads and one that writes. */
final class Connection {
    private static final int BUFFER_BYTES = 64 << 10;
    private static final int ENVELOPE_BYTES = 12;

    /** Receives the replies to one request, on the reading thread. It must not block. */
    interface Listener {
        /** Gets null if the connection is lost. Returns whether more replies will follow. */
        boolean receive(Reply reply);
    }

    private record Pending(Listener listener, boolean longPoll, long sentAt) {}

    private record Frame(long id, int operation, byte[] fields) {}

    final Admission sends = new Admission();
    /** It has logged in with a token from a file, which may hold another by now. */
    volatile boolean hasTokenFile;

    private final Socket transport;
    private final AtomicBoolean heard = new AtomicBoolean();
    private final AtomicLong level = new AtomicLong(1); // the cluster level that the node has last reported
    private final CountDownLatch ended = new CountDownLatch(1);
    private final Map<Long, Pending> pending = new HashMap<>();
    private List<Frame> unwritten = new ArrayList<>();
    private long lastId;
    private volatile Exception failure;
    private Long clockOffset; // local minus cluster time; belongs to the reading thread

    /** With TLS, {@code socket} is layered over {@code transport}, which can be closed without blocking. */
    Connection(Socket transport, Socket socket, Executor threads) throws IOException {
        this.transport = transport;
        InputStream in = socket.getInputStream();
        OutputStream out = socket.getOutputStream();
        threads.execute(() -> read(in));
        threads.execute(() -> write(out));
    }

    static byte[] encode(Request<?> request) {
        byte[] fields;
        try {
            fields = request.encode();
        } catch (IllegalArgumentException e) {
            throw Errors.of(Status.INVALID_ARGUMENT, e.getMessage());
        }
        if (fields.length > Wire.LIMIT_FRAME_BYTES - ENVELOPE_BYTES) {
            throw Errors.of(Status.TOO_LARGE,
                    "the request has " + fields.length + " bytes; the limit is " + Wire.LIMIT_FRAME_BYTES);
        }
        return fields;
    }

    /** Fills in the record, or throws the reply's error. */
    static <R extends Fields> R decode(Reply reply, R record) {
        try {
            if (reply.status() != Status.OK) {
                throw Errors.ofRejection(reply.status(), reply.decode(new Wire.ErrorDetail()));
            }
            return reply.decode(record);
        } catch (IOException e) {
            throw Errors.of(Status.PROTOCOL_ERROR, "cannot decode the response", e);
        }
    }

    void noteLevel(Wire.NodeStatusReply status) {
        level.accumulateAndGet(status.level(), Math::max);
    }

    /**
     * Asks for the level again if it is too low for a request, because it may have risen. A new leader may be about to
     * apply or raise it, so the first question is whether it serves.
     */
    void refreshLevelFor(Request<?> request, byte[] fields, long deadline) {
        if (Levels.check(request.operation(), fields, level.get()) == null) {
            return;
        }
        try {
            ask(new Wire.NodeStatusRequest().wantReady(true), deadline);
        } catch (HoldfastException.Unavailable e) {
            // It serves, but cannot store sends.
        }
        noteLevel(ask(new Wire.NodeStatusRequest(), deadline));
    }

    /** Queues a request and returns its id. If this throws, nothing was or will be written. */
    synchronized long start(Request<?> request, byte[] fields, Listener listener) {
        if (failure != null) {
            throw lost();
        }
        HoldfastException unsupported = Levels.check(request.operation(), fields, level.get());
        if (unsupported != null) {
            throw unsupported;
        }
        boolean longPoll = request instanceof Wire.ReceiveRequest || request instanceof Wire.SubscribeRequest
                || request instanceof Wire.TopicCheckRequest || request instanceof Wire.JobWaitRequest;
        pending.put(++lastId, new Pending(listener, longPoll, Time.now()));
        unwritten.add(new Frame(lastId, request.operation(), fields));
        notifyAll();
        return lastId;
    }

    /** Sends a request unless the connection has ended. */
    synchronized void post(Request<?> request, Listener listener) {
        if (failure == null) {
            start(request, encode(request), listener);
        }
    }

    void post(Request<?> request) {
        post(request, reply -> false);
    }

    /** A request that has been queued for writing. */
    final class Exchange {
        private final CountDownLatch answered = new CountDownLatch(1);
        private final long id;
        private final boolean takesMessages;
        private Reply reply;

        Exchange(Request<?> request, byte[] fields) {
            takesMessages = request instanceof Wire.ReceiveRequest || request instanceof Wire.TopicCheckRequest;
            id = start(request, fields, received -> {
                reply = received;
                answered.countDown();
                return false;
            });
        }

        Reply await(long deadline) {
            try {
                if (!Time.await(answered, deadline - Time.now())) {
                    throw Errors.of(Status.TIMEOUT, "no response in time");
                }
            } catch (RuntimeException e) {
                if (takesMessages) {
                    post(new Wire.ReceiveWithdrawRequest().requestId(id));
                    Time.awaitCleanUp(answered);
                }
                forget(id);
                throw e;
            }
            if (reply == null) {
                throw lost();
            }
            return reply;
        }
    }

    /** Makes one attempt at a request. */
    <R extends Fields> R ask(Request<R> request, long deadline) {
        byte[] fields = encode(request);
        refreshLevelFor(request, fields, deadline);
        return decode(new Exchange(request, fields).await(deadline), request.newReply());
    }

    synchronized void forget(long id) {
        pending.remove(id);
    }

    synchronized boolean isIdle() {
        return pending.isEmpty();
    }

    /** Whether a request is pending that should be answered at once. */
    synchronized boolean isUrgent() {
        return pending.values().stream().anyMatch(request -> !request.longPoll);
    }

    /** Whether bytes have arrived since the last call. */
    boolean takeHeard() {
        return heard.getAndSet(false);
    }

    /** Converts cluster time to local time. Only a listener may call it. */
    long localTime(long clusterMillis) {
        return clusterMillis + clockOffset;
    }

    boolean isOpen() {
        return failure == null;
    }

    Errors.Lost lost() {
        return new Errors.Lost(failure);
    }

    /** Returns whether the connection has ended. */
    boolean awaitEnd(long millis) {
        return Time.await(ended, millis);
    }

    void close() {
        close(new IOException("the connection was closed"));
    }

    void close(Exception reason) {
        synchronized (this) {
            if (failure == null) {
                failure = reason;
            }
            notifyAll();
        }
        close(transport);
    }

    static void close(Socket socket) {
        try {
            socket.close();
        } catch (IOException e) {
            // The descriptor is released all the same.
        }
    }

    private void read(InputStream socket) {
        DataInputStream in = new DataInputStream(new BufferedInputStream(new FilterInputStream(socket) {
            @Override
            public int read(byte[] buffer, int offset, int length) throws IOException {
                int count = super.read(buffer, offset, length);
                heard.set(true); // part of a long frame is a sign of life too
                return count;
            }
        }, BUFFER_BYTES));
        try {
            while (true) {
                dispatch(readReply(in));
            }
        } catch (IOException | RuntimeException e) {
            close(e);
        } finally {
            close();
            List<Pending> orphans;
            synchronized (this) {
                orphans = List.copyOf(pending.values());
                pending.clear();
            }
            orphans.forEach(request -> request.listener.receive(null));
            ended.countDown();
        }
    }

    private static Reply readReply(DataInputStream in) throws IOException {
        int length = in.readInt();
        if (length <= 0 || length > Wire.LIMIT_FRAME_BYTES) {
            throw Errors.of(Status.PROTOCOL_ERROR,
                    "the response is not a Holdfast frame; is this the client port of a node?");
        }
        byte[] message = new byte[length];
        in.readFully(message);
        try {
            return Reply.parse(message);
        } catch (IOException e) {
            throw Errors.of(Status.PROTOCOL_ERROR, "the response is not a Holdfast reply", e);
        }
    }

    /** The node closes the connection of a login that has ended, so a redirected request gets a new login. */
    private Reply redirectIfLoginEnded(Reply reply) {
        return reply.status() == Status.AUTH_FAILED && hasTokenFile
                ? new Reply(reply.id(), Status.NOT_LEADER, reply.clusterMillis(), reply.message(), reply.offset())
                : reply;
    }

    private void dispatch(Reply reply) {
        if (reply.id() == 0) {
            decode(reply, new Wire.Empty()); // throws the error of the whole connection
        }
        Pending request;
        synchronized (this) {
            request = pending.get(reply.id());
        }
        if (request == null) {
            return;
        }
        if (reply.status() == Status.OK) {
            // The reply was stamped between the request and now. The offset moves only as far as that requires, so a
            // reply that has waited in the socket does not pass for a fresh one.
            long highest = Time.now() - reply.clusterMillis();
            long lowest = request.sentAt - reply.clusterMillis();
            clockOffset = clockOffset == null ? highest : Math.max(lowest, Math.min(highest, clockOffset));
        }
        if (!request.listener.receive(redirectIfLoginEnded(reply))) {
            forget(reply.id());
        }
    }

    /** Writes everything that was queued during the previous write at once. */
    private void write(OutputStream socket) {
        OutputStream out = new BufferedOutputStream(socket, BUFFER_BYTES);
        ByteBuffer head = ByteBuffer.allocate(4 + ENVELOPE_BYTES);
        try {
            while (isOpen()) {
                for (Frame frame : takeUnwritten()) {
                    // An array of three: the id as uint64, the operation as uint8, and the fields.
                    head.clear().putInt(ENVELOPE_BYTES + frame.fields.length).put((byte) 0x93);
                    head.put((byte) 0xcf).putLong(frame.id).put((byte) 0xcc).put((byte) frame.operation);
                    out.write(head.array());
                    out.write(frame.fields);
                }
                out.flush();
            }
        } catch (IOException e) {
            awaitEnd(Time.TICK); // the reader may yet get the node's reason
            close(e);
        } finally {
            close();
        }
    }

    private synchronized List<Frame> takeUnwritten() {
        while (unwritten.isEmpty() && isOpen()) {
            Time.waitOn(this, Time.FOREVER);
        }
        List<Frame> frames = unwritten;
        unwritten = new ArrayList<>();
        return frames;
    }
}
