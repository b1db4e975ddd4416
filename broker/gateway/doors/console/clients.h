/* clients.h: the programs behind this gateway (visitors.h), as JSON. */
#ifndef HF_BROKER_GATEWAY_DOORS_CONSOLE_CLIENTS_H
#define HF_BROKER_GATEWAY_DOORS_CONSOLE_CLIENTS_H

#include "broker/gateway/call/call.h"
#include "broker/gateway/net/visitors.h"

/* Answers with a page in the form of CONNECTION_LIST, if `cluster` may ask for that list.
 * ?connection=N: those with a greater number. ?close=N: disconnect that one instead, which
 * needs the same right; the answer has the `count` of its connections. */
void console_clients_list(struct call *call, const struct visitors *visitors);

#endif
