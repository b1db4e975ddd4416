/* networks.c: see networks.h. */
#include "broker/base/networks.h"

#include <arpa/inet.h>
#include <stdlib.h>
#include <string.h>

#define SEPARATORS ", \t"

/* IPv4 is kept in its IPv6 form. */
struct network {
    uint8_t address[16];
    unsigned bits;
};

static bool parse(struct slice entry, struct network *out)
{
    char text[INET6_ADDRSTRLEN + 4];
    char *length;
    unsigned skipped = 0;

    if (entry.len >= sizeof text) {
        return false;
    }
    memcpy(text, entry.data, entry.len);
    text[entry.len] = '\0';
    length = strchr(text, '/');
    if (length != NULL) {
        *length++ = '\0';
    }
    *out = (struct network){.address = {[10] = 0xff, [11] = 0xff}, .bits = 128};
    if (inet_pton(AF_INET, text, out->address + 12) == 1) {
        skipped = 96;
    } else if (inet_pton(AF_INET6, text, out->address) != 1) {
        return false;
    }
    if (length != NULL) {
        size_t digits = strspn(length, "0123456789");

        if (digits == 0 || digits > 3 || length[digits] != '\0') {
            return false;
        }
        out->bits = skipped + (unsigned)strtoul(length, NULL, 10);
    }
    return out->bits <= 128;
}

static bool covers(const struct network *n, const uint8_t address[16])
{
    unsigned whole = n->bits / 8;
    unsigned rest = n->bits % 8;

    return memcmp(n->address, address, whole) == 0 &&
           (rest == 0 || (n->address[whole] ^ address[whole]) >> (8 - rest) == 0);
}

/* Take the next entry off the list. False: there is none. */
static bool next_entry(const char **list, struct slice *entry)
{
    *list += strspn(*list, SEPARATORS);
    *entry = slice_of(*list, strcspn(*list, SEPARATORS));
    *list += entry->len;
    return entry->len > 0;
}

struct slice networks_first_invalid(const char *list)
{
    struct network network;
    struct slice entry;

    while (next_entry(&list, &entry) && parse(entry, &network)) {
    }
    return entry;
}

static bool search(const char *list, const char *host, unsigned bits_min)
{
    struct network wanted;
    struct network network;
    struct slice entry;

    if (strchr(host, '/') != NULL || !parse(slice_text(host), &wanted)) {
        return false;
    }
    while (next_entry(&list, &entry)) {
        if (parse(entry, &network) && network.bits >= bits_min &&
            covers(&network, wanted.address)) {
            return true;
        }
    }
    return false;
}

bool networks_contain(const char *list, const char *host)
{
    return search(list, host, 0);
}

bool networks_name(const char *list, const char *host)
{
    return search(list, host, 128);
}
