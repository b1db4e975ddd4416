/* tool_push_view.h: print a push target. Text output hides the URL's query, which may hold a
 * secret. */
#ifndef HF_BROKER_TOOL_PUSH_VIEW_H
#define HF_BROKER_TOOL_PUSH_VIEW_H

#include "broker/tool/tool_format.h"

/* NULL if the target has no such setting. */
const struct hf_attribute *push_view_setting(const struct hf_push_target *target,
                                             const char *name);

/* Gives the form that --json prints. */
json_t *push_view_json(const struct hf_push_target *target);

void push_view_url(const struct hf_push_target *target);
/* One line for each gateway, and advice if none delivers the target. */
void push_view_gateways(const struct hf_push_target *target);
/* A line of `push list`; with NULL its heading. */
void push_view_row(const struct hf_push_target *target, int queue_width);
/* All of `push show`. */
void push_view_details(const struct hf_push_target *target);

#endif
