/* mns_document.h: the texts of MNS that both its door and push delivery write: ids, digests,
 * and the notice that says where a published message comes from. */
#ifndef HF_BROKER_GATEWAY_CODEC_MNS_DOCUMENT_H
#define HF_BROKER_GATEWAY_CODEC_MNS_DOCUMENT_H

#include "broker/message/view.h"

#define MNS_VERSION "2015-06-06"
#define MNS_OWNER                                                                      \
    "holdfast" /* of every topic and subscription: there are no accounts */

/* Begin a document: `name` is its root, with the namespace that clients look for. */
void mns_open(struct op_buffer *body, const char *name);

/* Each writes 32 upper-case hexadecimal digits. */
#define MNS_ID_BYTES 33u
void mns_id(struct message_id id, char out[MNS_ID_BYTES]);
void mns_request_id(char out[MNS_ID_BYTES]);
void mns_md5(struct slice text, char out[MNS_ID_BYTES]);

enum notice_format { NOTICE_SIMPLIFIED, NOTICE_XML, NOTICE_JSON };

struct notice {
    enum notice_format format;
    struct slice topic;
    struct slice subscription; /* its name */
};

/* From the value of NotifyContentFormat. */
enum notice_format mns_notice_format(struct slice name);
/* From what the cluster reports with a message. Missing names are empty. */
void mns_notice_read(struct slice reported, struct notice *out);
/* Append a notice in XML or JSON, with the body and tag of `view`. When memory is short,
 * out->failed or arena->failed is set. */
void mns_notice_append(const struct notice *notice, const struct op_message *m,
                       const struct message_view *view, struct arena *arena,
                       struct op_buffer *out);
/* The id that the publisher was given; that of the message if it was not published. */
struct message_id mns_notice_id(const struct op_message *m);

#endif
