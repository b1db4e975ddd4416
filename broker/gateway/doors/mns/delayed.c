/* delayed.c: see delayed.h. */
#include "broker/gateway/doors/mns/delayed.h"

#include "broker/gateway/codec/encode.h"
#include "proto/bytes.h"

#define PREFIX       "delayed-"
#define PREFIX_BYTES (sizeof PREFIX - 1)
#define TEXT_BYTES   (PREFIX_BYTES + MNS_ID_BYTES - 1)

void mns_delayed_write(struct message_id id, struct op_buffer *body)
{
    char text[TEXT_BYTES + 1] = PREFIX;

    mns_id(id, text + PREFIX_BYTES);
    xml_text(body, "ReceiptHandle", slice_text(text));
}

bool mns_delayed_read(struct mns_call *c, struct slice text, struct message_id *out)
{
    struct slice id;

    if (text.len != TEXT_BYTES || memcmp(text.data, PREFIX, PREFIX_BYTES) != 0 ||
        !hex_read(slice_of(text.data + PREFIX_BYTES, text.len - PREFIX_BYTES),
                  c->call.arena, &id)) {
        return false;
    }
    *out = (struct message_id){.high = bytes_get_u64(id.data),
                               .low = bytes_get_u64(id.data + 8)};
    return true;
}

void mns_delayed_refusal(const struct op_error *error, struct mns_refusal *out)
{
    if (error->state != 0) {
        (void)mns_fault_set(out, MNS_FAULT_MESSAGE_MISSING,
                            "the message is no longer delayed");
    } else {
        (void)mns_fault_from(out, error);
    }
}
