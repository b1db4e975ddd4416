package example.holdfast;

import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Objects;
import java.util.function.Supplier;
import javax.net.ssl.SSLContext;

/** Configures a client. What is not set comes from the same HOLDFAST_* variables as in the CLI. */
public final class HoldfastBuilder {
    private String cluster;
    private Duration timeout = Duration.ofSeconds(10);
    private String name = "java:" + ProcessHandle.current().pid();
    private String user;
    private String password;
    private String token;
    private Path tokenFile;
    private Supplier<SSLContext> tls;
    private String serverName;
    private Hooks hooks = new Hooks() {};

    HoldfastBuilder() {}

    /** Any nodes of the cluster, as "HOST:PORT,HOST:PORT". The default is HOLDFAST_CLUSTER, or 127.0.0.1:7400. */
    public HoldfastBuilder cluster(String addresses) {
        cluster = addresses;
        return this;
    }

    /** The time limit of each call, including its retries. The default is 10 seconds. */
    public HoldfastBuilder timeout(Duration limit) {
        Errors.require(Time.millis(limit) > 0, "the timeout must be at least a millisecond");
        timeout = limit;
        return this;
    }

    /** The client's name in the console and in dead letters. The default is "java:PID". */
    public HoldfastBuilder name(String text) {
        name = Objects.requireNonNull(text);
        return this;
    }

    /** Logs in with a password. */
    public HoldfastBuilder login(String userName, String secret) {
        user = Objects.requireNonNull(userName);
        password = Objects.requireNonNull(secret);
        return this;
    }

    /** Logs in with a token, over TLS or loopback only. */
    public HoldfastBuilder token(String text) {
        token = Objects.requireNonNull(text);
        return this;
    }

    /** Logs in with a token that is read again for each connection. */
    public HoldfastBuilder tokenFile(Path file) {
        tokenFile = Objects.requireNonNull(file);
        return this;
    }

    /** Enables TLS. Each node's certificate must match its address, or {@link #tlsServerName}. */
    public HoldfastBuilder tls(SSLContext context) {
        Objects.requireNonNull(context);
        tls = () -> context;
        return this;
    }

    /** Enables TLS, and expects this name in the certificates of all nodes. */
    public HoldfastBuilder tlsServerName(String expected) {
        serverName = Objects.requireNonNull(expected);
        return this;
    }

    /** Observes sends and handlers, for tracing or metrics. */
    public HoldfastBuilder hooks(Hooks observer) {
        hooks = Objects.requireNonNull(observer);
        return this;
    }

    /** Checks the options and returns a client, which connects at its first call. */
    public Holdfast build() {
        String nodes = Objects.requireNonNullElse(choose(cluster, "HOLDFAST_CLUSTER"), "127.0.0.1:7400");
        List<String> addresses = List.of(nodes.replace(',', ' ').strip().split("\\s+"));
        addresses.forEach(Dialer::parse);
        String expected = choose(serverName, "HOLDFAST_TLS_SERVER_NAME");
        boolean ownLogin = user != null || token != null || tokenFile != null;
        return new Holdfast(new Settings(addresses, Time.millis(timeout), name,
                ownLogin ? user : Environment.get("HOLDFAST_USER"),
                ownLogin ? password : Environment.get("HOLDFAST_PASSWORD"),
                ownLogin ? token : Environment.get("HOLDFAST_TOKEN"),
                tokenFile, tls != null ? tls : Environment.tls(expected != null), expected, hooks,
                cluster == null, tls == null && serverName == null));
    }

    private static String choose(String value, String variable) {
        return value != null ? value : Environment.get(variable);
    }
}
