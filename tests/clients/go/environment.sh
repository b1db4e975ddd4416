# shellcheck shell=bash
# Skips the test unless Go and the client's dependencies are installed, and keeps Go from downloading anything.
# Source it after tests/lib/harness.sh.
need go
can_use_tool go-client || finish
# shellcheck disable=SC2154 # the harness sets $tools
export GOMODCACHE=$tools/go-client/modules GOCACHE=${GOCACHE:-$tools/go-build}
export GOTOOLCHAIN=local GOPROXY=off GOSUMDB=off GOWORK=off GOFLAGS="-buildvcs=false -modcacherw" CGO_ENABLED=0
# These save compile time: copies of the client share their cache entries, and nothing has debug information.
export GOFLAGS="$GOFLAGS -trimpath -gcflags=all=-dwarf=false -ldflags=-w"
go() { GOGC=400 command go "$@"; }
