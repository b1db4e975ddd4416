/* commands.c: see commands.h. */
#include "broker/gateway/doors/beanstalk/commands.h"

#include "broker/gateway/codec/encode.h"
#include "broker/gateway/doors/beanstalk/tube.h"

#include <stdlib.h>
#include <string.h>

static const struct command commands[] = {
    {"put", "nnnn", COUNTED_put, true, beanstalk_put},
    {"use", "t", COUNTED_use, false, beanstalk_use},
    {"reserve", "", COUNTED_reserve, false, beanstalk_reserve},
    {"reserve-with-timeout", "n", COUNTED_reserve_with_timeout, false,
     beanstalk_reserve_with_timeout},
    {"reserve-job", "j", COUNTED, false, beanstalk_reserve_job},
    {"delete", "j", COUNTED_delete, false, beanstalk_delete},
    {"release", "jnn", COUNTED_release, false, beanstalk_release},
    {"bury", "jn", COUNTED_bury, false, beanstalk_bury},
    {"touch", "j", COUNTED_touch, false, beanstalk_touch},
    {"watch", "t", COUNTED_watch, false, beanstalk_watch},
    {"ignore", "t", COUNTED_ignore, false, beanstalk_ignore},
    {"peek", "j", COUNTED_peek, false, beanstalk_peek},
    {"peek-ready", "", COUNTED_peek_ready, false, beanstalk_peek_ready},
    {"peek-delayed", "", COUNTED_peek_delayed, false, beanstalk_peek_delayed},
    {"peek-buried", "", COUNTED_peek_buried, false, beanstalk_peek_buried},
    {"kick", "j", COUNTED_kick, false, beanstalk_kick},
    {"kick-job", "j", COUNTED, false, beanstalk_kick_job},
    {"stats", "", COUNTED_stats, false, beanstalk_stats},
    {"stats-job", "j", COUNTED_stats_job, false, beanstalk_stats_job},
    {"stats-tube", "t", COUNTED_stats_tube, false, beanstalk_stats_tube},
    {"list-tubes", "", COUNTED_list_tubes, false, beanstalk_list_tubes},
    {"list-tube-used", "", COUNTED_list_tube_used, false, beanstalk_list_tube_used},
    {"list-tubes-watched", "", COUNTED_list_tubes_watched, false,
     beanstalk_list_tubes_watched},
    {"pause-tube", "tn", COUNTED_pause_tube, false, beanstalk_pause_tube},
    {"quit", "", COUNTED, false, NULL},
    /* Headers of a pushed message and of a web page's request, whose bodies must not be run as
     * commands. Host would not do, because a page can make that line too long to be read. */
    {"Holdfast-Delivery:", "n", COUNTED, false, NULL},
    {"Accept-Encoding:", "*", COUNTED, false, NULL},
};

static const struct command *command_named(struct slice name)
{
    for (size_t i = 0; i < sizeof commands / sizeof commands[0]; i++) {
        if (slice_equal(name, slice_text(commands[i].name))) {
            return &commands[i];
        }
    }
    return NULL;
}

/* The word at the beginning, up to a space; the rest begins behind it. */
static struct slice take_word(struct slice *line)
{
    const uint8_t *space = line->len > 0 ? memchr(line->data, ' ', line->len) : NULL;
    struct slice word =
        slice_of(line->data, space != NULL ? (size_t)(space - line->data) : line->len);

    *line = space != NULL ? slice_of(space + 1, line->len - word.len - 1)
                          : (struct slice){0};
    return word;
}

const struct command *beanstalk_command_read(struct slice line, struct words *words,
                                             const char **refusal)
{
    const struct command *command = command_named(take_word(&line));
    unsigned numbers = 0;

    *refusal = "UNKNOWN_COMMAND";
    if (command == NULL || command->words[0] == '*') { /* the star takes any words */
        return command;
    }
    *refusal = "BAD_FORMAT";
    for (const char *kind = command->words; *kind != '\0'; kind++) {
        uint64_t *number = &words->numbers[numbers];
        struct slice word = take_word(&line);

        /* beanstalkd skips extra spaces, except before a name that ends the line. */
        while (word.len == 0 && line.data != NULL &&
               (*kind != 't' || kind[1] != '\0')) {
            word = take_word(&line);
        }
        if (*kind != 't') {
            numbers++;
            if (!unsigned_read(word, number) ||
                (*kind == 'n' && *number > UINT32_MAX)) {
                return NULL;
            }
        } else if (word.data != NULL && beanstalk_tube_is_name(word)) {
            memcpy(words->tube, word.data, word.len);
        } else {
            return NULL;
        }
    }
    return line.data == NULL ? command : NULL;
}

bool beanstalk_commands_begin(struct connection *c)
{
    memcpy(c->used, DEFAULT_TUBE, sizeof DEFAULT_TUBE);
    c->watched = calloc(1, sizeof *c->watched);
    if (c->watched == NULL) {
        return false;
    }
    memcpy(c->watched[0], DEFAULT_TUBE, sizeof DEFAULT_TUBE);
    c->watched_count = 1;
    return true;
}
