#!/usr/bin/env bash
# Build the programs of every release from the history of this repository.
#
# usage: tests/upgrade/released.sh BUILD CC [COMMAND...]
#
# BUILD/released/VERSION then holds the source of that release, its programs, libholdfast, nemesis and examples,
# and replay/ compiled against it. The releases are listed in tests/upgrade/releases. Each is built once per
# build folder, at the lowest priority. Afterwards COMMAND, a test that needs these programs, is run.
#
# In a source tree without that history (a tarball, a shallow clone) the script says what is missing and does not run
# COMMAND. It exits with 77 if there is a COMMAND, which ctest reports as a skipped test.
set -euo pipefail

root=$(cd "$(dirname "$0")/../.." && pwd -P)
mkdir -p "$1/released"
released=$(cd "$1/released" && pwd)
compiler=$2
shift 2
skip_code=$(($# > 0 ? 77 : 0))

# Several tests may ask at the same time.
exec 9>"$released/lock"
flock 9

missing()
{
    echo "skipped, the programs of earlier releases cannot be built: $1"
    exit $skip_code
}

# The clone may belong to another user than the one who runs the tests.
history() { git -c safe.directory='*' -C "$root" "$@"; }

# build_release VERSION COMMIT
build_release()
{
    local out=$released/$1 commit=$2 mark built examples programs=(holdfastd holdfast nemesis replay)

    mark="$commit $(cat "$root"/tests/upgrade/replay/* | cksum)"
    [ "$(cat "$out/made" 2>/dev/null)" != "$mark" ] || return 0
    command -v git >/dev/null || missing "git is not installed"
    [ "$(history rev-parse --show-toplevel 2>/dev/null)" = "$root" ] || missing "this source tree has no history (.git)"
    history cat-file -e "$commit^{commit}" 2>/dev/null ||
        missing "this clone has no commit ${commit:0:7} (git fetch --unshallow)"

    rm -rf "$out"
    mkdir -p "$out/source"
    history archive "$commit" | tar -x -C "$out/source"
    rm -rf "$out/source/tests/upgrade"
    cp -r "$root/tests/upgrade/replay" "$out/source/tests/"

    [ ! -d "$out/source/broker/gateway" ] || programs+=(holdfast-gateway)
    mapfile -t examples < <(cd "$out/source/docs/examples" && ls ./*.c | sed 's|./\(.*\)\.c|example_\1|')
    # A build type that the release does not know turns off link-time optimisation, which would compile the node twice.
    # -w: warnings of a later compiler must not stop the build.
    built="$out/build"
    {
        cmake -S "$out/source" -B "$built" -DCMAKE_BUILD_TYPE=Plain '-DCMAKE_C_FLAGS=-O1 -w' \
            -DCMAKE_C_COMPILER="$compiler" '-DHOLDFAST_TEST_FOLDERS=attack;replay' &&
            nice -n 19 cmake --build "$built" -j "$(nproc)" --target \
                "${programs[@]}" holdfast_static holdfast_shared "${examples[@]}"
    } >"$out/build.log" 2>&1 || {
        grep -E -A8 'error|Error' "$out/build.log" >&2 || tail -n 40 "$out/build.log" >&2
        echo "the programs of release $1 cannot be built: $out/build.log" >&2
        exit 1
    }
    mv "${programs[@]/#/$built/}" "$built/examples" "$built"/libholdfast.* "$out/"
    rm -rf "$built" "$out/build.log"
    echo "$mark" >"$out/made"
}

while read -r version commit _ <&3; do
    build_release "$version" "$commit" 3<&-
done 3< <(grep '^[0-9]' "$root/tests/upgrade/releases")

exec 9>&-
[ $# = 0 ] || exec "$@"
