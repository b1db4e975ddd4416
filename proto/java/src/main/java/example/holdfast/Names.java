package example.holdfast;

import java.io.IOException;
import java.io.InterruptedIOException;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.Socket;
import java.net.UnknownHostException;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;

/** Chooses the address of a host. If the name server fails or is slow, it is one of the host's last addresses. */
final class Names {
    private static final int LOOKUP_PATIENCE_MS = 100;
    private static final int ADDRESS_PATIENCE_MS = 250;
    private static final Map<String, InetAddress[]> LAST = new ConcurrentHashMap<>();
    private static final Map<String, FutureTask<?>> LOOKUPS = new ConcurrentHashMap<>();

    private Names() {}

    /** A socket can try to connect only once, so several addresses are probed first. */
    static InetSocketAddress choose(String host, int port, int timeout) throws IOException {
        InetAddress[] found = host.matches("[\\d.]+|.*:.*") ? InetAddress.getAllByName(host) : lookUp(host, timeout);
        List<InetAddress> slow = new ArrayList<>();
        for (int i = 0; found.length > 1 && i < found.length; i++) {
            try (Socket probe = new Socket()) {
                probe.connect(new InetSocketAddress(found[i], port), ADDRESS_PATIENCE_MS);
                return new InetSocketAddress(found[i], port);
            } catch (IOException e) {
                if (e instanceof InterruptedIOException) {
                    slow.add(found[i]);
                }
            }
        }
        return new InetSocketAddress(slow.isEmpty() ? found[0] : slow.get(0), port);
    }

    private static InetAddress[] lookUp(String host, int timeout) throws IOException {
        FutureTask<?> lookup = LOOKUPS.compute(host, (name, old) -> old == null || old.isDone() ? start(name) : old);
        try {
            lookup.get(LAST.containsKey(host) ? LOOKUP_PATIENCE_MS : timeout, TimeUnit.MILLISECONDS);
        } catch (ExecutionException | TimeoutException e) {
            if (!LAST.containsKey(host)) {
                throw new UnknownHostException(
                        e.getCause() != null ? e.getCause().getMessage() : host + ": the name server does not respond");
            }
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
            throw new InterruptedIOException();
        }
        return LAST.get(host);
    }

    /** A lookup cannot be interrupted, so it does not run on a thread that closing a client waits for. */
    private static FutureTask<?> start(String host) {
        FutureTask<?> lookup = new FutureTask<>(() -> LAST.put(host, InetAddress.getAllByName(host)));
        Thread thread = new Thread(lookup, "resolver-of-holdfast");
        thread.setDaemon(true);
        thread.start();
        return lookup;
    }
}
