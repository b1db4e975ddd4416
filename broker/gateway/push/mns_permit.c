/* mns_permit.c: judge the endpoint of an MNS subscription before it becomes a target. */
#include "broker/gateway/push/inside.h"

/* NULL, or a clause about the gateway, which may be in `text`. */
static const char *find_problem(struct pusher *p, struct slice queue,
                                const struct parsed_url *url, char *text, size_t size)
{
    const struct allow_line *line;
    struct push_address address;
    enum push_verdict verdict = PUSH_ADDRESS_OK;
    size_t len;

    line = p->permit.list != NULL ? allow_list_find(p->permit.list, queue, url) : NULL;
    if (line == NULL) {
        len =
            (size_t)snprintf(text, size, "%s: ",
                             p->permit.list == NULL
                                 ? "it runs without --push-allow FILE; that file needs"
                                 : "no line of its --push-allow file permits it; add");
        allow_line_suggest(queue, url, text + len, size - len);
        return text;
    }
    if (line->proxy.handle == NULL &&
        push_address_parse(url->host, url->port, &address)) {
        verdict = push_address_judge(&address, line->addresses, &p->own.known);
    }
    if (verdict != PUSH_ADDRESS_OK) {
        len =
            (size_t)snprintf(text, size, "its --push-allow file does not permit it: ");
        push_address_explain(&address, verdict, text + len, size - len);
        return text;
    }
    if (p->config.has_no_login) {
        return "it has no login of its own; start it with --token-file FILE";
    }
    return push_route_mns_problem(&p->permit, line);
}

bool pusher_permits_mns(struct pusher *p, struct slice queue, const char *url,
                        char *why, size_t size)
{
    char text[LIMIT_PUSH_REASON + 1];
    struct parsed_url parsed;
    const char *problem = parsed_url_init(&parsed, url, false);

    if (problem != NULL) {
        (void)snprintf(why, size, "the URL is invalid: %s", problem);
    } else {
        problem = find_problem(p, queue, &parsed, text, sizeof text);
        (void)snprintf(why, size, "the gateway cannot push to this endpoint: %s",
                       problem != NULL ? problem : "");
    }
    parsed_url_done(&parsed);
    return problem == NULL;
}
