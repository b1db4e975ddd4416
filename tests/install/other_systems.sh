#!/usr/bin/env bash
# deploy/packages and deploy/quickstart on a derivative of Debian whose libraft is too old. apt and Docker only record
# their calls here; tests/install/lab runs the quick start with real Docker.
set -euo pipefail
cd "$(dirname "$0")/../.."
. tests/lib/harness.sh
if [ $# = 0 ]; then
    unshare -mn true 2>/dev/null || skip 'this needs root'
    exec unshare -mn tests/install/other_systems.sh inside
fi
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
trap 'echo "failed in line $LINENO: $BASH_COMMAND" >&2' ERR
printf '%s\n' ID=ubuntu ID_LIKE=debian NAME=Ubuntu VERSION_CODENAME=noble >"$work/os-release"
mount --bind "$work/os-release" /etc/os-release
mount -t tmpfs tmpfs /etc/apt/sources.list.d
mock() { printf '#!/bin/sh\necho "%s $*" >>%s/calls\n%s\n' "$1" "$work" "$2" | install /dev/stdin "$work/$1"; }
mock dpkg-query false
mock apt-get "echo 'Packages|noble|main|file:/nowhere'"
mock docker false
PATH=$work:$PATH

for candidate in 0.18.1-2 '(none)'; do
    mock apt-cache "echo '  Candidate: $candidate'"
    { ! deploy/quickstart 2>&1; } | tr '\n' ' ' | grep 'Ubuntu has no libraft-dev.*install Docker'
    [ -z "$(ls /etc/apt/sources.list.d)" ]
    [ "$(grep -c 'apt-get install' "$work/calls")" = 0 ]
done
mock docker true
deploy/quickstart | grep 127.0.0.1:7403
grep -x 'docker compose -f deploy/compose.yaml up --wait' "$work/calls"
