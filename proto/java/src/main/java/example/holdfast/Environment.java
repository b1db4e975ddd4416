package example.holdfast;

import example.holdfast.wire.Wire.Status;
import java.io.ByteArrayInputStream;
import java.io.File;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.GeneralSecurityException;
import java.security.KeyFactory;
import java.security.KeyStore;
import java.security.cert.Certificate;
import java.security.cert.CertificateFactory;
import java.security.spec.PKCS8EncodedKeySpec;
import java.util.ArrayList;
import java.util.Base64;
import java.util.List;
import java.util.regex.Pattern;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.Supplier;
import java.util.stream.Stream;
import javax.net.ssl.KeyManager;
import javax.net.ssl.KeyManagerFactory;
import javax.net.ssl.SSLContext;
import javax.net.ssl.TrustManagerFactory;

/** Reads the HOLDFAST_* variables, and the PEM files that they name. */
final class Environment {
    private Environment() {}

    /** Returns null if the variable is unset or empty. */
    static String get(String name) {
        String value = System.getenv(name);
        if (value != null && value.indexOf('\ufffd') >= 0) {
            // In the POSIX locale, which most containers have, Java replaces every byte that is not ASCII.
            try {
                byte[] all = Files.readAllBytes(Path.of("/proc/self/environ"));
                for (String variable : new String(all, StandardCharsets.UTF_8).split("\0")) {
                    if (variable.startsWith(name + "=")) {
                        return variable.substring(name.length() + 1);
                    }
                }
            } catch (IOException e) {
                throw Errors.of(Status.INVALID_ARGUMENT, name + " is not ASCII; run Java in a UTF-8 locale");
            }
        }
        return value == null || value.isEmpty() ? null : value;
    }

    /** Returns null if neither {@code wanted} nor a variable asks for TLS. The supplier follows changed files. */
    static Supplier<SSLContext> tls(boolean wanted) {
        String ca = get("HOLDFAST_TLS_CA");
        String certificate = get("HOLDFAST_TLS_CERT");
        String key = get("HOLDFAST_TLS_KEY");
        String on = get("HOLDFAST_TLS");
        boolean off = on == null || on.strip().matches("(?i)|0|no|false|off");
        if (!wanted && off && ca == null && certificate == null && key == null) {
            return null;
        }
        Errors.require((certificate == null) == (key == null), "set both HOLDFAST_TLS_CERT and HOLDFAST_TLS_KEY");
        var version = new AtomicReference<>(versions(ca, certificate, key));
        var context = new AtomicReference<>(load(ca, certificate, key));
        return () -> {
            String now = versions(ca, certificate, key);
            if (now != null && !now.equals(version.get())) {
                try {
                    context.set(load(ca, certificate, key));
                    version.set(now);
                } catch (HoldfastException broken) {
                    // The last contents stay in use.
                }
            }
            return context.get();
        };
    }

    /** Returns null if a file is missing, or is a pipe, which cannot be read twice. */
    private static String versions(String... paths) {
        var files = Stream.of(paths).filter(path -> path != null).map(File::new).toList();
        return files.stream().allMatch(File::isFile)
                ? files.stream().map(File::lastModified).toList().toString() : null;
    }

    private static SSLContext load(String ca, String certificate, String key) {
        try {
            TrustManagerFactory trust = TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
            trust.init(ca == null ? null : authorities(ca));
            SSLContext context = SSLContext.getInstance("TLS");
            context.init(key == null ? null : identity(certificate, key), trust.getTrustManagers(), null);
            return context;
        } catch (IOException | GeneralSecurityException | IllegalArgumentException e) {
            throw Errors.of(Status.INVALID_ARGUMENT, "cannot load the files of the HOLDFAST_TLS variables", e);
        }
    }

    private static KeyStore emptyStore() throws IOException, GeneralSecurityException {
        KeyStore store = KeyStore.getInstance("PKCS12");
        store.load(null, null);
        return store;
    }

    private static KeyStore authorities(String file) throws IOException, GeneralSecurityException {
        KeyStore store = emptyStore();
        for (Certificate certificate : certificates(file)) {
            store.setCertificateEntry("ca" + store.size(), certificate);
        }
        return store;
    }

    private static KeyManager[] identity(String certificate, String key) throws IOException, GeneralSecurityException {
        Certificate[] chain = certificates(certificate);
        List<byte[]> keys = blocks(key, "PRIVATE KEY");
        Errors.require(!keys.isEmpty(), key + " has no unencrypted PKCS #8 key; `openssl pkey` converts other forms");
        KeyFactory factory = KeyFactory.getInstance(chain[0].getPublicKey().getAlgorithm());
        char[] password = "in memory only".toCharArray();
        KeyStore store = emptyStore();
        store.setKeyEntry("client", factory.generatePrivate(new PKCS8EncodedKeySpec(keys.get(0))), password, chain);
        KeyManagerFactory managers = KeyManagerFactory.getInstance(KeyManagerFactory.getDefaultAlgorithm());
        managers.init(store, password);
        return managers.getKeyManagers();
    }

    private static Certificate[] certificates(String file) throws IOException, GeneralSecurityException {
        List<Certificate> found = new ArrayList<>();
        for (byte[] block : blocks(file, "CERTIFICATE")) {
            found.add(CertificateFactory.getInstance("X.509").generateCertificate(new ByteArrayInputStream(block)));
        }
        Errors.require(!found.isEmpty(), file + " has no PEM certificate");
        return found.toArray(Certificate[]::new);
    }

    private static List<byte[]> blocks(String file, String label) throws IOException {
        String text = Files.readString(Path.of(file), StandardCharsets.ISO_8859_1);
        return Pattern.compile("-----BEGIN " + label + "-----([^-]*)-----END").matcher(text).results()
                .map(block -> Base64.getMimeDecoder().decode(block.group(1))).toList();
    }
}
