/* directory.h: removing a temporary directory. */
#ifndef HF_BROKER_BASE_DIRECTORY_H
#define HF_BROKER_BASE_DIRECTORY_H

#include <stdbool.h>

/* Remove it with all that it holds, without following links. True: it does not exist
 * any more. */
bool directory_remove(const char *path);

#endif
