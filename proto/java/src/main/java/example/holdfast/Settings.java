package example.holdfast;

import java.nio.file.Path;
import java.util.List;
import java.util.function.Supplier;
import javax.net.ssl.SSLContext;

/**
 * A client's options, with the defaults filled in. Those for TLS and the login are null if they are not used. The last
 * two say what the program has left to the environment, which describes a real cluster and not a test node.
 */
record Settings(List<String> addresses, long timeout, String name, String user, String password, String token,
        Path tokenFile, Supplier<SSLContext> tls, String serverName, Hooks hooks, boolean defaultCluster,
        boolean defaultTls) {}
