/* text_input.h: text as people and editors save it, cut into lines.
 *
 * The one place that reads lines: of the configuration, of secrets, of transactions and of
 * `send --lines`. So a file means the same in each of them, whatever program saved it:
 *
 *   LF, CR LF                      end a line
 *   a UTF-8 byte order mark        is left out at the beginning of a line: of the first, or
 *                                  of others when files were put together
 *   CR in a text without any LF    ends a line, as on old Macs; where a CR may belong to
 *                                  a message (cr_is_text) the text is refused
 *   UTF-16, UTF-32                 are refused: by their mark, or by their zero bytes when
 *                                  the text begins with letters of ours
 *
 * Everything else is left as it is, zero bytes too. A secret is never altered but for its
 * line end: there a mark is text, and text_secret_doubt tells what may be a mistake. */
#ifndef HF_BROKER_BASE_TEXT_INPUT_H
#define HF_BROKER_BASE_TEXT_INPUT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

enum text_next {
    TEXT_LINE,   /* *line is the next one */
    TEXT_MORE,   /* its end is not there yet */
    TEXT_END,    /* there is none left */
    TEXT_REFUSED /* why and remedy say it */
};

struct text_line {
    const char *at; /* borrows from the data */
    size_t len;     /* without its end */
    size_t taken;   /* of the data, its end included */
};

/* All zero at first. */
struct text_input {
    bool exact;        /* set by the caller: only LF has a meaning */
    bool cr_is_text;   /* set by the caller: see above */
    bool mark_is_text; /* set by the caller: see above */
    bool cr_ends;      /* this text has no other line ends */
    uint64_t number;   /* of the last line, from 1 */
    const char *why;   /* phrases without a full stop */
    const char *remedy;
};

/* The first line of what is there and was not yet taken. at_end: nothing will come after
 * it. */
enum text_next text_input_next(struct text_input *t, const char *data, size_t len,
                               bool at_end, struct text_line *line);

/* A password or token: the first line of `in`, as it stands. What follows is left there: on
 * stdin it may be a message. False: t->why and t->remedy say it. */
bool text_secret_read(FILE *in, char *secret, size_t size, struct text_input *t);
/* What at the edges of a secret may have come in by mistake, as "it is in quotes"; or
 * NULL. */
const char *text_secret_doubt(const char *secret);

/* ---- a whole file ---- */

struct text_file {
    struct text_input input; /* its number is that of the last line */
    char *data;
    size_t len;
    size_t taken;
};

/* Read all of it, up to `limit` bytes. False: input.why and input.remedy say it; done is
 * needed in any case. */
bool text_file_read(struct text_file *f, FILE *in, size_t limit);
/* The next line, ended by a zero, until done. NULL: there is none, or it is refused
 * (input.why is not NULL). */
char *text_file_line(struct text_file *f, size_t *len);
void text_file_done(struct text_file *f);

#endif
