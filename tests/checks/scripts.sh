#!/usr/bin/env bash
# Refuse JavaScript, CSS or Python that is not formatted, or in which a linter finds a mistake.
#
# JavaScript and CSS: Biome, as .biome.json says. Debian has no formatter for them, so Biome comes from npm; a machine
# without npm skips it and says so.
#
# Python: black and pyflakes. black 23 and 25 (Debian 12 and 13) agree if an empty line follows a module's docstring,
# and no conditional expression has to be broken over lines.
#
# usage: tests/checks/scripts.sh [--write]      --write: format the files first
set -euo pipefail
cd "$(dirname "$0")/../.."
case "${1:-}" in
    ''|--write) write=${1:-} ;;
    *) echo "scripts: unknown argument '$1'" >&2; exit 2 ;;
esac
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
bad=0
refuse() { printf 'scripts: %s\n' "$*" >&2; bad=1; }

# bites CHECK FILE TEXT WORDS: the check can fail. In a tree of this one file it does, in these words.
bites()
{
    local tree said
    tree=$(mktemp -d -p "$work")
    mkdir "$tree"/{broker,deploy,docs,tests}
    cp .biome.json "$tree/"
    printf '%s\n' "$3" >"$tree/tests/$2"
    if said=$(cd "$tree" && write='' "$1" 2>&1) || [[ $said != *"$4"* ]]; then
        refuse "$1 accepts '$3': $said"
    fi
}

check_javascript()
{
    "$modules/.bin/biome" check --error-on-warnings --colors=off ${write:+"$write"} broker deploy docs tests
}

check_python()
{
    local files rc=0 mode=(--check --diff)
    mapfile -t files < <({
        find broker deploy docs tests -name '*.py'
        grep -rlI '^#!.*python' broker deploy docs tests
    } | sort -u)
    [ -z "$write" ] || mode=()
    black --quiet --line-length 120 "${mode[@]}" "${files[@]}" || rc=1
    pyflakes3 "${files[@]}" || rc=1
    return $rc
}

for tool in black pyflakes3; do
    command -v $tool >/dev/null || { refuse "$tool is not installed: deploy/packages --tests"; exit 1; }
done
check_python || refuse 'black or pyflakes found what stands above; tests/checks/scripts.sh --write formats'
bites check_python a.py 'print( 1 )' '+print(1)'
bites check_python a.py 'print(nothing)' 'undefined name'

if command -v npm >/dev/null; then
    modules=$(tests/lib/npm_packages.sh @biomejs/biome@2.6.11) || { refuse 'npm cannot fetch Biome'; exit 1; }
    check_javascript || refuse 'Biome found what stands above; tests/checks/scripts.sh --write formats'
    bites check_javascript a.js 'console.log( 1 );' 'Formatter would'
    bites check_javascript a.js 'console.log(nothing);' noUndeclaredVariables
else
    echo 'scripts: skipped: JavaScript and CSS, for there is no npm here'
fi
exit $bad
