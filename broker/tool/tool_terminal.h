/* tool_terminal.h: a stdout that can still be written when the terminal is closed.
 *
 * A write to a closed terminal fails. A worker's command that has done its work and prints
 * "done" would end with an error, and its message would be worked on again. So stdout
 * becomes a pseudo-terminal of this process, and a thread copies it to the real terminal
 * for as long as that exists. Files and pipes are left alone: output to them may be the
 * work itself, and a command must learn that it was lost. */
#ifndef HF_BROKER_TOOL_TERMINAL_H
#define HF_BROKER_TOOL_TERMINAL_H

struct terminal_relay;

/* Block signals first: the thread inherits the mask. Gives a relay to close. NULL: stdout
 * is unchanged, because it is no terminal or the system refuses. */
struct terminal_relay *terminal_relay_open(void);

/* Copy what is left, and make stdout the real terminal again, unless that is closed: then
 * output is dropped. Accepts NULL. */
void terminal_relay_close(struct terminal_relay *relay);

#endif
