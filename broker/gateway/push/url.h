/* url.h: a URL, parsed once by libcurl. The same result is checked and then used. */
#ifndef HF_BROKER_GATEWAY_PUSH_URL_H
#define HF_BROKER_GATEWAY_PUSH_URL_H

#include <stdbool.h>
#include <stdint.h>

#define PARSED_HOST_BYTES 256u

struct parsed_url {
    void *handle; /* CURLU */
    bool secure;
    char host[PARSED_HOST_BYTES]; /* in lower case; IPv6 without brackets */
    uint16_t port;
    char *path; /* as it is sent; begins with a slash */
    bool has_query;
    char *query; /* without the question mark; NULL unless has_query */
};

/* Returns NULL, or what is wrong with the text: it is not http or https, or it has a user, a
 * fragment or a dot segment. `with_user` permits a user and password, for proxies. Call
 * parsed_url_done in either case. */
const char *parsed_url_init(struct parsed_url *u, const char *text, bool with_user);
/* Accepts a zeroed struct. */
void parsed_url_done(struct parsed_url *u);

#endif
