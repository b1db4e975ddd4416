/* allow.h: the allow-list, which says which queues may be pushed to which URLs.
 *
 *     QUEUES  DESTINATION  [addresses=... ca=FILE cert=FILE key=FILE proxy=URL headers=FILE]
 *
 * The files that a line names are read together with the list, so a list is complete when it
 * has been read, and never changes. docs/push.md describes the format. */
#ifndef HF_BROKER_GATEWAY_PUSH_ALLOW_H
#define HF_BROKER_GATEWAY_PUSH_ALLOW_H

#include "broker/base/config_error.h"
#include "broker/gateway/push/url.h"
#include "proto/slice.h"

#include <stdio.h>

enum allow_hosts { ALLOW_ONE_HOST, ALLOW_SUBDOMAINS, ALLOW_ANY_HOST };

struct allow_line {
    struct allow_line *next;
    const char *queues; /* a pattern */
    struct parsed_url destination;
    enum allow_hosts hosts;
    bool any_port;
    const char *addresses;      /* "": only public ones */
    struct slice ca, cert, key; /* PEM; absent: not given */
    struct parsed_url proxy;    /* its handle is NULL without a proxy */
    const char *proxy_text;     /* "": none */
    struct slice headers;       /* "Name: value", each followed by a zero */
};

struct allow_list;

/* Opens a file that a line names, for reading; NULL with errno set if it cannot. */
typedef FILE *(*allow_open_fn)(const char *path);

/* Both give a list with one reference: allow_list_release. NULL: `error` names the line.
 * Relative paths in the list start from the directory of `path`. */
struct allow_list *allow_list_load(const char *path, struct config_error *error);
struct allow_list *allow_list_read(FILE *in, const char *path, allow_open_fn open,
                                   struct config_error *error);
struct allow_list *allow_list_share(struct allow_list *list);
/* Accepts NULL. */
void allow_list_release(struct allow_list *list);

/* The first line that permits the URL for the queue, or NULL. Borrowed from the list. */
const struct allow_line *allow_list_find(const struct allow_list *list,
                                         struct slice queue,
                                         const struct parsed_url *url);
/* Write a line that would permit it. */
void allow_line_suggest(struct slice queue, const struct parsed_url *url, char *out,
                        size_t size);

#endif
