#!/usr/bin/env bash
# Refuse a new source that is not laid out by .clang-format, or in which the checks of .clang-tidy find a mistake; and
# any script with a warning of shellcheck.
#
# New is each .c and .h that tests/checks/older_files does not name, but for generated ones (*.gen.*).
# Where clang-tidy is wrong, a comment above the line says
# so: /* NOLINTNEXTLINE(check): why */.
#
# clang-format 14 and 19 (Debian 12 and 13) agree but for two things: a macro that is a list in braces, and an operator
# behind a cast. Write those otherwise, or put them between /* clang-format off */ and /* clang-format on */.
#
# usage: tests/checks/new_files.sh [--analyze-changed | --quick] [ROOT]
#
# --analyze-changed runs the static analyzer, which takes most of the time, only on files that have changed since the last
# release. The other checks run on every new file. --quick leaves the analyzer out, and runs the other checks of
# clang-tidy only on the changed files. Needs a configured build folder: build, or $BUILD.
set -euo pipefail
home=$(cd "$(dirname "$0")/../.." && pwd)
build=$(realpath "${BUILD:-$home/build}")
release="" mode=""
case ${1:-} in
    --analyze-changed|--quick) mode=$1 release=$(awk 'END { print $2 }' "$home/tests/upgrade/releases"); shift ;;
esac
cd "${1:-$home}"

bad=0
refuse() { printf 'new files: %s\n' "$*" >&2; bad=1; }

for tool in clang-format clang-tidy shellcheck; do
    command -v $tool >/dev/null || { refuse "$tool is not installed: deploy/packages --all-tests"; exit 1; }
done
[ -r "$build/compile_commands.json" ] || { refuse "$build is not configured: cmake -S . -B build"; exit 1; }

older=$(sed '/^#/d' tests/checks/older_files)
for file in $older; do
    [ -e "$file" ] || refuse "tests/checks/older_files names $file, which is gone: write its new name, or take the line out"
done

mapfile -t new < <(find proto raftlog broker tests -name '*.[ch]' ! -name '*.gen.[ch]' | grep -vxF "$older" | sort)
if [ ${#new[@]} -gt 0 ] && ! clang-format --dry-run -Werror "${new[@]}" 2>/dev/null; then
    for file in "${new[@]}"; do
        clang-format "$file" | cmp -s - "$file" || refuse "$file is not formatted: clang-format -i $file"
    done
fi

analyzed=("${new[@]}")
if [ -n "$release" ] && changed=$(git diff --name-only "$release" -- && git ls-files --others --exclude-standard -- '*.[ch]'); then
    mapfile -t analyzed < <(printf '%s\n' "${new[@]}" | grep -xFf <(printf '%s\n' "$changed"))
    mapfile -t tidied < <(printf '%s\n' "${new[@]}" | grep -vxFf <(printf '%s\n' "$changed"))
    if [ "$mode" = --quick ]; then
        tidied=("${analyzed[@]}")
        analyzed=()
    fi
    found=$(printf '%s\n' "${tidied[@]}" | xargs -r -n 40 -P "$(nproc)" \
        clang-tidy -p "$build" --quiet --extra-arg=-w --checks='-clang-analyzer-*' --warnings-as-errors='*' 2>&1) ||
        refuse "$found"
fi

# One process a file: the analyzer carries errors of its own from one to the next. It takes seconds for each, so what
# passed once, with the same headers and checks, is not looked at again. max-nodes bounds its search in one function:
# with the default of 225,000 the check takes three times as long.
passed=${XDG_CACHE_HOME:-$HOME/.cache}/holdfast/clang-tidy/$(clang-tidy --version | cat - .clang-tidy | sha256sum | cut -c 1-16)
mkdir -p "$passed"
export passed
# shellcheck disable=SC2016 # the inner shell's variables
printf '%s\n' "${analyzed[@]}" | xargs -r -n 1 -P "$(nproc)" bash -c '
    set -o pipefail
    key=$(cc -E -w -I. -D_GNU_SOURCE "$1" 2>/dev/null | cat - "$1" | sha256sum) && [ -e "$passed/${key%% *}" ] && exit 0
    found=$(clang-tidy -p "$0" --quiet --extra-arg={-w,-Xclang,-analyzer-config,-Xclang,max-nodes=15000} \
        --warnings-as-errors="*" "$1" 2>&1) ||
        { printf "%s\n" "$found" >&2; exit 1; }
    : >"$passed/${key%% *}"' "$build" || refuse "clang-tidy found what stands above"

mapfile -t scripts < <(grep -rlE --exclude-dir='build*' --exclude-dir=.git --exclude='*.md' \
    '^#!.*[/ ](ba)?sh$|^# shellcheck shell=' .)
shellcheck -x -S warning ${scripts[@]+"${scripts[@]}"} >&2 || refuse "shellcheck found what stands above"

printf 'new files: %d sources and %d scripts looked at\n' ${#new[@]} ${#scripts[@]}
exit $bad
