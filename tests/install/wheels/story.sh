#!/usr/bin/env bash
# What a user without a compiler types. `run` starts it in a clean root, whose home has dist/ and a clone.
set -euo pipefail
tree=$HOME/clone
# shellcheck source=tests/install/wheels/pages.sh
. "$tree/tests/install/wheels/pages.sh"
die() { tail -n 20 ./*.log >&2 || true; printf 'wheels: %s\n' "$*" >&2; exit 1; }
cd "$HOME"

for program in cc gcc clang ld make holdfastd; do
    ! command -v $program || die "this root has $program"
done
! /sbin/ldconfig -p | grep -E 'lib(uv|lmdb|raft|msgpack|microhttpd|jansson|protobuf|jemalloc)' ||
    die "this root has our libraries"

# await COMMAND...: the limit only ends a test that hangs.
await()
{
    local end=$((SECONDS + 120))
    until "$@"; do
        [ $SECONDS -lt $end ] || die "timed out: $*"
        sleep 0.2
    done
}

celery_page()
{
    local worker
    block docs/celery.md python 'Celery(' >shop.py
    python -c "$(block docs/celery.md python 'remind.delay')"
    eval "exec $(block docs/celery.md sh 'shop worker')" >worker.log 2>&1 &
    worker=$!
    await grep -q 'reminder for order 16' worker.log
    await eval "$(block docs/celery.md sh 'inspect ping')"
    kill $worker
    wait $worker
    eval "$(block docs/celery.md sh 'holdfast schedule')"
    [[ $(holdfast recur list shop/celery) == *'30 8 * * *'* ]] || die "the schedule is not in the cluster"
    holdfast queue delete shop/celery --force
}

block docs/clients/python.md python 'def test_' >test_page.py

echo "---- from the two wheels"
eval "$(block deploy/release.md sh 'holdfastd --dev')" >first.log 2>&1
node=$!
grep -q hello first.log || die "the message did not arrive"
await python -c 'import urllib.request; assert b"<html" in urllib.request.urlopen("http://127.0.0.1:7480/").read()'
# A worker's command inherits no ignored SIGPIPE from Python.
holdfast send greetings signals
holdfast worker greetings -- sh -c 'yes | head -n 1; echo done' >signals.log 2>&1 &
await grep -q '^done' signals.log
kill $!
! grep 'Broken pipe' signals.log || die "SIGPIPE is ignored"
eval "$(block deploy/release.md sh '[celery]')" >pip.log
celery_page
pip install --quiet pytest
deactivate
venv/bin/pytest -q test_page.py

echo "---- the client from a git URL"
"python$(<"$tree/.python-version")" -m venv from-git
# shellcheck disable=SC1091 # it was just created
. from-git/bin/activate
pip install --quiet dist/holdfast_server-*"$(uname -m)".whl pytest celery
eval "$(sed -n "s|^    \(pip install 'git+\)URL|\1file://$tree|p" "$tree/docs/clients/python.md")" >pip.log
celery_page
pytest -q test_page.py

echo "---- the client from its source distribution"
pip install --quiet --force-reinstall dist/holdfast_client-*.tar.gz
pytest -q test_page.py

kill $node
wait $node
[ -z "$(find /tmp -name 'holdfast*')" ] || die "temporary data is left"
echo "wheels: all of it works without a compiler"
