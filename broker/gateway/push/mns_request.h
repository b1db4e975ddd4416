/* mns_request.h: the request with which MNS notifies an HTTP endpoint, in its three formats. */
#ifndef HF_BROKER_GATEWAY_PUSH_MNS_REQUEST_H
#define HF_BROKER_GATEWAY_PUSH_MNS_REQUEST_H

#include "broker/gateway/push/request.h"

bool push_format_is_mns(enum push_format format);

/* A push_format_fn. It signs if from->mns_key is not NULL. */
void push_write_mns(const struct push_source *from, struct push_request *out);

/* Does a list of headers.h have a header that these formats write or sign? */
bool push_mns_clashes(struct slice headers);

#endif
