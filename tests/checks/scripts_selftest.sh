#!/usr/bin/env bash
# scripts.sh must be able to fail: in a tree of one file it refuses each of these mistakes, and names it.
set -euo pipefail
cd "$(dirname "$0")/../.."
. tests/lib/harness.sh
can_use_tool python-linters && can_use_tool biome || finish
tree=$(mktemp -d)
trap 'rm -rf "$tree"' EXIT

# check FILE TEXT: run scripts.sh on a tree with this file.
check()
{
    rm -rf "${tree:?}"/*
    mkdir -p "$tree"/{proto,broker,deploy,docs,tests/checks}
    cp .biome.json .ruff.toml "$tree/"
    echo proto/old.py >"$tree/tests/checks/older_files"
    printf '%b\n' "$2" >"$tree/$1"
    output=$(tests/checks/scripts.sh "$tree" 2>&1)
}
refuses()
{
    ! check "$1" "$2" && [[ $output == *"$3"* ]] || { echo "scripts.sh accepts $1 '$2': $output" >&2; exit 1; }
}
accepts() { check "$1" "$2" || { echo "scripts.sh refuses $1 '$2': $output" >&2; exit 1; }; }

refuses tests/a.py 'print( 1 )' '+print(1)'
refuses proto/old.py 'print(nothing)' 'undefined name'
refuses tests/a.py 'def f(a=[]):\n    return a' B006
refuses proto/a.py 'def f(a):\n    return a' no-untyped-def
accepts tests/a.py 'def f(a):\n    return a'
accepts proto/old.py 'def f(a=[]):\n    return a'
refuses tests/a.js 'console.log( 1 );' 'Formatter would'
refuses proto/a.js 'console.log(nothing);' noUndeclaredVariables
