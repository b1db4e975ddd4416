/* schema_rules.c: the rules of check_request in proto/op.c that concern several fields, as
 * JSON schemas.
 *
 * All of a record's rules go under one `not`. Validators apply it, and client generators
 * ignore it, whereas `oneOf` would make them generate a union of types for each request.
 *
 * A rule is a list of terms, and a request is rejected if all of them hold:
 *
 *   delay       the field is present and not null
 *   kind=a|b    it has one of these values, by name or by number; or `true`
 *   delay>5     it is a greater number
 *   states&a    it is a sum that includes this value, as a name, a list of names or a number
 *   !TERM       the opposite
 *   list.TERM   the term holds for the record in that field, or for one of its records */
#include "broker/gateway/doors/api/schema.h"

#include "broker/json/json_fields.h"
#include "proto/check.h"
#include "proto/limits.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define TERM_BYTES 96u

_Static_assert(LIMIT_LEASE_MAX_MS == 43200000, "SETTLING spells it out");

#define ONE_OF(a, b) a " " b ", !" a " !" b
#define NUMBERED     "session !epoch, session !sequence, !session epoch, !session sequence"
#define SETTLING(in)                                                                   \
    "kind=extend " in ".!delay, kind=extend " in ".delay>43200000, "                   \
    "!kind=extend|release|fail " in ".delay, "                                         \
    "!kind=ack " in ".result, !kind=ack " in ".result_base64, "                        \
    "!kind=ack " in ".means, !kind=ack " in ".last_error, "                            \
    "!kind=extend " in ".progress, "                                                   \
    "!kind=extend " in ".checkpoint, !kind=extend " in ".checkpoint_base64, "          \
    "!kind=release " in ".pause_group=true, !kind=fail " in ".max_failures, "          \
    "!kind=release|park " in ".rank, !kind=release|fail|reject|park " in ".reason"
#define ONE_SUBJECT "queue topic, queue feature, topic feature, !queue !topic !feature"
#define ONE_FORM    "tag tag_base64, group group_base64"
#define SELECTING                                                                      \
    "entries error_id, entries last_error, entries all=true, error_id last_error, "    \
    "error_id all=true, last_error all=true, entries cursor, "                         \
    "entries tag, entries tag_base64, entries key, entries group, "                    \
    "entries group_base64, entries since, !entries !error_id !last_error !all=true "   \
    "!tag !tag_base64 !key !group !group_base64 !since, " ONE_FORM

static const struct {
    const char *record;
    const char *rules;
} rejected[] = {
    {"op_send_entry",
     ONE_OF("body", "body_base64") ", " ONE_FORM
                                   ", delay deliver_at, bundle_queue !bundle"},
    {"op_settle_entry",
     "result result_base64, checkpoint checkpoint_base64, checkpoint !delay>0, "
     "checkpoint_base64 !delay>0, pause_group=true !delay"},
    {"op_noop", "body body_base64"},
    {"op_send", NUMBERED},
    {"op_publish", NUMBERED ", entries.bundle"},
    {"op_recover", "entries.bundle"},
    {"op_bundle_close",
     "final_job.delay, final_job.deliver_at, final_job.dedup_id, final_job.bundle"},
    {"op_tx", NUMBERED},
    {"op_topic_prepare", NUMBERED ", send.delay, send.deliver_at, send.bundle"},
    {"op_topic_peek", "id key, id cursor, id from, id to, key from, key to, "
                      "prepared=true from, prepared=true to"},
    {"op_topic_modify",
     ONE_OF("id",
            "key") ", id cursor, delay deliver_at, !kind=reschedule delay, "
                   "!kind=reschedule deliver_at, kind=reschedule !delay !deliver_at"},
    {"op_tx_item", "kind=send !send, !kind=send send, kind=cancel !cancel, "
                   "!kind=cancel cancel, kind=send|cancel settle, "
                   "!kind=send|cancel !settle, " SETTLING("settle")},
    {"op_settle", "!kind=release untouched=true, !kind=ack|extend any_delivery=true, "
                  "any_delivery=true entries.checkpoint, any_delivery=true "
                  "entries.checkpoint_base64, " SETTLING("entries")},
    {"op_cancel", ONE_OF("id", "key")},
    {"op_get", ONE_OF("id", "key") ", id cursor"},
    {"op_subscribe", "credit !credit>0"},
    {"op_job_status", ONE_OF("id", "key")},
    {"op_job_wait", ONE_OF("id", "key")},
    {"op_queue_purge",
     "history=true states, history=true tag, history=true tag_base64, "
     "states&acked tag, states&acked tag_base64, tag tag_base64"},
    {"op_modify",
     ONE_OF("id",
            "key") ", id cursor, delay deliver_at, !kind=reschedule delay, "
                   "!kind=reschedule deliver_at, kind=reschedule !delay !deliver_at, "
                   "kind=take !lease, !kind=take lease, kind=take !id, "
                   "kind=priority !priority, !kind=priority priority, "
                   "!kind=cancel include_ready=true, !kind=cancel revoke=true, "
                   "!kind=cancel include_returned=true, id tag, id tag_base64, tag "
                   "tag_base64"},
    {"op_kick", "id count"},
    {"op_grant_dependents", "rights !scope"},
    {"op_explain", "id key"},
    {"op_failed_list", "error_id last_error, " ONE_FORM},
    {"op_failed_retry", SELECTING},
    {"op_failed_delete", SELECTING},
    {"op_retrying_list", "error_id last_error, " ONE_FORM},
    {"op_retrying_change", SELECTING ", !kind=park include_ready=true"},
    {"op_freeze", ONE_SUBJECT},
    {"op_thaw", ONE_SUBJECT},
    {"op_frozen_export", ONE_OF("queue", "topic")},
    {"op_peek", "!state=scheduled from, !state=scheduled to, " ONE_FORM},
    {"op_queue_groups", "group group_base64"},
    {"op_queue_purge_group", ONE_OF("group", "group_base64")},
    {"op_queue_resume_group", ONE_OF("group", "group_base64")},
    {"op_pause", "mode=none until"},
    {"op_replay", ONE_OF("id", "from") ", id to, id due_from"},
    {"op_reclaim", ONE_OF("id", "consumer") ", id cursor"},
    {"op_redrive_start",
     "whole=true !target, in_steps=true !dry_run=true, cursor !in_steps=true"},
    {"op_recur_set", ONE_OF("every", "cron") ", zone !cron, zone_data !zone, "
                                             "template.delay, template.dedup_id, "
                                             "template.bundle"},
    {"op_user_set", "salt !iterations, iterations !stored_key, stored_key !server_key, "
                    "server_key !salt"},
};

static json_t *of_values(const struct field *f, char *words)
{
    json_t *values = json_array();
    const char *word;

    while ((word = strsep(&words, "|")) != NULL) {
        if (f->kind == KIND_BOOL) {
            (void)json_array_append_new(values, json_true());
            continue;
        }
        CHECK(api_value_of_word(f, word) >= 0);
        (void)json_array_append_new(values, json_string(word));
        (void)json_array_append_new(values, json_integer(api_value_of_word(f, word)));
    }
    return json_pack("{s:o}", "enum", values);
}

static json_t *negated(json_t *schema)
{
    return json_pack("{s:o}", "not", schema);
}

static json_t *of_summand(const struct field *f, const char *word)
{
    const int64_t bit = api_value_of_word(f, word);
    json_t *values = json_pack("[s]", word);

    CHECK(bit > 0);
    for (int64_t sum = f->low; sum <= f->high; sum++) {
        if ((sum & bit) != 0) {
            (void)json_array_append_new(values, json_integer(sum));
        }
    }
    /* The last schema holds only for a list with that name, because `items` ignores other types. */
    return json_pack("{s:[{s:o}, o]}", "anyOf", "enum", values,
                     negated(json_pack("{s:o}", "items",
                                       negated(json_pack("{s:[s]}", "enum", word)))));
}

/* Cuts `term` into its parts. */
static json_t *of_term(const struct record *record, char *term)
{
    char *rest = term + strcspn(term, ".=>&");
    char sign = *rest;
    const struct field *f;
    json_t *value;
    bool base64;

    if (*term == '!') {
        return negated(of_term(record, term + 1));
    }
    *rest = '\0';
    f = api_field_of(record, term, &base64);
    CHECK(f != NULL);
    if (sign == '=') {
        value = of_values(f, rest + 1);
    } else if (sign == '&') {
        value = of_summand(f, rest + 1);
    } else if (sign == '>') {
        value = json_pack("{s:s, s:I, s:b}", "type", "number", "minimum",
                          strtoll(rest + 1, NULL, 10), "exclusiveMinimum", true);
    } else if (sign == '\0') {
        value = negated(json_pack("{s:[n]}", "enum"));
    } else if (f->kind == KIND_RECORD) {
        value = of_term(f->record, rest + 1);
        (void)json_object_set_new(value, "type", json_string("object"));
    } else {
        value =
            negated(json_pack("{s:o}", "items", negated(of_term(f->record, rest + 1))));
    }
    return json_pack("{s:[s], s:{s:o}}", "required", term, "properties", term, value);
}

static json_t *of_rules(const struct record *record, const char *at)
{
    json_t *rules = json_array();

    while (*at != '\0') {
        json_t *terms = json_array();

        while (*at != '\0' && *at != ',') {
            size_t len = strcspn(at, " ,");
            char term[TERM_BYTES];

            (void)snprintf(term, sizeof term, "%.*s", (int)len, at);
            (void)json_array_append_new(terms, of_term(record, term));
            at += len + strspn(at + len, " ");
        }
        (void)json_array_append_new(rules, json_pack("{s:o}", "allOf", terms));
        at += strspn(at, ", ");
    }
    return json_pack("{s:o}", "anyOf", rules);
}

void api_schema_add_rules(json_t *schema, const struct record *record)
{
    for (size_t i = 0; i < sizeof rejected / sizeof rejected[0]; i++) {
        if (strcmp(rejected[i].record, record->name) == 0) {
            (void)json_object_set_new(schema, "not",
                                      of_rules(record, rejected[i].rules));
        }
    }
}

/* A rule matches the empty request if each of its terms is negated. */
static bool has_rule_of_absences(const char *at)
{
    while (*at != '\0') {
        while (*at == '!') {
            at += strcspn(at, " ,");
            at += strspn(at, " ");
        }
        if (*at == '\0' || *at == ',') {
            return true;
        }
        at += strcspn(at, ",");
        at += strspn(at, ", ");
    }
    return false;
}

bool api_schema_rejects_empty(const struct record *record)
{
    for (size_t i = 0; i < sizeof rejected / sizeof rejected[0]; i++) {
        if (strcmp(rejected[i].record, record->name) == 0) {
            return has_rule_of_absences(rejected[i].rules);
        }
    }
    return false;
}
