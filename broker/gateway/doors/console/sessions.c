/* sessions.c: see sessions.h. */
#include "broker/gateway/doors/console/sessions.h"

#include "proto/clock.h"
#include "proto/secret.h"

#include <string.h>

struct session *console_session_begin(struct sessions *s)
{
    struct session *place = &s->list[0];
    uint8_t random[32];

    for (unsigned i = 1; i < SESSIONS; i++) {
        if (s->list[i].login[0] == '\0' ||
            (place->login[0] != '\0' && s->list[i].used_ms < place->used_ms)) {
            place = &s->list[i];
        }
    }
    if (!secret_random(random, sizeof random)) {
        return NULL;
    }
    console_session_end(place);
    (void)encoding_to_hex(slice_of(random, 16), place->id);
    (void)encoding_to_hex(slice_of(random + 16, 16), place->code);
    place->used_ms = clock_mono_ms();
    return place;
}

struct session *console_session_find(struct sessions *s, const char *id)
{
    int64_t now_ms = clock_mono_ms();

    for (unsigned i = 0; i < SESSIONS; i++) {
        struct session *one = &s->list[i];

        if (one->login[0] == '\0' || strlen(id) != SESSION_TEXT - 1 ||
            !secret_equal((const uint8_t *)id, (const uint8_t *)one->id,
                          SESSION_TEXT - 1)) {
            continue;
        }
        if (now_ms - one->used_ms > SESSION_IDLE_MS) {
            console_session_end(one);
            return NULL;
        }
        one->used_ms = now_ms;
        return one;
    }
    return NULL;
}

void console_session_end(struct session *session)
{
    secret_wipe(session, sizeof *session);
}
