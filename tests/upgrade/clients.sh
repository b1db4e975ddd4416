#!/usr/bin/env bash
# A program written for an earlier release needs no change: its source compiles with the
# header of today, its binary finds all structures and numbers as they were.
#
# usage: HOLDFAST_RELEASE=VERSION HOLDFAST_RELEASE_LEVEL=N tests/upgrade/clients.sh BUILD CC
#
# Compares the headers, compiles the examples of the release in both ways, and runs
# upgrade_clients with them. Needs released.sh to have run.
set -euo pipefail
root=$(cd "$(dirname "$0")/../.." && pwd)
build=$(cd "$1" && pwd) cc=$2
released=$build/released/$HOLDFAST_RELEASE
then=$released/source
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# Sizes of all structures, and all numbers, that the released header names.
{
    printf '#include "holdfast.h"\n#include <stdio.h>\nint main(void)\n{\n'
    sed -n 's/^struct \(hf_[a-z_]*\) {$/    printf("sizeof \1 %zu\\n", sizeof(struct \1));/p' "$then/proto/holdfast.h"
    grep -oE '\bHF_[A-Z_]+\b' "$then/proto/holdfast.h" | grep -vxE 'HF_(API|PROTO_STATUS_H)' | sort -u |
        sed 's/.*/    printf("& %d\\n", (int)&);/'
    printf '    return 0;\n}\n'
} >"$work/layout.c"
"$cc" -I "$then/proto" "$work/layout.c" -o "$work/layout_then"
"$cc" -I "$root/proto" "$work/layout.c" -o "$work/layout_now"
"$work/layout_then" >"$work/then.txt"
"$work/layout_now" >"$work/now.txt"
[ "$(wc -l <"$work/then.txt")" -gt 100 ] || { echo "clients: holdfast.h was not understood" >&2; exit 1; }
diff "$work/then.txt" "$work/now.txt" ||
    { echo "clients: holdfast.h breaks programs compiled with release $HOLDFAST_RELEASE" >&2; exit 1; }

mkdir "$work/source" "$work/binary"
for example in "$then"/docs/examples/*.c; do
    name=$(basename "$example" .c)
    "$cc" -std=gnu11 -Wall -Wextra -Werror -I "$root/proto" "$example" \
        -L "$build" -lholdfast -Wl,-rpath,"$build" -o "$work/source/$name"
    "$cc" -std=gnu11 -I "$then/proto" "$example" -L "$released" -lholdfast -o "$work/binary/$name"
done
# The test compares all queues and ids of two versions. A RocketMQ topic has a history in place of the gateway's own
# queues from level 8 on, so it cannot be part of that.
WITHOUT_ROCKETMQ=1 LEVEL=$HOLDFAST_RELEASE_LEVEL "$build/upgrade_clients" "$work"
