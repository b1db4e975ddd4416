#!/usr/bin/env bash
# Make the stored files of a release: what its programs leave on a disk, to be opened by
# all later ones.
#
# usage: [LEVEL=N] tests/upgrade/make_stored.sh RELEASED OUT.tar.xz
#
# RELEASED is a folder as released.sh makes it, such as build/released/0.2.0, with
# --targets=holdfastd,holdfast,holdfast-gateway,holdfast_shared.
# Needs lmdb-utils and an idle machine.
# Run it once for each release, with the highest level that it knows, and
# commit the file, which is never made again. scenario.sh says what is in it; there is a
# record in every tree of the state.
set -euo pipefail
[ $# = 2 ] || { sed -n '2,/^set -euo/p' "$0" | sed '$d; s/^# \{0,1\}//'; exit 2; }
[ ! -e "$2" ] || { echo "make_stored: $2 is there already" >&2; exit 2; }
command -v mdb_stat >/dev/null || { echo "make_stored: install lmdb-utils" >&2; exit 2; }

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
HOLDFAST_TIMING=1 "$(dirname "$0")/scenario.sh" "$1/holdfastd" "$1/holdfast" "$1/source" "$work"
empty=$(mdb_stat -a "$work"/ended/state-* |
    awk '/^Status of/ {tree = $3} /Entries: 1$/ {printf " %s", tree}')
[ -z "$empty" ] || { echo "make_stored: nothing in$empty" >&2; exit 1; }
mkdir -p "$(dirname "$2")"
tar --sort=name --owner=0 --group=0 --numeric-owner -C "$work" -c \
    backup digest ended killed password receipts shown time token | xz -9e >"$2"
echo "make_stored: $2, $(stat -c %s "$2") bytes"
