/* listing.c: see listing.h. */
#include "broker/gateway/doors/mns/listing.h"

#include <strings.h>

#define LIMIT_MAX 1000

static struct slice header(const struct mns_call *c, const char *name)
{
    const char *text = http_header(c->call.http, name);

    return text != NULL ? slice_text(text) : (struct slice){0};
}

bool mns_listing_read(struct mns_call *c, struct listing *out)
{
    const char *whole = http_header(c->call.http, "x-mns-with-meta");
    struct mns_refusal refusal;

    *out = (struct listing){.prefix = header(c, "x-mns-prefix"),
                            .after = header(c, "x-mns-marker"),
                            .limit = LIMIT_MAX,
                            .whole = whole != NULL && strcasecmp(whole, "true") == 0};
    if (!mns_number(header(c, "x-mns-ret-number"), "x-mns-ret-number", 1, LIMIT_MAX,
                    &out->limit, &refusal)) {
        mns_refuse(c, &refusal);
        return false;
    }
    return true;
}
