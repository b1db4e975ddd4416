#!/usr/bin/env bash
# The runner must not hide a fault: tests/lib/run_ctest.py and harness.sh against small tests with known faults.
# shellcheck disable=SC2016 # the small tests expand their own variables
set -euo pipefail
cd "$(dirname "$0")/../.."
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
export HOLDFAST_RUN_SEED=4711 START_SECONDS=0
properties=""

# given SCRIPT: a suite of this one test. It sees in $try how often it was started.
given()
{
    script=$1
    rm -rf "${work:?}"/*
    : >"$work/tries"
    printf 'set -e; . "%s"; echo $HOLDFAST_RUN_SEED >>tries; try=$(wc -l <tries)\n%s\n' \
        "$PWD/tests/lib/harness.sh" "$script" >"$work/test.sh"
    echo "add_test(planted bash test.sh)
        set_tests_properties(planted PROPERTIES TIMEOUT 600 $properties)" >"$work/CTestTestfile.cmake"
}

# expect EXIT_CODE TRIES NOTES [OPTION...]: run the suite. TRIES counts all starts since `given`; NOTES is a pattern.
expect()
{
    local rc=0 tries notes
    : >"$work/notes"
    tests/lib/run_ctest.py --notes "$work/notes" "${@:4}" "$work" >"$work/output" 2>&1 || rc=$?
    tries=$(grep -cx 4711 "$work/tries" || true) notes=$(<"$work/notes")
    # shellcheck disable=SC2053 # a pattern
    [[ $rc = "$1" && $tries = "$2" && $notes == $3 ]] && return 0
    sed 's/^/    /' "$work/output"
    echo "runner: '$script' gave exit code $rc, $tries tries and '$notes'; expected $1, $2 and '$3'" >&2
    exit 1
}

# A message is lost in every second run, and the wait for it times out. A retry would pass.
given 'seq 10 | sed "$((try % 2 ? 7 : 11))d" >received
    [ "$(wc -l <received)" = 10 ] || { echo "timed out waiting for 10 messages"; exit 1; }'
expect 1 1 'FAILED: planted*'
expect 0 2 ''
expect 1 3 'FAILED: planted*'
expect 0 4 ''

# A slow start gets one retry, with the same seed, and is reported.
slow_start='wait_started $$ server test $try != 1'
given "$slow_start"
expect 0 2 'retried: planted*: server is not ready'
given 'wait_started $$ server false'
expect 1 2 'retried: planted*FAILED: planted*'
given "$slow_start; exit 1"
expect 1 2 'retried: planted*FAILED: planted*'

# No retry after a crash, another failure, half of the signal, or ctest's own time limit.
for test in 'true & wait; wait_started $! server false' \
    "echo '[  FAILED  ] an_earlier_case'; $slow_start" \
    "echo '==1==ERROR: AddressSanitizer: heap-use-after-free'; $slow_start" \
    'exit 75' 'echo "start timed out: server"; exit 1' 'echo "start timed out: server"; kill -KILL $$'; do
    given "$test"
    expect 1 1 'FAILED: planted*'
done
properties='TIMEOUT 1' given 'exec sleep 600'
expect 1 1 'FAILED: planted*'

# A sanitizer report of the first try counts, although the retry passes.
given "[ \$try != 1 ] || echo overflow >report.1; $slow_start"
expect 1 2 'retried: *FAILED: sanitizer report*' --reports "$work/report.*"

# Every kind of skip is listed, and is a failure with --no-skips.
for properties in '' 'SKIP_RETURN_CODE 77'; do
    for test in 'need absent_tool' 'can_use absent_tool || true; finish' 'echo "[  SKIPPED ] absent_tool"' \
        'seq 100000; echo "skipped: absent_tool"'; do
        given "$test"
        expect 0 1 'skipped: planted*: absent_tool*'
        expect 1 2 'FAILED, skipped: planted*: absent_tool*' --no-skips
    done
    given 'echo "[  FAILED  ] 77 test(s)"; exit 77'
    expect 1 1 'FAILED: planted*'
    given 'skip_part absent_tool; false; finish'
    expect 1 1 'FAILED: planted*'
done

# A test that cannot start, and an empty selection, are failures.
echo 'add_test(planted /nonexistent)' >"$work/CTestTestfile.cmake"
expect 1 1 'FAILED: planted*'
: >"$work/CTestTestfile.cmake"
expect 1 1 ''
