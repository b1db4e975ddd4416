#!/usr/bin/env bash
# Compile everything in a Debug build. Without optimization, the compiler gives other warnings, and they are errors there.
#
# usage: tests/checks/debug_build.sh BUILD
#
# The files go into BUILD/debug.
set -euo pipefail
cmake -S "$(dirname "$0")/../.." -B "$1/debug" -DCMAKE_BUILD_TYPE=Debug
cmake --build "$1/debug" -j "$(nproc)"
