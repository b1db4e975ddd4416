/* listing.h: lists of names in pages, as the MNS protocol asks for them: by headers. */
#ifndef HF_BROKER_GATEWAY_DOORS_MNS_LISTING_H
#define HF_BROKER_GATEWAY_DOORS_MNS_LISTING_H

#include "broker/gateway/doors/mns/call.h"

struct listing {
    struct slice prefix;
    struct slice after; /* the last name of the page before */
    int64_t limit;
    bool whole; /* all of each, not only its address */
};

/* False: the call was refused. */
bool mns_listing_read(struct mns_call *c, struct listing *out);

#endif
