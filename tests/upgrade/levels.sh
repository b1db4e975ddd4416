#!/usr/bin/env bash
# Whatever waits for a level of the cluster has a test that notices when it does not wait.
#
# usage: tests/upgrade/levels.sh BUILD CC [WORD...]
#
# In a copy of the tree, each `level >= N` and `level < N` of the state machine becomes a probe, which can decide as at N
# while the level is lower. With one probe after the other doing so, a check must fail: a random log must leave another
# state than in its release, or a test that has to do with levels must fail, or an episode of the model.
# A first run of each check shows which probes it reaches below their level, and only those checks run again.
# A probe can also cause an endless loop, so a check fails if it needs ten times as long as in its first run.
#
# A line that says "alike at level" is left out: below N both ways do the same.
# BUILD must have the program `replay`. WORD: only places whose file or line has it.
set -euo pipefail
build=$(cd "$1" && pwd) cc=$2
shift 2
cd "$(dirname "$0")/../.."
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
logs=24 commands=3000 episodes=40

mapfile -t tests < <(grep -lE 'rig_(level|open_at|test_at|test_from)|LEVEL_' tests/unit/*/test_*.c | sed 's|.*/\(.*\)\.c|\1|')
tests+=(test_backfill test_group_life test_history_search)
mapfile -t places < <(grep -rnE 'level (>=|<) ([0-9]|LEVEL_)' raftlog/machine --include=*.c |
    grep -vE 'alike at level|LEVEL_LOWEST' | cut -d: -f1,2 | sort -V)
[ ${#places[@]} -gt 0 ] || { echo "levels: nothing waits for a level" >&2; exit 1; }

copy_tree()
{
    mkdir "$work/tree"
    git ls-files -co --exclude-standard -z | while IFS= read -r -d '' file; do
        [ ! -e "$file" ] || printf '%s\0' "$file"
    done | tar -c --null -T - | tar -x -C "$work/tree"
}

# A probe is numbered by its index in `places`. LEVELS_EARLY names the one that decides too early.
add_probes()
{
    local i
    for i in "${!places[@]}"; do
        sed -i -E -e "${places[i]#*:}s/([a-z>.-]*level) >= ([0-9A-Z_]+)/level_probe($i, \1, \2)/g" \
            -e "${places[i]#*:}s/([a-z>.-]*level) < ([0-9A-Z_]+)/!level_probe($i, \1, \2)/g" "$work/tree/${places[i]%:*}"
    done
    echo '_Bool level_probe(int probe, unsigned level, unsigned wanted);' >"$work/probe.h"
    cat >>"$work/tree/raftlog/machine/machine.c" <<EOF
#include <stdio.h>
#include <stdlib.h>

bool level_probe(int probe, unsigned level, unsigned wanted)
{
    static bool is_reached[${#places[@]}];
    static bool is_early[${#places[@]}];

    if (level < wanted && !is_reached[probe]) {
        is_reached[probe] = true;
        is_early[probe] = atoi(getenv("LEVELS_EARLY")) == probe;
        fprintf(stderr, "reached level probe %d\n", probe);
    }
    return level >= wanted || is_early[probe];
}
EOF
}

# A build type of its own has no debug information, which would take most of the time to link.
build_checks()
{
    cmake -S "$work/tree" -B "$work/build" -G Ninja -DCMAKE_BUILD_TYPE=Plain -DCMAKE_C_COMPILER="$cc" \
        "-DCMAKE_C_FLAGS=-Og -w -include $work/probe.h" >/dev/null
    cmake --build "$work/build" --target replay test_model "${tests[@]}" >"$work/build.log" 2>&1 ||
        { tail -n 40 "$work/build.log" >&2; exit 1; }
}

# draw VERSION SEED LEVEL: this tree's episodes skip the levels between 1 and the last two, so the release draws half
# of the logs. It can fail to draw one, through a fault that was fixed later.
draw()
{
    local arguments=(draw "$2" "$commands" "$3" "$work/log-$1-$2")
    if (($2 <= logs / 2)) || ! "$build/released/$1/replay" "${arguments[@]}"; then
        "$build/replay" "${arguments[@]}"
    fi
    "$build/released/$1/replay" apply "$work/log-$1-$2" >"$work/digests-$1-$2"
}

# passes PROBE CHECK, where CHECK is "log VERSION SEED", or a test with its arguments.
passes()
{
    local -a check
    read -ra check <<<"$2"
    if [ "${check[0]}" = log ]; then
        LEVELS_EARLY=$1 "$work/build/replay" apply "$work/log-${check[1]}-${check[2]}" |
            cmp -s - "$work/digests-${check[1]}-${check[2]}"
    else
        LEVELS_EARLY=$1 "$work/build/${check[0]}" "${check[@]:1}"
    fi
} >"$work/output" 2>&1 </dev/null

# Run a check with no probe deciding early, and add it with its seconds to the list of each probe that it reaches.
add_check()
{
    local probe seconds began=$SECONDS
    passes -1 "$1" || { tail -n 40 "$work/output" >&2; echo "levels: with nothing changed there fails: $1" >&2; exit 1; }
    seconds=$((SECONDS - began + 1))
    while read -r probe; do
        echo "$seconds $1" >>"$work/checks-$probe"
    done < <(sed -n 's/.*reached level probe //p' "$work/output" | sort -u)
}

# Print the quickest check that fails when this probe decides early. The limit is on CPU time, so that other load
# cannot make a check fail.
first_to_notice()
{
    local seconds check
    [ -e "$work/checks-$1" ] || return 1
    while read -r seconds check; do
        (ulimit -t $((10 * seconds)) && passes "$1" "$check") || { echo "$check"; return; }
    done < <(sort -sn "$work/checks-$1")
    return 1
}

copy_tree
add_probes
build_checks

for name in "${tests[@]}"; do
    add_check "$name"
done
while read -r version _ level; do
    HOLDFAST_RELEASE=$version tests/upgrade/released.sh "$build" "$cc" --targets=replay </dev/null
    for ((seed = 1; seed <= logs; seed++)); do
        draw "$version" $seed "$level"
        add_check "log $version $seed"
    done
done < <(grep '^[0-9]' tests/upgrade/releases | tac)
for ((episode = 0; episode < episodes; episode++)); do
    add_check "test_model --episode $episode --shrink 0"
done

bad=0
for i in "${!places[@]}"; do
    place=${places[i]}
    text=$(sed -n "${place#*:}s/^ *//p" "${place%:*}")
    [ $# = 0 ] || grep -qF "$(printf '%s\n' "$@")" <<<"$place $text" || continue
    if check=$(first_to_notice "$i"); then
        printf '%s: noticed by %s\n' "$place" "$check"
    else
        printf '%s: NOBODY NOTICES: %s\n' "$place" "$text"
        bad=1
    fi
done
exit $bad
