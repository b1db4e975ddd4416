/* tool_summary.h: the result of `holdfast bench` as text for a person. */
#ifndef HF_BROKER_TOOL_SUMMARY_H
#define HF_BROKER_TOOL_SUMMARY_H

#include <jansson.h>
#include <stdio.h>

/* Borrows the JSON result of any scenario. Both outputs have this one source, so they
 * cannot disagree. */
void summary_print(FILE *out, const json_t *result);

#endif
