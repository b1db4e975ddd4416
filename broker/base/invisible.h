/* invisible.h: characters that nobody sees: controls, byte order marks, no-break spaces,
 * spaces of no width.
 *
 * Editors and web pages leave them at the edges of names and values. There they are cut
 * off; where they stay, a message shows them as escapes, so that a wrong text does not
 * look right. */
#ifndef HF_BROKER_BASE_INVISIBLE_H
#define HF_BROKER_BASE_INVISIBLE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

/* The text without the spaces around it, whatever kind they are of; in place. */
char *invisible_trim(char *text);

/* The text with a plain space for each character that looks like one, and none around it; in
 * place. */
char *invisible_to_spaces(char *text);

/* Whether this character cannot be told from a plain space, or cannot be seen at all. */
bool invisible_includes(uint32_t c);

/* Has it a character that cannot be told from a space, or not be seen at all, or bytes
 * that are no UTF-8? A plain space is none of these. */
bool invisible_inside(const char *text);

/* True for a character that a terminal or a script acts on: a control, a line separator, or
 * a change of the writing direction. */
bool invisible_is_control(uint32_t c);

/* Write the text with such characters as \r, \x1b or \ufeff, and bytes that are no UTF-8
 * as \xff. */
void invisible_print(FILE *out, const char *text);

#endif
