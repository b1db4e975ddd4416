#!/usr/bin/env bash
# Print a node_modules folder that has these packages of npm. They are fetched once, into the user's cache.
#
# usage: tests/lib/npm_packages.sh NAME@VERSION...      ends with 1 where there is no npm, or it cannot fetch them
set -euo pipefail
command -v npm >/dev/null
folder=${XDG_CACHE_HOME:-$HOME/.cache}/holdfast/npm-$(sha256sum <<<"$*" | cut -c 1-12)
mkdir -p "$folder"
exec 9>"$folder/lock"
flock 9
if [ ! -e "$folder/whole" ]; then
    npm install --prefix "$folder" --silent --no-fund --no-audit --ignore-scripts "$@" >&2
    : >"$folder/whole"
fi
echo "$folder/node_modules"
