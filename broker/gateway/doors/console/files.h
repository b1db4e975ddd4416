/* files.h: the files of the page, as the build puts them into the program. */
#ifndef HF_BROKER_GATEWAY_DOORS_CONSOLE_FILES_H
#define HF_BROKER_GATEWAY_DOORS_CONSOLE_FILES_H

#include <stddef.h>

struct console_file {
    const char *name;
    const unsigned char *data;
    size_t len;
};

/* The last one has no name. */
extern const struct console_file console_files[];

#endif
