#!/usr/bin/env bash
# The state machine of this tree decides every command as that of a release, and
# leaves the same bytes: random logs of each are applied by both. Needs released.sh to
# have run.
#
# usage: HOLDFAST_RELEASE=VERSION HOLDFAST_RELEASE_LEVEL=N tests/upgrade/replay.sh BUILD FIRST_SEED EPISODES
set -euo pipefail
build=$1 first=$2 episodes=$3 commands=3000
released=$build/released/$HOLDFAST_RELEASE level=$HOLDFAST_RELEASE_LEVEL
[ ! -w /dev/shm ] || export TMPDIR=/dev/shm # nothing here must outlive a crash
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# A release can differ from its own model, through a fault that was fixed later. Its log then ends before that command.
draw()
{
    local said
    said=$("$writer/replay" draw "$seed" "$commands" "$level" "$work/log" 2>&1) && return
    echo "$writer, seed $seed: $said" >&2
    [[ $writer = "$released" && $said =~ command\ ([0-9]+): ]] || return 1
    "$writer/replay" draw "$seed" "${BASH_REMATCH[1]}" "$level" "$work/log"
}

# compare COMMAND: both versions apply the log that this command has written.
compare()
{
    local reader
    for reader in "$build" "$released"; do
        "$reader/replay" apply "$work/log" >"$work/$(basename "$reader")" || true
    done
    if ! cmp -s "$work/$(basename "$build")" "$work/$HOLDFAST_RELEASE"; then
        diff "$work/$HOLDFAST_RELEASE" "$work/$(basename "$build")" | head -n 4 || true
        echo "the versions differ on: $1" >&2
        exit 1
    fi
    grep -q 'status 0$' "$work/$HOLDFAST_RELEASE" || { cat "$work/$HOLDFAST_RELEASE" >&2; exit 1; }
}

for ((seed = first; seed < first + episodes; seed++)); do
    for writer in "$build" "$released"; do
        draw
        compare "$writer/replay draw $seed $commands $level FILE"
    done
done
echo "$((2 * episodes)) logs of up to $commands commands leave the same state"

if [ "$level" -ge 4 ]; then
    "$build/draw_large" "$first" "$level" "$work/log"
    compare "$build/draw_large $first $level FILE"
    echo "a log with large bodies leaves the same state"
fi
