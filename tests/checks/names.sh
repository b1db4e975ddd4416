#!/usr/bin/env bash
# Refuse a name that two of the product's libraries export. Tests link these libraries together, and the linker takes
# the first definition in an archive without a warning, whatever its arguments are.
#
# usage: tests/checks/names.sh ARCHIVE...
set -euo pipefail
nm --print-file-name --extern-only --defined-only "$@" | awk '
    NF == 3 && $2 ~ /^[BDRT]$/ && $NF !~ /^__odr_asan/ {
        place = $1
        sub(/.*\//, "", place)
        sub(/:[0-9a-f]*$/, "", place)
        if ($NF in first) { print "names: " $NF " is defined in " first[$NF] " and in " place; bad = 1 }
        first[$NF] = place
        count++
    }
    END {
        if (count == 0) { print "names: the libraries export nothing"; bad = 1 }
        exit bad
    }' >&2
