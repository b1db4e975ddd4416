/* push_settings.h: the settings of a push target. They travel and are stored as a msgpack
 * map by name, and are shared by the state machine, the gateway and the CLI. */
#ifndef HF_PROTO_PUSH_SETTINGS_H
#define HF_PROTO_PUSH_SETTINGS_H

#include "proto/limits.h"
#include "proto/op.h"

#define PUSH_TIMEOUT_MS   30000
#define PUSH_MAX_INFLIGHT 16 /* replaces a queue's max_inflight of 0 */
/* The longest result of push_settings_pack. */
#define PUSH_SETTINGS_BYTES (LIMIT_PUSH_URL + 2 * LIMIT_PUSH_TEXT + 128)

enum push_setting_type { PUSH_TEXT, PUSH_DURATION, PUSH_BOOL };

/* X(name, type). A new setting needs a new cluster level. */
#define PUSH_SETTING_MAP(X)                                                            \
    X(url, PUSH_TEXT)                                                                  \
    X(timeout, PUSH_DURATION)                                                          \
    X(format, PUSH_TEXT)                                                               \
    X(content_type, PUSH_TEXT)                                                         \
    X(reject_on, PUSH_TEXT)                                                            \
    X(breaker, PUSH_BOOL)                                                              \
    X(unsigned, PUSH_BOOL)

enum push_setting {
#define X(name, type) PUSH_SETTING_##name,
    PUSH_SETTING_MAP(X)
#undef X
        PUSH_SETTINGS
};

struct push_setting_info {
    const char *name;
    enum push_setting_type type;
};

enum push_format {
    PUSH_FORMAT_RAW,
    PUSH_FORMAT_CLOUDEVENTS,
    PUSH_FORMAT_MNS_XML,
    PUSH_FORMAT_MNS_JSON,
    PUSH_FORMAT_MNS_SIMPLIFIED
};

struct push_settings {
    char url[LIMIT_PUSH_URL + 1];
    int64_t timeout_ms;
    enum push_format format;
    char content_type[LIMIT_PUSH_TEXT + 1]; /* "" = application/json */
    char reject_on[LIMIT_PUSH_TEXT + 1];
    bool breaker;
    bool is_unsigned;
};

const struct push_setting_info *push_setting_info(enum push_setting setting);
/* PUSH_SETTINGS if there is none of this name. */
enum push_setting push_setting_find(struct slice name);
const char *push_format_name(enum push_format format);

/* The defaults; `url` is empty. */
void push_settings_init(struct push_settings *s);

/* Change the settings that the map names; nil restores the default. Returns NULL, or a
 * sentence that says what is wrong and quotes no value. Then *element is the setting at fault
 * or "attributes", and `s` may be partly changed. The result must have a `url`. */
const char *push_settings_change(struct push_settings *s, struct slice attributes,
                                 const char **element);

/* Read the settings of a listed target. False: they are from a later release. */
bool push_settings_read(struct slice attributes, struct push_settings *out);

/* Append all settings as a map. Equal settings give equal bytes. */
void push_settings_pack(const struct push_settings *s, struct op_buffer *out);

/* Is this a short media type in printable ASCII, such as "text/plain; charset=utf-8"? */
bool push_is_media_type(struct slice text);

/* Is this HTTP status in `reject_on`? */
bool push_settings_rejects(const struct push_settings *s, unsigned status);

/* Does a target's last error still tell why messages wait? A gateway reports a lasting error
 * about once a minute at least, and nothing clears it afterwards. */
static inline bool push_error_is_recent(int64_t error_ms, int64_t changed_ms,
                                        int64_t now_ms)
{
    return error_ms != 0 && error_ms >= changed_ms && now_ms - error_ms < 90000;
}

#endif
