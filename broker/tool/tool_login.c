/* tool_login.c: who the tool says it is: --user with a password, or a token; and reading
 * secrets from files and people. */
#include "broker/tool/tool_login.h"
#include "broker/base/text_input.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <termios.h>
#include <unistd.h>

int tool_read_secret(const struct tool *t, const char *flag, const char *path,
                     char text[TOOL_SECRET])
{
    FILE *file = strcmp(path, "-") == 0 ? stdin : fopen(path, "re");
    struct text_input input;
    int rc = TOOL_DONE;

    if (file == NULL) {
        return tool_usage(t, "--%s %s: %s", flag, path, strerror(errno));
    }
    if (!text_secret_read(file, text, TOOL_SECRET, &input)) {
        rc = tool_usage(t, "--%s %s: %s: %s", flag, path, input.why, input.remedy);
    }
    if (file != stdin) {
        fclose(file);
    }
    return rc;
}

int tool_ask_secret(const struct tool *t, const char *what, char text[TOOL_SECRET])
{
    FILE *tty = fopen("/dev/tty", "r+e");
    struct termios shown;
    struct termios hidden;
    struct text_input input;
    bool good;

    if (tty == NULL || tcgetattr(fileno(tty), &shown) != 0) {
        if (tty != NULL) {
            fclose(tty);
        }
        return tool_usage(t, "cannot prompt for %s without a terminal: use a "
                             "password file",
                          what);
    }
    hidden = shown;
    hidden.c_lflag &= (tcflag_t)~ECHO;
    /* Before the question: this drops what was typed, and would drop a quick answer. */
    (void)tcsetattr(fileno(tty), TCSAFLUSH, &hidden);
    fprintf(tty, "%s: ", what);
    fflush(tty);
    good = text_secret_read(tty, text, TOOL_SECRET, &input);
    (void)tcsetattr(fileno(tty), TCSAFLUSH, &shown);
    fputc('\n', tty);
    fclose(tty);
    return good ? TOOL_DONE : tool_usage(t, "%s: nothing was entered", what);
}

/* From the environment, if it is there. */
static bool take_environment(const char *name, char text[TOOL_SECRET])
{
    const char *value = getenv(name);

    if (value == NULL || value[0] == '\0') {
        return false;
    }
    snprintf(text, TOOL_SECRET, "%s", value);
    return true;
}

int tool_read_login(struct tool *t)
{
    const char *password_file = tool_flag(t, "password-file");
    const char *token_file = tool_flag(t, "token-file");
    const char *user = tool_flag(t, "user");

    if (token_file != NULL) {
        if (user != NULL || password_file != NULL) {
            return tool_usage(t, "--token-file and --user cannot be used together");
        }
        return tool_read_secret(t, "token-file", token_file, t->token);
    }
    if (user == NULL && take_environment("HOLDFAST_TOKEN", t->token)) {
        t->token[strcspn(t->token, "\r\n")] = '\0'; /* as in a file, from which it often comes */
        return TOOL_DONE;
    }
    t->user = user != NULL ? user : getenv("HOLDFAST_USER");
    if (t->user == NULL || t->user[0] == '\0') {
        t->user = NULL;
        return password_file == NULL
                   ? TOOL_DONE
                   : tool_usage(t, "--password-file requires --user or HOLDFAST_USER");
    }
    if (password_file != NULL) {
        return tool_read_secret(t, "password-file", password_file, t->password);
    }
    if (take_environment("HOLDFAST_PASSWORD", t->password)) {
        return TOOL_DONE;
    }
    return tool_ask_secret(t, "password", t->password);
}
