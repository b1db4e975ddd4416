#!/usr/bin/env bash
# Print which numbers are free for something new on the wire or in the store. A number that was used once is never used
# again, so one that goes leaves its row behind. See docs/changing.md.
#
# usage: tests/checks/numbers.sh
set -euo pipefail
cd "$(dirname "$0")/../.."

# free WHAT FILE LIST LAST: the numbers up to LAST that the X list has no row for.
free()
{
    sed -n "/^#define $3(X)/,/[^\\\\]\$/p" "$2" | grep -oE '^ *X\([A-Za-z_0-9]+, *-?[0-9]+' | grep -oE '[0-9]+$' |
        awk -v what="$1" -v last="$4" '
            { taken[$1] = 1 }
            END {
                if (NR == 0) { print "numbers: no rows found for " what >"/dev/stderr"; exit 1 }
                for (i = 1; i <= last + 1; i++) {
                    if (i <= last && !(i in taken)) { if (!first) first = i; continue }
                    if (first) text = text " " (first < i - 1 ? first "-" i - 1 : first)
                    first = 0
                }
                printf "%-18s%s\n", what, text == "" ? " none" : text
            }'
}

proto/spec/generate --numbers
free 'queue attributes' proto/queue_attributes.h QUEUE_ATTRIBUTE_MAP 99
