/* call.c: see call.h. */
#include "broker/gateway/doors/sqs/call.h"

#include "broker/gateway/codec/encode.h"
#include "broker/gateway/codec/json_write.h"
#include "broker/gateway/doors/sqs/operations.h"
#include "broker/gateway/doors/sqs/shape.h"
#include "broker/gateway/codec/xml.h"
#include "proto/limits.h"

#include <endian.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#define NAMESPACE     "http://queue.amazonaws.com/doc/2012-11-05/"
#define STS_NAMESPACE "https://sts.amazonaws.com/doc/2011-06-15/"

/* ---- answers ---- */

static void request_id(char out[UUID_BYTES])
{
    uint64_t number[2];

    unique_number(number);
    sqs_uuid(number[0], number[1], out);
}

/* A form-encoded request may ask for JSON. A list of types does not count: HTTP libraries
 * send one by default. */
static bool asks_for_json(const struct sqs_call *c)
{
    const char *accept = http_header(c->call.http, "Accept");

    return accept != NULL && strcasecmp(accept, "application/json") == 0;
}

static void end(struct sqs_call *c, unsigned code, struct op_buffer *body)
{
    const char *type = !c->form           ? "application/x-amz-json-1.0"
                       : asks_for_json(c) ? "application/json"
                                          : "text/xml";

    body->failed |= !call_json_is_whole(&c->call);
    call_close(&c->call);
    json_decref(c->input);
    c->input = NULL;
    http_answer(c->call.http, code, type, body);
}

static void write_xml(struct sqs_call *c, const json_t *output, const char *id,
                      struct op_buffer *body)
{
    const char *name = c->operation->name;
    char text[512];

    (void)snprintf(
        text, sizeof text, "<?xml version=\"1.0\"?>\n<%sResponse xmlns=\"%s\">", name,
        c->operation->run == sqs_get_caller_identity ? STS_NAMESPACE : NAMESPACE);
    xml_raw(body, text);
    if (c->operation->returns && json_object_size(output) == 0) {
        (void)snprintf(text, sizeof text, "<%sResult/>", name);
        xml_raw(body, text);
    } else if (c->operation->returns) {
        (void)snprintf(text, sizeof text, "<%sResult>", name);
        xml_raw(body, text);
        sqs_shape_write(body, output, name);
        (void)snprintf(text, sizeof text, "</%sResult>", name);
        xml_raw(body, text);
    }
    (void)snprintf(text, sizeof text,
                   "<ResponseMetadata><RequestId>%s</RequestId></ResponseMetadata>"
                   "</%sResponse>\n",
                   id, name);
    xml_raw(body, text);
}

/* Takes `value`; NULL means out of memory. */
static void write_json(struct op_buffer *body, json_t *value)
{
    if (value == NULL) {
        body->failed = true;
    } else {
        json_write(body, value);
    }
    json_decref(value);
}

/* The response to a form-encoded request as JSON, with the nesting of the XML. */
static json_t *nest(const struct sqs_call *c, const json_t *output, const char *id)
{
    json_t *inner = json_pack("{s:{s:s}}", "ResponseMetadata", "RequestId", id);
    char name[64];

    if (c->operation->returns) {
        (void)snprintf(name, sizeof name, "%sResult", c->operation->name);
        inner = sqs_with(inner, name, sqs_shape_json(output));
    }
    (void)snprintf(name, sizeof name, "%sResponse", c->operation->name);
    return sqs_with(json_object(), name, inner);
}

void sqs_answer(struct sqs_call *c, json_t *output)
{
    struct op_buffer body = {0};
    char id[UUID_BYTES];

    request_id(id);
    http_add_header(c->call.http, "x-amzn-RequestId", id);
    if (output == NULL) {
        body.failed = true;
    } else if (c->form && asks_for_json(c)) {
        write_json(&body, nest(c, output, id));
    } else if (c->form) {
        write_xml(c, output, id, &body);
    } else {
        json_write(&body, output);
    }
    json_decref(output);
    end(c, 200, &body);
}

void sqs_refuse(struct sqs_call *c, const struct sqs_refusal *r)
{
    struct op_buffer body = {0};
    const char *side = sqs_fault_of_sender(r->fault) ? "Sender" : "Receiver";
    const char *message =
        c->form && r->fault == FAULT_QUEUE_MISSING
            ? "The specified queue does not exist for this wsdl version."
            : r->message;
    char text[128];
    char id[UUID_BYTES];

    request_id(id);
    http_add_header(c->call.http, "x-amzn-RequestId", id);
    if (c->form && asks_for_json(c)) {
        write_json(&body, json_pack("{s:{s:s, s:s, s:s}, s:s}", "Error", "Code",
                                    sqs_fault_code(r->fault), "Message", message,
                                    "Type", side, "RequestId", id));
    } else if (c->form) {
        xml_raw(&body, "<?xml version=\"1.0\"?>\n<ErrorResponse xmlns=\"" NAMESPACE
                       "\"><Error>");
        xml_text(&body, "Type", slice_text(side));
        xml_text(&body, "Code", slice_text(sqs_fault_code(r->fault)));
        xml_text(&body, "Message", slice_text(message));
        xml_raw(&body, "<Detail/></Error>");
        xml_text(&body, "RequestId", slice_text(id));
        xml_raw(&body, "</ErrorResponse>\n");
    } else {
        (void)snprintf(text, sizeof text, "%s;%s", sqs_fault_code(r->fault), side);
        http_add_header(c->call.http, "x-amzn-query-error", text);
        (void)snprintf(text, sizeof text, "com.amazonaws.sqs#%s",
                       sqs_fault_type(r->fault));
        write_json(&body, json_pack("{s:s, s:s}", "__type", text, "message", message));
    }
    end(c, sqs_fault_http(r->fault), &body);
}

void sqs_refuse_with(struct sqs_call *c, enum sqs_fault fault, const char *format, ...)
{
    struct sqs_refusal refusal = {.fault = fault};
    va_list args;

    va_start(args, format);
    (void)vsnprintf(refusal.message, sizeof refusal.message, format, args);
    va_end(args);
    xml_mend(refusal.message);
    sqs_refuse(c, &refusal);
}

void sqs_refuse_missing(struct sqs_call *c, const char *member)
{
    struct sqs_refusal refusal;

    (void)sqs_fault_missing(&refusal, member);
    sqs_refuse(c, &refusal);
}

void sqs_refuse_error(void *ctx, const struct op_error *error)
{
    struct sqs_refusal refusal;

    (void)sqs_fault_from(&refusal, error);
    sqs_refuse(ctx, &refusal);
}

void sqs_answer_empty(void *ctx, const struct op_reply *reply)
{
    (void)reply;
    sqs_answer(ctx, json_object());
}

/* ---- members ---- */

json_t *sqs_member(const json_t *object, const char *name)
{
    json_t *value = json_object_get(object, name);

    if (json_is_null(value) || (json_is_array(value) && json_array_size(value) == 0) ||
        (json_is_object(value) && json_object_size(value) == 0)) {
        return NULL;
    }
    return value;
}

struct slice sqs_slice(const json_t *text)
{
    return json_is_string(text)
               ? slice_of(json_string_value(text), json_string_length(text))
               : (struct slice){0};
}

struct slice sqs_text(const json_t *object, const char *name)
{
    return sqs_slice(json_object_get(object, name));
}

bool sqs_whole(const json_t *value, int64_t *out)
{
    if (json_is_integer(value)) {
        *out = json_integer_value(value);
        return true;
    }
    return signed_read(sqs_slice(value), out);
}

bool sqs_number(const json_t *object, const char *name, int64_t low, int64_t high,
                int64_t *out, struct sqs_refusal *refusal)
{
    const json_t *value = sqs_member(object, name);
    char text[24], reason[80];
    int64_t number;

    if (value == NULL) {
        return true;
    }
    if (!sqs_whole(value, &number) || number < low || number > high) {
        struct slice given = sqs_slice(value);

        if (json_is_integer(value)) {
            (void)snprintf(text, sizeof text, "%" PRId64, number);
            given = slice_text(text);
        }
        (void)snprintf(
            reason, sizeof reason, /* Amazon has both wordings */
            low == 0 ? "Must be >= %" PRId64 " and <= %" PRId64 ", if provided."
                     : "Must be between %" PRId64 " and %" PRId64 ", if provided.",
            low, high);
        return sqs_fault_value(refusal, given, name, reason);
    }
    *out = number;
    return true;
}

json_t *sqs_with(json_t *object, const char *name, json_t *value)
{
    if (json_object_set_new_nocheck(object, name, value) != 0) {
        json_decref(object);
        return NULL;
    }
    return object;
}

json_t *sqs_with_ascii(json_t *object, const char *name, const char *text)
{
    return sqs_with(object, name, json_string_nocheck(text));
}

/* ---- names ---- */

static bool ends_with_slash(struct slice text)
{
    return text.len > 0 && text.data[text.len - 1] == '/';
}

json_t *sqs_url(const struct sqs_call *c, struct slice queue)
{
    return json_sprintf("%s/" SQS_ACCOUNT "/%.*s%s", http_base(c->call.http),
                        (int)queue.len, (const char *)queue.data,
                        ends_with_slash(queue) ? "/" : "");
}

const char *sqs_partition(const struct sqs_call *c)
{
    static const struct {
        const char *regions, *partition;
    } others[] = {{"cn-", "aws-cn"},         {"us-gov-", "aws-us-gov"},
                  {"us-iso-", "aws-iso"},    {"us-isob-", "aws-iso-b"},
                  {"eu-isoe-", "aws-iso-e"}, {"us-isof-", "aws-iso-f"},
                  {"eusc-", "aws-eusc"}};

    for (size_t i = 0; i < sizeof others / sizeof others[0]; i++) {
        if (strncmp(c->region, others[i].regions, strlen(others[i].regions)) == 0) {
            return others[i].partition;
        }
    }
    return "aws";
}

json_t *sqs_arn(const struct sqs_call *c, struct slice queue)
{
    if (c->arn_prefix.len > 0) {
        return json_sprintf("%.*s%.*s", (int)c->arn_prefix.len,
                            (const char *)c->arn_prefix.data, (int)queue.len,
                            (const char *)queue.data);
    }
    return json_sprintf("arn:%s:sqs:%s:" SQS_ACCOUNT ":%.*s", sqs_partition(c),
                        c->region, (int)queue.len, (const char *)queue.data);
}

/* Queue names may contain slashes. So the name follows the account (12 digits between two
 * slashes) if there is one, and otherwise the last slash. One slash at the end of a URL is
 * ignored, which is why sqs_url adds one to a name that ends with a slash. */
struct slice sqs_queue_of_url(struct slice url)
{
    uint32_t name = 0;

    if (url.len > 0 && url.data[0] != '/' &&
        memmem(url.data, url.len, "://", 3) == NULL) {
        return url;
    }
    url.len -= ends_with_slash(url);
    for (uint32_t i = 0; i < url.len; i++) {
        uint32_t digits = 0;

        if (url.data[i] != '/') {
            continue;
        }
        while (i + 1 + digits < url.len && url.data[i + 1 + digits] >= '0' &&
               url.data[i + 1 + digits] <= '9') {
            digits++;
        }
        if (digits == strlen(SQS_ACCOUNT) && i + 1 + digits < url.len &&
            url.data[i + 1 + digits] == '/') {
            name = i + digits + 2;
            break;
        }
        name = i + 1;
    }
    return slice_of(url.data + name, url.len - name);
}

/* "arn:PARTITION:sqs:REGION:ACCOUNT:NAME". The name may contain colons. */
struct slice sqs_queue_of_arn(struct slice arn)
{
    struct slice parts[5];
    uint32_t at = 0;

    for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++) {
        const uint32_t begin = at;

        while (at < arn.len && arn.data[at] > ' ' && arn.data[at] < 0x7f &&
               arn.data[at] != ':') {
            at++;
        }
        if (at >= arn.len || at >= ARN_PREFIX_MAX || arn.data[at] != ':') {
            return (struct slice){0};
        }
        parts[i] = slice_of(arn.data + begin, at - begin);
        at++;
    }
    return at < arn.len && slice_equal(parts[0], slice_text("arn")) &&
                   parts[1].len > 0 && slice_equal(parts[2], slice_text("sqs"))
               ? slice_of(arn.data + at, arn.len - at)
               : (struct slice){0};
}

bool sqs_is_fifo(struct slice queue)
{
    size_t len = strlen(SQS_FIFO);

    return queue.len > len && memcmp(queue.data + queue.len - len, SQS_FIFO, len) == 0;
}

void sqs_sequence(uint64_t id, char out[SEQUENCE_BYTES])
{
    /* Without a run of zeros, which would look like the account id. */
    const uint64_t first = UINT64_C(17849496460467696128);

    (void)snprintf(out, SEQUENCE_BYTES, "%" PRIu64, first + id);
}

void sqs_uuid(uint64_t high, uint64_t low, char out[UUID_BYTES])
{
    static const uint8_t groups[] = {4, 2, 2, 2, 6};
    const uint64_t number[2] = {htobe64(high), htobe64(low)};
    const uint8_t *at = (const uint8_t *)number;

    for (size_t i = 0; i < sizeof groups; at += groups[i++]) {
        if (i > 0) {
            *out++ = '-';
        }
        out += encoding_to_hex(slice_of(at, groups[i]), out);
    }
}
