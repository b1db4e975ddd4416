/* config.h: the options of holdfastd: one table, from which file, flags, --help and the
 * checks are made.
 *
 * A value comes from, later ones win: the default, the configuration file (`name =
 * value`, see config_file.c), the variable (HOLDFASTD_NAME, see config_environment.c),
 * the flag (`--name value` or `--name=value`; `--name`
 * alone switches a yes/no option on). Every option has its page docs/options/<name>.md;
 * a test compares the pages with the table. broker/base/option.h describes the kinds. */
#ifndef HF_BROKER_DAEMON_CONFIG_H
#define HF_BROKER_DAEMON_CONFIG_H

#include "broker/base/certificates.h"
#include "broker/base/option.h"
#include "proto/limits.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#define CONFIG_NODE_MAX   65535
#define CONFIG_PEERS_MAX  16u
#define CONFIG_PATH_BYTES 1024u
#define CONFIG_TEXT_BYTES 257u
#define CONFIG_LIST_BYTES 4096u

#define CONFIG_MIB (1024ll * 1024)
#define CONFIG_GIB (1024ll * 1024 * 1024)
#define CONFIG_TIB (1024ll * 1024 * 1024 * 1024)

/* X(field, name, kind, default, low, high, reloadable, help, further members of struct
 * option_row). An empty default means: none. */
#define CONFIG_OPTIONS(X)                                                              \
    X(node_id, "node-id", NUMBER, "", 1, CONFIG_NODE_MAX, false,                       \
      "ID of this node; must be unique in the cluster")               \
    X(data, "data", PATH, "", 1, CONFIG_PATH_BYTES - 1, false,                         \
      "directory for the log and the state; each node needs its own")                                  \
    X(listen, "listen", ADDRESS, "127.0.0.1:7400", 0, 0, false,                        \
      "address for client connections", .may_have_port_0 = true)                             \
    X(peer_listen, "peer-listen", ADDRESS, "127.0.0.1:7401", 0, 0, false,              \
      "address for connections from other nodes", .may_have_port_0 = true)                     \
    X(http_listen, "http-listen", ADDRESS, "127.0.0.1:7402", 0, 0, false,              \
      "address for health checks, metrics and the status page; `off` disables it",                                   \
      .may_be_off = true, .may_have_port_0 = true)                                     \
    X(gateway_listen, "gateway-listen", ADDRESS, "127.0.0.1:7480", 0, 0, false,        \
      "address of the gateway that --dev starts; `off` disables it",               \
      .may_be_off = true, .may_have_port_0 = true)                                     \
    X(advertise, "advertise", ADDRESS, "", 0, 0, false,                                \
      "address at which clients reach this node; defaults to the value of listen")                     \
    X(peers, "peers", PEERS, "", 0, CONFIG_LIST_BYTES - 1, false,                      \
      "the initial nodes, including this one, with their peer addresses: " \
      "ID@HOST:PORT,...")   \
    X(bootstrap, "bootstrap", FLAG, "no", 0, 1, false,                                 \
      "allow this node to create the cluster if the disks of all peers are empty")                   \
    X(member_file, "member-file", PATH, "", 0, CONFIG_PATH_BYTES - 1, false,           \
      "file that stops a former member from bootstrapping a new cluster; defaults " \
      "to the value of data plus .member")                                                             \
    X(cluster, "cluster", TEXT, "holdfast", 1, 64, false,                              \
      "name of the cluster; nodes with a different name are rejected")                        \
    X(secret, "secret", TEXT, "", 0, CONFIG_TEXT_BYTES - 1, false,                     \
      "shared secret that authenticates nodes to each other; prefer secret-file")      \
    X(secret_file, "secret-file", PATH, "", 0, CONFIG_PATH_BYTES - 1, false,           \
      "file that contains the secret; must not be world-readable")                            \
    X(auth, "auth", FLAG, "no", 0, 1, false,                                           \
      "require clients to log in; grant permissions with holdfast user grant")       \
    X(root_token_file, "root-token-file", PATH, "", 0, CONFIG_PATH_BYTES - 1, false,   \
      "file with a token that has all permissions on this node, for creating the " \
      "first users")    \
    X(trusted_gateways, "trusted-gateways", TEXT, "", 0, CONFIG_TEXT_BYTES - 1, true,  \
      "addresses or networks of gateways that are trusted to report client " \
      "addresses for the audit log")    \
    X(tls_cert, "tls-cert", PATH, "", 0, CONFIG_PATH_BYTES - 1, false,                 \
      "certificate for client connections, in PEM format; enables TLS on listen")       \
    X(tls_key, "tls-key", PATH, "", 0, CONFIG_PATH_BYTES - 1, false,                   \
      "private key of tls-cert; must not be world-readable")                               \
    X(tls_ca, "tls-ca", PATH, "", 0, CONFIG_PATH_BYTES - 1, false,                     \
      "CA certificates for verifying clients, in PEM format")                                  \
    X(tls_client_auth, "tls-client-auth", CHOICE, "none", 0, 0, false,                 \
      "whether clients must present a certificate signed by tls-ca: none, request " \
      "or require",   \
      .words = "none, request, require")                                               \
    X(peer_tls_cert, "peer-tls-cert", PATH, "", 0, CONFIG_PATH_BYTES - 1, false,       \
      "certificate for connections between nodes, in PEM format; enables TLS " \
      "between nodes")            \
    X(peer_tls_key, "peer-tls-key", PATH, "", 0, CONFIG_PATH_BYTES - 1, false,         \
      "private key of peer-tls-cert; must not be world-readable")                          \
    X(peer_tls_ca, "peer-tls-ca", PATH, "", 0, CONFIG_PATH_BYTES - 1, false,           \
      "CA certificate for verifying other nodes, in PEM format")                                  \
    X(allow_host, "allow-host", TEXT, "", 0, CONFIG_TEXT_BYTES - 1, false,             \
      "without auth, further names with a dot that clients may use for http-listen")   \
    X(allow_insecure, "allow-insecure", FLAG, "no", 0, 1, false,                       \
      "allow listening on non-loopback addresses without TLS, a secret or logins")               \
    X(profile, "profile", CHOICE, "default", 0, 0, false,                              \
      "timing preset: default for a local network, or calm for a slow or busy one",        \
      .words = "default, calm")                                                        \
    X(election_ms, "election-ms", MS, "", 100, 60000, false,                           \
      "time without contact from the leader before an election starts; defaults to " \
      "300 or 1000 ms, depending on profile")                                                                       \
    X(heartbeat_ms, "heartbeat-ms", MS, "", 10, 20000, false,                          \
      "interval between the leader's heartbeats; defaults to 30 or 100 ms, " \
      "depending on profile")         \
    X(checkpoint_bytes, "checkpoint-bytes", BYTES, "128MiB", CONFIG_MIB, CONFIG_TIB,   \
      false, "amount of log to write between checkpoints")                           \
    X(trailing_bytes, "trailing-bytes", BYTES, "64MiB", 0, CONFIG_TIB, false,          \
      "amount of log to keep before a checkpoint, for followers that lag")                           \
    X(refill_rate, "refill-rate", BYTES, "0", 0, CONFIG_TIB, true,                     \
      "bytes per second at which this node sends its state to another; 0 = no limit")  \
    X(compare_ms, "compare-ms", MS, "24h", 0, 31536000000ll, false,                    \
      "interval between comparisons of the whole state with the other nodes; 0 = " \
      "never")                                                                         \
    X(cache_bytes, "cache-bytes", BYTES, "32MiB", CONFIG_MIB, CONFIG_TIB, false,       \
      "size of the in-memory cache of log entries")                                                    \
    X(write_buffer_bytes, "write-buffer-bytes", BYTES, "80MiB", 8 * CONFIG_MIB,        \
      CONFIG_GIB, false, "memory for new messages that are not yet in the data file")  \
    X(map_bytes, "map-bytes", BYTES, "1TiB", 16 * CONFIG_MIB, 64 * CONFIG_TIB, false,  \
      "maximum size of the store; uses address space, not memory or disk")                        \
    X(quota_bytes, "quota-bytes", BYTES, "0", 0, 64 * CONFIG_TIB, false,               \
      "store size above which sends are rejected; 0 = no limit")                     \
    X(disk_refuse_bytes, "disk-refuse-bytes", BYTES, "256MiB", 0, CONFIG_TIB, false,   \
      "free disk space below which sends are rejected and leadership is transferred")        \
    X(disk_stop_bytes, "disk-stop-bytes", BYTES, "64MiB", 0, CONFIG_TIB, false,        \
      "free disk space below which the node stops")                                         \
    X(max_connections, "max-connections", NUMBER, "10000", 1, LIMIT_CONNECTIONS, true, \
      "maximum number of client connections")                                           \
    X(connections_per_address, "max-connections-per-address", NUMBER, "0", 0,          \
      LIMIT_CONNECTIONS, true, "maximum number of client connections from one " \
                               "address; 0 = no limit")    \
    X(connections_per_user, "max-connections-per-user", NUMBER, "0", 0,                \
      LIMIT_CONNECTIONS, true, "maximum number of client connections of one user; " \
                               "0 = no limit")         \
    X(requests_per_second, "max-requests-per-second", NUMBER, "0", 0, 10000000, true,  \
      "maximum request rate per user, or per address if logins are off; 0 = no " \
      "limit")                   \
    X(unsent_bytes, "max-unsent-bytes", BYTES, "128MiB", 16 * CONFIG_MIB, CONFIG_TIB,  \
      true, "maximum size of the responses that clients have not read yet, over " \
            "all connections")             \
    X(auto_rejoin, "auto-rejoin", FLAG, "yes", 0, 1, false,                            \
      "automatically add a member again when it returns with an empty disk")                \
    X(auto_recover, "auto-recover", FLAG, "yes", 0, 1, false,                          \
      "automatically freeze a queue whose bug has halted all nodes")                   \
    X(log_level, "log-level", CHOICE, "info", 0, 0, true, "minimum severity to log: debug, " \
                                                          "info, warn or error", \
      .words = "debug, info, warn, error")

/* Storage of a kind. */
#define CONFIG_TYPE_NUMBER(field)  int64_t field
#define CONFIG_TYPE_MS(field)      int64_t field
#define CONFIG_TYPE_BYTES(field)   int64_t field
#define CONFIG_TYPE_FLAG(field)    bool field
#define CONFIG_TYPE_TEXT(field)    char field[CONFIG_TEXT_BYTES]
#define CONFIG_TYPE_CHOICE(field)  char field[CONFIG_TEXT_BYTES]
#define CONFIG_TYPE_PATH(field)    char field[CONFIG_PATH_BYTES]
#define CONFIG_TYPE_ADDRESS(field) char field[LIMIT_ADDRESS + 1]
#define CONFIG_TYPE_PEERS(field)   char field[CONFIG_LIST_BYTES]

struct config_peer {
    uint64_t node;
    char address[LIMIT_ADDRESS + 1];
};

struct config {
#define X(field, name, kind, initial, low, high, reload, help, ...)                    \
    CONFIG_TYPE_##kind(field);
    CONFIG_OPTIONS(X)
#undef X
    uint64_t given; /* bit n: option n of the table was set by file or flag */
    bool dev;
    bool ports_chosen; /* --dev with a port 0: see dev_ports.h */
    /* The other ports of the gateway of --dev; "" = its defaults. */
    char grpc_listen[LIMIT_ADDRESS + 1];
    char beanstalk_listen[LIMIT_ADDRESS + 1];
    char remoting_listen[LIMIT_ADDRESS + 1];
    bool confirm;                    /* --rescue: do it */
    bool without_log;                /* --rescue: of the state alone */
    bool force;                      /* --rescue: although the old cluster has a leader */
    bool paused;                     /* --restore, --rescue: pause deliveries */
    bool has_until;                  /* --restore of an archive: up to this time ... */
    int64_t until_ms;
    int64_t entry;                   /* ... or this entry; 0 = not given */
    bool json;                       /* of what is done without running */
    char restore[CONFIG_PATH_BYTES]; /* --restore: the backup */
    char root_token[CONFIG_TEXT_BYTES]; /* what root-token-file holds; "" = none */
    bool temporary_data;          /* --dev without --data: removed at the end */
    char file[CONFIG_PATH_BYTES]; /* --config; "" = none */
    struct config_peer peer_list[CONFIG_PEERS_MAX]; /* filled by config_finish */
    uint32_t peer_count;
    char notes[4096]; /* what was taken and may be meant otherwise, a line each */
};

enum config_action {
    CONFIG_RUN,
    CONFIG_CHECK,   /* --check-config */
    CONFIG_RESTORE, /* --restore FILE */
    CONFIG_CHECK_BACKUP, /* --check-backup FILE, which is in `restore` */
    CONFIG_RESCUE,  /* --rescue */
    CONFIG_HELP,   /* --help */
    CONFIG_MAN,    /* --man: what the build makes holdfastd.1 of */
    CONFIG_MAN_FILE, /* --man-config: and holdfastd.conf.5 */
    CONFIG_VERSION /* --version */
};

/* The TLS options of a node. The result borrows its strings from config. */
struct certificate_paths config_certificates(const struct config *config);
/* Must every client prove who it is, with a login or a certificate? */
bool config_identifies_clients(const struct config *c);

/* Whether clients must prove who they are, while nothing could tell a node from a stranger. */
bool config_accepts_no_peer(const struct config *c);

/* The table; *count entries. */
const struct option_row *config_options(size_t *count);

/* All defaults. */
void config_init(struct config *c);

/* One value by name. `origin` ("FILE:LINE", "the command line") goes into the error.
 * HF_E_INVALID_ARGUMENT: error is filled, nothing changed. */
int config_set(struct config *c, const char *name, const char *value,
               const char *origin, struct config_error *error);

/* The lines of a file. HF_E_IO: it cannot be read. HF_E_INVALID_ARGUMENT. */
int config_load(struct config *c, const char *path, struct config_error *error);

/* The command line: the file named by --config, then variables, then flags. */
int config_args(struct config *c, int argc, char **argv, enum config_action *action,
                struct config_error *error);

/* Without running, on a data directory: is that given? HF_E_INVALID_ARGUMENT. */
int config_offline(const struct config *c, struct config_error *error);

/* Fill what follows from other options (dev, profile, advertise, secret-file, peers)
 * and check that they fit together. Call once, last. Creates the temporary directory of
 * --dev. */
int config_finish(struct config *c, struct config_error *error);

/* Take over what may change while running from `fresh`. Returns how many other options
 * differ: they need a restart; their names go to `waiting`, separated by spaces. */
unsigned config_reload(struct config *c, const struct config *fresh, char *waiting,
                       size_t size);

/* For --check-config: is there data, and the notes. */
void config_tell(const struct config *c, FILE *out);

/* The text of --help. */
void config_help(FILE *out);
/* holdfastd.1 and holdfastd.conf.5. */
void config_man(FILE *out);
void config_man_file(FILE *out);

/* What the page of an option must begin with: title, help, default, bounds, whether it
 * can be reloaded. */
void config_page(const struct option_row *option, char *page, size_t size);

#endif
