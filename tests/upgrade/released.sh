#!/usr/bin/env bash
# Build programs of a release from the history of this repository, and then run a test that needs them.
#
# usage: [HOLDFAST_RELEASE=VERSION] tests/upgrade/released.sh BUILD CC [--targets=NAME,...] [COMMAND...]
#
# VERSION is listed in tests/upgrade/releases; the default is the last one. BUILD/released/VERSION becomes its build
# folder, with the source in source/. The default targets are holdfastd and holdfast. Besides the release's own targets,
# there are `examples`, and `replay` of this tree. Optimization pays only where a node must keep up with minutes of load.
# For such tests, tests/run sets HOLDFAST_OPTIMIZED_RELEASES to `last` or `all`.
#
# In a source tree without that history (a tarball, a shallow clone) the script says what is missing and exits with 77,
# which counts as a skipped test.
set -euo pipefail

root=$(cd "$(dirname "$0")/../.." && pwd -P)
last=$(awk 'END {print $1}' "$root/tests/upgrade/releases")
version=${HOLDFAST_RELEASE:-$last}
commit=$(awk -v version="$version" '$1 == version {print $2}' "$root/tests/upgrade/releases")
[ -n "$commit" ] || { echo "tests/upgrade/releases does not list $version" >&2; exit 2; }
mkdir -p "$1/released"
out=$(cd "$1/released" && pwd)/$version
compiler=$2
shift 2
optimization=-O0
case ${HOLDFAST_OPTIMIZED_RELEASES:-}:$version in
    all:*|"last:$last") optimization=-O1 ;;
esac
wanted=holdfastd,holdfast
if [[ ${1:-} == --targets=* ]]; then
    wanted=${1#*=}
    shift
fi

missing()
{
    echo "skipped: the programs of release $version cannot be built: $1"
    exit 77
}

# The clone may belong to another user than the one who runs the tests.
history() { git -c safe.directory='*' -C "$root" "$@"; }

logged()
{
    "$@" >"$out/build.log" 2>&1 && return
    grep -E -A8 'error|Error' "$out/build.log" >&2 || tail -n 40 "$out/build.log" >&2
    echo "the programs of release $version cannot be built: $out/build.log" >&2
    exit 1
}

configure()
{
    command -v git >/dev/null || missing "git is not installed"
    [ "$(history rev-parse --show-toplevel 2>/dev/null)" = "$root" ] || missing "this source tree has no history (.git)"
    history cat-file -e "$commit^{commit}" 2>/dev/null ||
        missing "this clone has no commit ${commit:0:7} (git fetch --unshallow)"

    rm -rf "$out"
    mkdir -p "$out/source"
    # With the commit's time on the files, a machine whose clock is behind would build them again and again.
    history archive "$commit" | tar -x --touch -C "$out/source"
    rm -rf "$out/source/tests/upgrade"
    cp -r "$root/tests/upgrade/replay" "$out/source/tests/"
    # A build type that the release does not know has no debug information and no link-time optimisation.
    # -w: warnings of a later compiler must not stop the build.
    logged cmake -S "$out/source" -B "$out" -G Ninja -DCMAKE_BUILD_TYPE=Plain "-DCMAKE_C_FLAGS=$optimization -w" \
        -DCMAKE_C_COMPILER="$compiler" '-DHOLDFAST_TEST_FOLDERS=attack;replay'
}

# Several tests may ask at the same time.
exec 9>"$out.lock"
flock 9

mark="$commit $optimization $(cat "$root"/tests/upgrade/replay/* | cksum)"
if [ "$(cat "$out/configured" 2>/dev/null)" != "$mark" ]; then
    configure
    echo "$mark" >"$out/configured"
fi

targets=()
for target in ${wanted//,/ }; do
    case $target in
        examples) for file in "$out"/source/docs/examples/*.c; do targets+=("example_$(basename "$file" .c)"); done ;;
        holdfast-gateway) [ ! -d "$out/source/broker/gateway" ] || targets+=("$target") ;; # 0.1.0 has none
        *) targets+=("$target") ;;
    esac
done
logged cmake --build "$out" -j "${CMAKE_BUILD_PARALLEL_LEVEL:-$(nproc)}" --target "${targets[@]}"

exec 9>&-
[ $# = 0 ] || exec "$@"
