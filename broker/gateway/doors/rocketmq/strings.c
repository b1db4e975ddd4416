/* strings.c: see strings.h. */
#include "broker/gateway/doors/rocketmq/strings.h"

#include "raftlog/rules/protobuf.h"
#include "broker/message/text.h"

/* The fields for which RocketMQ has an error code. No field name: any field. */
static const struct {
    const ProtobufCMessageDescriptor *type;
    const char *field;
    enum code code;
    const char *what;
} known[] = {
    {&rmq__properties__descriptor, "tag", CODE_ILLEGAL_TAG, "the tag"},
    {&rmq__properties__descriptor, "keys", CODE_ILLEGAL_KEY, "a key"},
    {&rmq__properties__descriptor, "group", CODE_ILLEGAL_MESSAGE_GROUP,
     "the message group"},
    {&rmq__properties__descriptor, "message_id", CODE_ILLEGAL_MESSAGE_ID,
     "the message id"},
    {&rmq__message__user_entry__descriptor, NULL, CODE_ILLEGAL_PROPERTY, "a property"},
    {&rmq__filter__descriptor, NULL, CODE_ILLEGAL_FILTER, "the filter"},
};

struct finding {
    const ProtobufCMessageDescriptor *type;
    const char *field; /* NULL: a field has the number 0. */
};

/* Recursion follows rocketmq.proto, in which no message contains itself. */
static bool find_invalid(const ProtobufCMessageDescriptor *type, struct slice encoded,
                         struct finding *out)
{
    struct wire_field field;

    while (wire_field_next(&encoded, &field)) {
        const ProtobufCFieldDescriptor *f =
            field.bytes.len > 0
                ? protobuf_c_message_descriptor_get_field(type, field.number)
                : NULL;

        if (field.number == 0) {
            *out = (struct finding){type, NULL};
            return true;
        }
        if (f == NULL) {
            continue;
        }
        if (f->type == PROTOBUF_C_TYPE_STRING && !text_fits(TEXT_NO_NUL, field.bytes)) {
            *out = (struct finding){type, f->name};
            return true;
        }
        if (f->type == PROTOBUF_C_TYPE_MESSAGE &&
            find_invalid(f->descriptor, field.bytes, out)) {
            return true;
        }
    }
    return false;
}

bool rocketmq_strings_valid(const ProtobufCMessageDescriptor *type,
                            struct slice encoded)
{
    struct finding finding;

    return !find_invalid(type, encoded, &finding);
}

bool rocketmq_strings_check(struct rocketmq_call *c)
{
    static const char rule[] = "must be valid UTF-8 without a NUL character";
    struct finding found;

    if (!find_invalid(c->input->descriptor,
                      slice_of(c->grpc->message.data, c->grpc->message.len), &found)) {
        return true;
    }
    if (found.field == NULL) {
        rocketmq_refuse(c, CODE_BAD_REQUEST, "a field of a %s has the invalid number 0",
                        found.type->short_name);
        return false;
    }
    for (size_t i = 0; i < sizeof known / sizeof known[0]; i++) {
        if (known[i].type == found.type &&
            (known[i].field == NULL || strcmp(known[i].field, found.field) == 0)) {
            rocketmq_refuse(c, known[i].code, "%s %s", known[i].what, rule);
            return false;
        }
    }
    rocketmq_refuse(c, CODE_BAD_REQUEST, "the %s of a %s %s", found.field,
                    found.type->short_name, rule);
    return false;
}
