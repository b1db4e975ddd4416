#!/usr/bin/env bash
# Refuse JavaScript, CSS or Python that is not formatted, or in which a linter finds a mistake.
#
#   JavaScript, CSS   Biome, configured by .biome.json
#   all Python        pyflakes
#   new Python        black at 120 columns; ruff, configured by .ruff.toml; mypy --strict, except on tests
#
# A file is new if tests/checks/older_files does not name it.
#
# usage: tests/checks/scripts.sh [--write] [ROOT]      --write: format the files first
#
# Needs `tests/tools/install python-linters python-client fastapi biome`; without them it checks the rest and exits
# with 77.
set -euo pipefail
# shellcheck source=tests/lib/harness.sh
. "$(dirname "$0")/../lib/harness.sh"
write=""
[ "${1:-}" != --write ] || { write=$1; shift; }
[[ $# -le 1 && ${1:-} != -* ]] || { echo "usage: tests/checks/scripts.sh [--write] [ROOT]" >&2; exit 2; }
cd "${1:-$source_root}"
folders=(proto broker deploy docs tests)
bad=0
refuse() { printf 'scripts: %s\n' "$*" >&2; bad=1; }

mapfile -t python < <({
    find "${folders[@]}" -name '*.py'
    grep -rlI '^#!.*python' "${folders[@]}"
} | sort -u)
mapfile -t new < <(printf '%s\n' "${python[@]}" | grep -vxFf tests/checks/older_files | grep .)
mapfile -t typed < <(printf '%s\n' "${new[@]}" | grep -vE '(^|/)(tests/|test_[^/]*$)|^proto/python/' | grep .)

linters=$tools/python-linters/bin
if [ ${#python[@]} -gt 0 ] && can_use_tool python-linters; then
    "$linters/pyflakes" "${python[@]}" || refuse 'pyflakes found the mistakes above'
fi

if [ ${#new[@]} -gt 0 ] && have_tool python-linters; then
    mode=(--check --diff)
    [ -z "$write" ] || mode=()
    "$linters/black" --quiet --line-length 120 "${mode[@]}" "${new[@]}" ||
        refuse 'black would change the lines above; tests/checks/scripts.sh --write does it'
    "$linters/ruff" check --quiet --no-cache "${new[@]}" || refuse 'ruff found the mistakes above'
    # One folder at a time: scripts in different folders may have the same module name.
    for folder in $(printf '%s\n' "${typed[@]}" | xargs -r dirname | sort -u); do
        mapfile -t files < <(printf '%s\n' "${typed[@]}" | grep -x "$folder/[^/]*")
        path=$folder options=(--python-version 3.11) # Debian 12's, unless the folder uses the client
        if [ "$folder" = docs/examples/fastapi ]; then
            can_use_tool fastapi || continue
            path=proto/python options=(--python-executable "$tools/fastapi/bin/python" --follow-imports silent)
        elif [ "$folder" = docs/examples ]; then
            can_use_tool python-client || continue
            path=proto/python options=(--python-executable "$tools/python-client/bin/python" --follow-imports silent)
        fi
        MYPYPATH=$path "$linters/mypy" --strict --scripts-are-modules --no-error-summary "${options[@]}" \
            --cache-dir "$tools/python-linters/cache" "${files[@]}" || refuse 'mypy found the mistakes above'
    done
    # The Python client is checked as a package, against its dependencies.
    if [ -d proto/python ] && can_use_tool python-client; then
        "$linters/mypy" --strict --python-executable "$tools/python-client/bin/python" \
            --no-error-summary --cache-dir "$tools/python-linters/cache" proto/python/{holdfast_client,examples} ||
            refuse 'mypy found the mistakes above'
    fi
fi

if can_use_tool biome; then
    "$tools/biome/node_modules/.bin/biome" check --error-on-warnings --colors=off --no-errors-on-unmatched \
        ${write:+"$write"} "${folders[@]}" ||
        refuse 'Biome found the mistakes above; tests/checks/scripts.sh --write formats'
fi

[ $bad = 0 ] || exit 1
finish
