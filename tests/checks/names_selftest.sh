#!/usr/bin/env bash
# names.sh must be able to fail: it refuses a function that two archives export, and accepts a static one.
set -euo pipefail
names=$(realpath "$(dirname "$0")/names.sh")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
archive() { cc -c -x c -o "$1.o" - <<<"$2" && ar rc "$1.a" "$1.o"; }
archive one 'int twice(void) { return 1; }'
archive two 'int twice(int a) { return a; }'
archive private 'static int twice(void) { return 1; } int once(void) { return twice(); }'
"$names" one.a private.a
if output=$("$names" one.a two.a 2>&1) || [[ $output != *'twice is defined in one.a:one.o and in two.a:two.o'* ]]; then
    echo "names.sh accepts a name that is defined twice: $output" >&2
    exit 1
fi
