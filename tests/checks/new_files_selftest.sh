#!/usr/bin/env bash
# new_files.sh must be able to fail: in a tree of one file it refuses each of these mistakes, and names it.
set -euo pipefail
cd "$(dirname "$0")/../.."
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
rc=0
for plant in 'proto/a.c|int  a;|clang-format -i proto/a.c' 'proto/a.h|int  a;|clang-format -i proto/a.h' \
    'proto/a.c|int a(int *p)\n{\n    return p == 0 ? *p : 0;\n}|core.NullDereference' \
    'tests/a.sh|#!/bin/sh\ncd /tmp|SC2164' 'tests/checks/older_files|proto/gone.c|names proto/gone.c'; do
    IFS='|' read -r file text words <<<"$plant"
    rm -rf "$folder/tree"
    mkdir -p "$folder"/tree/{proto,raftlog,broker,tests/checks}
    cp .clang-format .clang-tidy "$folder/tree/"
    : >"$folder/tree/tests/checks/older_files"
    printf "$text\n" >"$folder/tree/$file"
    if said=$(tests/checks/new_files.sh "$folder/tree" 2>&1) || [[ $said != *"$words"* ]]; then
        printf 'tests/checks/new_files.sh accepts %s: %s\n' "$plant" "$said" >&2
        rc=1
    fi
done

# The analyzer sees a file that the last release lacks, and the other checks also see one that has not changed since.
cd "$folder/tree"
mkdir tests/upgrade
cp "$OLDPWD/tests/checks/new_files.sh" tests/checks/
echo '0.0.0 HEAD 1' >tests/upgrade/releases
printf 'void b(int i)\n{\n    while (i < 1) {\n    }\n}\n' >proto/b.c
git init -q && git add . && git -c user.name=test -c user.email=test@example.com commit -qm release
printf 'int a(int *p)\n{\n    return p == 0 ? *p : 0;\n}\n' >proto/a.c
said=$(BUILD=${BUILD:-$OLDPWD/build} tests/checks/new_files.sh --analyze-changed 2>&1) || true
[[ $said == *infinite-loop*core.NullDereference* ]] || { echo "--analyze-changed misses a mistake: $said" >&2; rc=1; }
cp proto/b.c proto/a.c
said=$(BUILD=${BUILD:-$OLDPWD/build} tests/checks/new_files.sh --quick 2>&1) || true
[[ $said == *a.c*infinite-loop* ]] || { echo "--quick misses a mistake: $said" >&2; rc=1; }
exit $rc
