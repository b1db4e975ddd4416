/* options.h: the options of holdfast-gateway: one table, of which the flags, --help, the
 * man page and the table in docs/gateway.md are made. */
#ifndef HF_BROKER_GATEWAY_OPTIONS_H
#define HF_BROKER_GATEWAY_OPTIONS_H

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

#define GRPC_LISTEN_USUAL      "127.0.0.1:8081"
#define BEANSTALK_LISTEN_USUAL "127.0.0.1:11300"

/* VALUE(member, name, value, default or NULL, help), FLAG(member, name, help). */
#define GATEWAY_OPTIONS(VALUE, FLAG)                                                   \
    VALUE(cluster, "cluster", "HOST:PORT,...", "127.0.0.1:7400",                       \
          "nodes of the cluster; those that are not named are found. Also from "       \
          "HOLDFAST_CLUSTER")                                                          \
    VALUE(http_listen, "http-listen", "HOST:PORT", "127.0.0.1:7480",                   \
          "where HTTP clients connect to")                                             \
    VALUE(grpc_listen, "grpc-listen", "HOST:PORT", GRPC_LISTEN_USUAL,                  \
          "where programs of RocketMQ 5 connect to, by TLS or in plain text; off: "    \
          "nowhere")                                                                   \
    VALUE(beanstalk_listen, "beanstalk-listen", "HOST:PORT", BEANSTALK_LISTEN_USUAL,   \
          "where programs of beanstalkd connect to, always in plain text; off: "       \
          "nowhere")                                                                   \
    VALUE(                                                                             \
        client_timeout, "client-timeout", "DURATION", "60s",                           \
        "disconnect a client that does not read its responses, or an idle HTTP or "    \
        "RocketMQ connection, after this time (5s to 1h); a client that has vanished " \
        "is noticed after half of it")                                                 \
    VALUE(tls_cert, "tls-cert", "FILE", NULL,                                          \
          "certificate of both ports, in PEM; switches TLS on at http-listen")         \
    VALUE(tls_key, "tls-key", "FILE", NULL,                                            \
          "private key of tls-cert; not readable by others")                           \
    FLAG(auth, "auth",                                                                 \
         "clients must log in: a request without a token is refused, and so is any "   \
         "while the nodes take everybody")                                             \
    VALUE(token_file, "token-file", "FILE", NULL,                                      \
          "the gateway's own login, for requests without one; its first line is a "    \
          "token")                                                                     \
    VALUE(key_secret_file, "key-secret-file", "FILE", NULL,                            \
          "its first line is the secret that access keys are made with: signed "       \
          "requests act with the rights of their key")                                 \
    FLAG(cluster_tls, "cluster-tls", "speak TLS with the nodes")                       \
    VALUE(cluster_tls_ca, "cluster-tls-ca", "FILE", NULL,                              \
          "authorities of the nodes' certificates, in PEM, instead of the system's; "  \
          "switches TLS on")                                                           \
    FLAG(allow_insecure, "allow-insecure",                                             \
         "listen beyond loopback without TLS or logins all the same")                  \
    FLAG(hints, "hints", "when it is ready, print lines to copy into a shell")

#define OPTION_SECRET_BYTES 256

struct gateway_options {
#define VALUE(member, name, value, fallback, help) const char *member;
#define FLAG(member, name, help)                   bool member;
    GATEWAY_OPTIONS(VALUE, FLAG)
#undef VALUE
#undef FLAG
    char token[OPTION_SECRET_BYTES];      /* what token_file holds, "" = none */
    char key_secret[OPTION_SECRET_BYTES]; /* the same of key_secret_file */
    int64_t client_timeout_ms;
};

enum options_result {
    OPTIONS_RUN,
    OPTIONS_SHOWN, /* --help, --version, --man: done */
    OPTIONS_WRONG  /* said on stderr */
};

enum options_result options_read(struct gateway_options *o, int argc, char **argv);

/* The rows of the table in docs/gateway.md. */
void options_rows(FILE *out);

#endif
