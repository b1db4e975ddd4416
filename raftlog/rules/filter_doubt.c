/* filter_doubt.c: see filter_doubt.h. */
#include "raftlog/rules/filter_doubt.h"

#include <string.h>
#include <strings.h>

bool filter_has_wrong_operator(const char *filter)
{
    const char *at = filter;

    while ((at = strchr(at, '|')) != NULL) {
        if (at[1] != '|') {
            return true;
        }
        at += 2;
    }
    return strstr(filter, "&&") != NULL || strstr(filter, " & ") != NULL ||
           strstr(filter, ", ") != NULL;
}

static bool has_operator_word(const char *filter)
{
    static const char *const words[] = {" or ", " and ", " not "};

    for (const char *at = filter; *at != '\0'; at++) {
        for (size_t i = 0; i < sizeof words / sizeof *words; i++) {
            if (strncasecmp(at, words[i], strlen(words[i])) == 0) {
                return true;
            }
        }
    }
    return strncmp(filter, "NOT ", 4) == 0;
}

const char *filter_doubt(const char *filter)
{
    const char *comma = strchr(filter, ',');

    if (strpbrk(filter, "=<>") != NULL) {
        return "the filter is read as one tag; to filter by attributes, use 'topic "
               "subscribe' with --where \"region = 'eu'\"";
    }
    if (filter_has_wrong_operator(filter) || has_operator_word(filter) ||
        (comma != NULL && (comma[1] < '0' || comma[1] > '9'))) {
        return "the filter is read as one tag; separate tags with ||";
    }
    if ((strchr(filter, '*') != NULL && filter[strspn(filter, " *")] != '\0') ||
        strstr(filter, ".#") != NULL) {
        return "a filter matches whole tags and has no wildcards; list the tags, as in "
               "a || b";
    }
    return NULL;
}
