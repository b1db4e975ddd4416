#!/usr/bin/env bash
# Whatever waits for a level of the cluster has a test that notices when it does not wait.
#
# usage: [PART=I PARTS=N] tests/upgrade/levels.sh BUILD CC [WORD...]
#
# In a copy of the tree, one `level >= N` or `level < N` of the state machine after the other is decided as at N. Then a
# unit test that has to do with levels must fail, or a random log must leave another state than in the last release
# below N. A line that says "alike at level" is left out: below N both ways do the same.
# WORD: only places whose file or line has it. PART: only every Nth place, from the Ith on.
set -euo pipefail
build=$(cd "$1" && pwd) cc=$2
shift 2
cd "$(dirname "$0")/../.."
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
episodes=24 commands=3000

mkdir "$work/tree"
git ls-files -co --exclude-standard -z | while IFS= read -r -d '' file; do
    [ ! -e "$file" ] || printf '%s\0' "$file"
done | tar -c --null -T - | tar -x -C "$work/tree"
mapfile -t tests < <(grep -lE 'rig_(level|open_at|test_at|test_from)|LEVEL_' tests/unit/*/test_*.c | sed 's|.*/\(.*\)\.c|\1|')
mapfile -t places < <(grep -rnE 'level (>=|<) ([0-9]|LEVEL_)' raftlog/machine --include=*.c |
    grep -vE 'alike at level|LEVEL_LOWEST' | cut -d: -f1,2)
[ ${#places[@]} -gt 0 ] || { echo "levels: nothing waits for a level" >&2; exit 1; }

make_tests()
{
    cmake --build "$work/build" --target "$@" >"$work/build.log" 2>&1 || { tail -n 40 "$work/build.log" >&2; exit 1; }
}

# replay_notices VERSION and test_notices set `by`.
replay_notices()
{
    local seed
    by="a log of release $1"
    make_tests replay
    for ((seed = 1; seed <= episodes; seed++)); do
        "$work/build/replay" apply "$work/log$seed-$1" 2>/dev/null | cmp -s - "$work/then$seed-$1" || return 0
    done
    return 1
}

test_notices()
{
    for by in "${tests[@]}"; do
        make_tests "$by"
        "$work/build/$by" >/dev/null 2>&1 || return 0
    done
    return 1
}

# draw SEED VERSION LEVEL: this tree's episodes skip the levels between 1 and the last two, so the release draws half
# of the logs. It can fail to draw one, through a fault that was fixed later.
draw()
{
    local arguments=(draw "$1" "$commands" "$3" "$work/log$1-$2")
    if (($1 <= episodes / 2)) || ! "$build/released/$2/replay" "${arguments[@]}"; then
        "$work/build/replay" "${arguments[@]}"
    fi
}

fails_unchanged() { echo "levels: with nothing changed there fails: $by" >&2; exit 1; }

# A build type of its own has no debug information, which would take most of the time to link.
cmake -S "$work/tree" -B "$work/build" -G Ninja -DCMAKE_BUILD_TYPE=Plain '-DCMAKE_C_FLAGS=-Og -w' \
    -DCMAKE_C_COMPILER="$cc" >/dev/null
! test_notices || fails_unchanged
make_tests replay
while read -r version _ level; do
    HOLDFAST_RELEASE=$version tests/upgrade/released.sh "$build" "$cc" --targets=replay </dev/null
    for ((seed = 1; seed <= episodes; seed++)); do
        draw $seed "$version" "$level"
        "$build/released/$version/replay" apply "$work/log$seed-$version" >"$work/then$seed-$version"
    done
    ! replay_notices "$version" || fails_unchanged
done < <(grep '^[0-9]' tests/upgrade/releases)

bad=0
for ((i = ${PART:-1} - 1; i < ${#places[@]}; i += ${PARTS:-1})); do
    place=${places[i]}
    file=${place%:*} line=${place#*:}
    text=$(sed -n "${line}s/^ *//p" "$file")
    [ $# = 0 ] || grep -qF "$(printf '%s\n' "$@")" <<<"$place $text" || continue
    sed -i -E "${line}s/[a-z>.-]*level >= [0-9A-Z_]+/true/; ${line}s/[a-z>.-]*level < [0-9A-Z_]+/false/" "$work/tree/$file"
    level=$(sed -E 's/.*level (>=|<) ([0-9A-Z_]+).*/\2/' <<<"$text")
    [[ $level != LEVEL_* ]] || level=$(grep -rhoP "^#define $level +\K[0-9]+" raftlog)
    version=$(awk -v level="$level" '/^[0-9]/ && $3 < level {last = $1} END {print last}' tests/upgrade/releases)
    if replay_notices "$version" || test_notices; then
        printf '%s: noticed by %s\n' "$place" "$by"
    else
        printf '%s: NOBODY NOTICES: %s\n' "$place" "$text"
        bad=1
    fi
    cp "$file" "$work/tree/$file"
done
exit $bad
