# shellcheck shell=bash
# What test scripts share: skips, third-party tools, and waits for servers to start. Source it from a script that runs
# with `set -e`. tests/run reads the exit codes and lines that these functions produce.

source_root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
export PYTHONPATH=$source_root/tests/lib${PYTHONPATH:+:$PYTHONPATH} # for support.py
export HOLDFAST_PATIENCE=${HOLDFAST_PATIENCE:-120}                   # seconds; only ends a test that hangs
# The JVMs of tests are short-lived, so the simplest compiler and collector take the least CPU time.
export JAVA_TOOL_OPTIONS='-XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Xshare:auto'

# ---- skips ----

# skip REASON: end the test as skipped. The reason names what is missing.
skip()
{
    echo "skipped: $*"
    exit 77
}

# skip_part REASON: go on without a part of the test. The script must end with `finish`.
skipped_parts=0
skip_part()
{
    echo "skipped: $*"
    skipped_parts=$((skipped_parts + 1))
}

# finish: everything that ran has passed.
finish()
{
    [ $skipped_parts = 0 ] || exit 77
    exit 0
}

# need PROGRAM...: skip the test unless all of them are installed.
need()
{
    local program
    for program in "$@"; do
        command -v "$program" >/dev/null || skip "$program is not installed"
    done
}

# can_use PROGRAM: is it installed? If not, the part that needs it counts as skipped.
can_use()
{
    command -v "$1" >/dev/null || { skip_part "$1 is not installed"; return 1; }
}

# ---- third-party tools: tests/tools/NAME is installed in $tools/NAME ----

tools=${HOLDFAST_TOOLS:-$source_root/build/tools}

# The Python of the client, and of the tools from PyPI. python3 is Debian's, which cannot import the client.
python_version=$(<"$source_root/.python-version")

# find_python: print its real path, because other users may not be able to follow pyenv's links. pyenv chooses the
# version by the current folder.
find_python() { (cd "$source_root" && "python$python_version" -c 'import os, sys; print(os.path.realpath(sys.executable))'); }

tool_stamp()
{
    local folder=$source_root/tests/tools/$1
    { cat "$folder"/*; [ ! -e "$folder/requirements.txt" ] || echo "$python_version"; } | cksum
}

# A virtual environment is lost with the interpreter that it links to.
have_tool()
{
    [ "$(cat "$tools/$1/installed" 2>/dev/null)" = "$(tool_stamp "$1")" ] &&
        { [ ! -e "$tools/$1/requirements.txt" ] || [ -x "$tools/$1/bin/python" ]; }
}

# can_use_tool NAME: is it installed? If not, the part that needs it counts as skipped.
can_use_tool()
{
    have_tool "$1" || { skip_part "$1 is not installed (tests/tools/install $1)"; return 1; }
}

# ---- waits ----

# start_cluster --dir DIR ARGUMENT...: deploy/local-cluster start. A test that needs no election passes --nodes 1.
start_cluster()
{
    # With the default election timeout, the load of other tests can depose a leader.
    [ "${HOLDFAST_TIMING:-}" = 1 ] || export HOLDFASTD_ELECTION_MS=${HOLDFASTD_ELECTION_MS:-1000}
    "$source_root/deploy/local-cluster" start "$@" >/dev/null || exit 1
}

# wait_started PID WHAT COMMAND...: wait until COMMAND succeeds. The test fails if the process ends first.
wait_started()
{
    local end=$((SECONDS + HOLDFAST_PATIENCE))
    until "${@:3}" 2>/dev/null; do
        kill -0 "$1" 2>/dev/null || { echo "$2 ended while starting" >&2; return 1; }
        [ $SECONDS -lt $end ] || { echo "$2 was not ready within $HOLDFAST_PATIENCE s" >&2; return 1; }
        sleep 0.05
    done
}

# listening PORT: does a server accept connections on this port of loopback?
listening() { (exec 3<>"/dev/tcp/127.0.0.1/$1"); }

# own_addresses: set $net and $port. $net.1, $net.2 and so on are loopback addresses that no other test has, and no server
# of the machine listens there on $port or the next one.
own_addresses()
{
    # shellcheck disable=SC2034 # for the caller
    net=127.$(($$ / 250 % 250 + 1)).$(($$ % 250 + 1))
    port=${HOLDFAST_TEST_PORTS:-7400}
    port=${port%-*}
    while grep -qsE "^ *[0-9]+: 0+:$(printf '(%04X|%04X)' "$port" $((port + 1))) " /proc/net/tcp{,6}; do
        port=$((port + 2))
    done
}
