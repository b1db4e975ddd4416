#!/usr/bin/env bash
# Whatever waits for a level of the cluster has a test that notices when it does not wait.
#
# usage: [PART=I PARTS=N] tests/upgrade/levels.sh BUILD CC [WORD...]
#
# In a copy of the tree, one `level >= N` or `level < N` of the state machine after the other is decided as at N. Then a
# unit test that has to do with levels must fail, or a random log of the last release must leave another state than it
# did there. A line that says "alike at level" is left out: below N both ways do the same.
# WORD: only places whose file or line has it. PART: only every Nth place, from the Ith on.
# Needs `replay` of release 0.1.0 from released.sh.
set -euo pipefail
build=$(cd "$1" && pwd) cc=$2
shift 2
cd "$(dirname "$0")/../.."
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
episodes=12 commands=3000

mkdir "$work/tree"
git ls-files -co --exclude-standard -z | while IFS= read -r -d '' file; do
    [ ! -e "$file" ] || printf '%s\0' "$file"
done | tar -c --null -T - | tar -x -C "$work/tree"
mapfile -t tests < <(grep -lE 'rig_level|LEVEL_' tests/unit/*/test_*.c | sed 's|.*/\(.*\)\.c|\1|')
mapfile -t places < <(grep -rnE 'level (>=|<) [0-9]' raftlog/machine --include=*.c | grep -v 'alike at level' | cut -d: -f1,2)
[ ${#places[@]} -gt 0 ] || { echo "levels: nothing waits for a level" >&2; exit 1; }

for ((seed = 1; seed <= episodes; seed++)); do
    "$build/released/0.1.0/replay" draw $seed $commands 1 "$work/log$seed"
    "$build/released/0.1.0/replay" apply "$work/log$seed" >"$work/then$seed"
done

# noticed: by which test.
noticed()
{
    local test seed
    for test in "${tests[@]}"; do
        "$work/build/$test" >/dev/null 2>&1 || { echo "$test"; return; }
    done
    for ((seed = 1; seed <= episodes; seed++)); do
        "$work/build/replay" apply "$work/log$seed" 2>/dev/null | cmp -s - "$work/then$seed" ||
            { echo "a log of the last release"; return; }
    done
    return 1
}

make_tests()
{
    cmake --build "$work/build" --target replay "${tests[@]}" >"$work/build.log" 2>&1 ||
        { tail -n 40 "$work/build.log" >&2; exit 1; }
}
cmake -S "$work/tree" -B "$work/build" -DCMAKE_BUILD_TYPE=Release -DCMAKE_C_FLAGS=-w -DCMAKE_C_COMPILER="$cc" >/dev/null
make_tests
! test=$(noticed) || { echo "levels: with nothing changed there fails: $test" >&2; exit 1; }

bad=0
for ((i = ${PART:-1} - 1; i < ${#places[@]}; i += ${PARTS:-1})); do
    place=${places[i]}
    file=${place%:*} line=${place#*:}
    text=$(sed -n "${line}s/^ *//p" "$file")
    [ $# = 0 ] || grep -qF "$(printf '%s\n' "$@")" <<<"$place $text" || continue
    sed -i -E "${line}s/[a-z>.-]*level >= [0-9]+/true/; ${line}s/[a-z>.-]*level < [0-9]+/false/" "$work/tree/$file"
    make_tests
    if test=$(noticed); then
        printf '%s: noticed by %s\n' "$place" "$test"
    else
        printf '%s: NOBODY NOTICES: %s\n' "$place" "$text"
        bad=1
    fi
    cp "$file" "$work/tree/$file"
done
exit $bad
