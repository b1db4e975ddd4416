package example.holdfast.testing;

import java.io.File;
import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** The process of a test node. docs/clients/README.md has the rules, which the helpers of all languages share. */
final class NodeProcess {
    private static final long STOP_SECONDS = 10;
    private static final Pattern WORD = Pattern.compile("(?:\"[^\"]*\"|'[^']*'|\\S)+");
    private static final Pattern QUOTED = Pattern.compile("\"([^\"]*)\"|'([^']*)'");
    private static final Pattern READY = Pattern.compile("\\{\"listen\": ?\"([^\"]+)\"");

    private final Path log;
    private final boolean isCommand;
    /** The port that stands for {port}, or 0. */
    private final int port;
    private final Process process;

    /** Starts a node with its data and its log in this folder. */
    NodeProcess(Path folder) throws IOException {
        List<String> words = findCommand();
        log = folder.resolve("log");
        isCommand = words.size() > 1;
        port = words.stream().skip(1).anyMatch(word -> word.contains("{port}")) ? freePort() : 0;
        List<String> command = new ArrayList<>();
        for (String word : words) {
            command.add(word.replace("{port}", String.valueOf(port)));
        }
        command.addAll(List.of("--dev", port == 0 ? "--listen" : "--advertise", "127.0.0.1:" + port,
                "--peer-listen", "127.0.0.1:0", "--http-listen", "off", "--gateway-listen", "off"));
        ProcessBuilder builder = new ProcessBuilder(command).redirectError(log.toFile());
        builder.environment().keySet().removeIf(name -> name.startsWith("HOLDFAST_")); // the settings of a real node
        // Unlike a flag, it does not reach a container.
        builder.environment().put("HOLDFASTD_DATA", folder.resolve("data").toString());
        process = builder.start();
    }

    private static List<String> findCommand() {
        String value = Objects.requireNonNullElse(System.getenv("HOLDFASTD"), "");
        if (new File(value).isFile()) {
            return List.of(value);
        }
        List<String> words = WORD.matcher(value).results()
                .map(word -> QUOTED.matcher(word.group()).replaceAll("$1$2")).toList();
        return words.isEmpty() ? List.of("holdfastd") : words;
    }

    private static int freePort() throws IOException {
        try (ServerSocket probe = new ServerSocket(0, 1, InetAddress.getByName("127.0.0.1"))) {
            return probe.getLocalPort();
        }
    }

    /** Waits until the node is ready, and returns its address. */
    String awaitAddress(Duration timeout) throws IOException {
        CompletableFuture<Void> ready = new CompletableFuture<>();
        ready.orTimeout(timeout.toSeconds(), TimeUnit.SECONDS).exceptionally(late -> {
            stop();
            return null;
        });
        Optional<Matcher> line = process.inputReader().lines().map(READY::matcher).filter(Matcher::lookingAt).findFirst();
        ready.complete(null);
        if (line.isEmpty()) {
            throw new IOException("it did not report its address\n" + Files.readString(log));
        }
        return port == 0 ? line.get().group(1) : "127.0.0.1:" + port;
    }

    void stop() {
        if (isCommand) { // SIGKILL would leave a container running
            process.toHandle().destroy(); // Process.destroy would also close its pipes
            process.onExit().completeOnTimeout(process, STOP_SECONDS, TimeUnit.SECONDS).join();
        }
        process.destroyForcibly().onExit().join();
    }
}
