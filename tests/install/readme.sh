#!/usr/bin/env bash
# The first minutes with Holdfast, typed as README.md has them: in a copy of the tree where nothing was built yet,
#
# - deploy/quickstart, and what it says to stop its cluster;
# - every line of "Try it" and "What else it does". What they leave to the reader (the receipt, the end of the worker,
#   the end of the cluster) is done as a reader would;
# - cmake --install, and an example that is built against what it installed.
#
# Takes free ports, leaves nothing. Nothing is optimized: that saves most of the time to build.
#
# usage: tests/install/readme.sh
set -euo pipefail
cd "$(dirname "$0")/../.."

tree=$(mktemp -d)
worker=""
cleanup()
{
    local rc=$? dir
    [ -z "$worker" ] || kill "$worker" 2>/dev/null || true
    for dir in quickstart local-cluster; do
        [ ! -e "$tree/build/$dir/settings" ] || deploy/local-cluster stop --dir "$tree/build/$dir" || rc=1
    done
    rm -rf "$tree"
    exit $rc
}
trap cleanup EXIT
die() { printf 'readme: %s\n' "$*" >&2; exit 1; }

git ls-files -co --exclude-standard -z | while IFS= read -r -d '' file; do
    [ ! -e "$file" ] || printf '%s\0' "$file"
done | tar -c --null -T - | tar -x -C "$tree"
printf '#!/bin/sh\nexec %s "$@" -O0 -Wno-format-truncation\n' "$(command -v "${CC:-cc}")" >"$tree/cc"
chmod +x "$tree/cc"
cd "$tree"
export CC=$tree/cc
unset HOLDFAST_CLUSTER HOLDFAST_BUILD CMAKE_GENERATOR

./deploy/quickstart | tee quickstart.out
eval "$(sed -n 's/^stop it: *//p; s/^forget it: *//p' quickstart.out)"
[ ! -e build/quickstart ] || die "build/quickstart is still there"

# work_once COMMAND...: a worker has no end of its own; this one may go when it has done what is there to do.
work_once()
{
    local end=$((SECONDS + 60))
    "$@" >worker.out 2>&1 &
    worker=$!
    until grep -q '^mail: to: ann' worker.out; do
        [ $SECONDS -lt $end ] && kill -0 $worker || die "the worker did nothing: $(cat worker.out)"
        sleep 0.1
    done
    kill -TERM $worker
    wait $worker || die "the worker ended with an error: $(cat worker.out)"
    worker=""
}

count=0
receipt=""
while IFS= read -r line <&3; do
    count=$((count + 1))
    printf '\n$ %s\n' "$line"
    case $line in
        'apt install '*|'holdfastd --dev &') continue ;; # tests/install/packages goes that way
        *RECEIPT*) line=${line/RECEIPT/$receipt} ;;
        'holdfast worker '*) line="work_once $line" ;;
    esac
    eval "$line" >out 2>&1 || { cat out; die "this line of README.md fails: $line"; }
    cat out
    receipt=$(sed -n 's/^ *receipt //p' out | grep . || echo "$receipt")
done 3< <(awk '/^## / {on = $0 == "## Try it" || $0 == "## What else it does"} on && sub(/^    /, "")' README.md)
[ $count -gt 15 ] || die "README.md has only $count lines to type"
deploy/local-cluster stop

DESTDIR=$tree/installed cmake --install build >/dev/null
prefix=$tree/installed/usr/local
"$prefix/bin/holdfastd" --version
"$prefix/bin/holdfast" --version
[ -s "$prefix/share/man/man1/holdfast.1" ] || die "no man page is installed"
for unit in holdfastd holdfast-gateway; do
    grep -q "^ExecStart=/usr/local/bin/$unit " "$prefix/lib/systemd/system/$unit.service" || die "no unit of $unit is installed"
done
export PKG_CONFIG_PATH
PKG_CONFIG_PATH=$(dirname "$(find "$prefix" -name holdfast.pc)")
# shellcheck disable=SC2046 # several words
cc docs/examples/order_timeout.c $(pkg-config --cflags --libs holdfast) -o example ||
    die "an example does not build against what was installed"
