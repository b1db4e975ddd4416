#!/usr/bin/env bash
# Follow README.md, docs/recipes.md and docs/tutorial.md as a new user would, in a copy of the tree:
#
# - run every `sh` and `python` block. The test does what the pages leave to the reader: it fills in receipts and
#   entries, and stops the workers;
# - check that each line of a `text` block appears in the output of the block before it;
# - check the files of cmake --install.
#
# The quick start gets the programs of HOLDFAST_BUILD. With HOLDFAST_LONG set it compiles them, without optimization to
# save time, and an example is built against the installed library.
#
# usage: HOLDFAST_BUILD=build tests/install/readme.sh
set -euo pipefail
cd "$(dirname "$0")/../.."
. tests/lib/harness.sh
can_use_tool python-client || finish
python=$(realpath "$tools")/python-client/bin/python # has the dependencies of the Python client

tree=$(mktemp -d)
background="" worker=""
exec 9>&2 # a failing block exits while its output is redirected
cleanup()
{
    local rc=$?
    [ -z "$background" ] || kill "$background" 2>/dev/null || true
    [ -z "$worker" ] || kill "$worker" 2>/dev/null || true
    [ $rc = 0 ] || [ ! -e "$tree/out" ] || { echo "readme: output of the last block:"; cat "$tree/out"; } >&9
    [ ! -e "$tree/build/quickstart/settings" ] || deploy/local-cluster stop --dir "$tree/build/quickstart" || rc=1
    rm -rf "$tree"
    exit $rc
}
trap cleanup EXIT
die() { printf 'readme: %s\n' "$*" >&2; exit 1; }

cp -r CMakeLists.txt LICENSE README.md broker deploy docs proto raftlog tests "$tree"
cmake=$(command -v cmake)
mkdir "$tree/bin"
if [ -n "${HOLDFAST_LONG:-}" ]; then
    build=$tree/build
    printf '#!/bin/sh\nexec %s "$@" -O0 -Wno-format-truncation\n' "$(command -v "${CC:-cc}")" >"$tree/cc"
    chmod +x "$tree/cc"
    export CC=$tree/cc
else
    build=$(realpath "${HOLDFAST_BUILD:-build}")
    mkdir "$tree/build"
    ln -s "$build"/{holdfastd,holdfast,holdfast-gateway} "$tree/build"
    printf '#!/bin/sh\n' >"$tree/bin/cmake"
    chmod +x "$tree/bin/cmake"
fi
printf '#!/bin/sh\nPYTHONPATH=%s exec %s "$@"\n' "$tree/proto/python" "$python" >"$tree/bin/python"
chmod +x "$tree/bin/python"
cd "$tree"
PATH=$tree/bin:$PATH
unset HOLDFAST_CLUSTER HOLDFAST_BUILD CMAKE_GENERATOR

# until_printed PID TEXT COMMAND...: wait until the output of COMMAND contains TEXT. Fail if process PID ends first.
until_printed()
{
    local end=$((SECONDS + HOLDFAST_PATIENCE))
    until [[ $("${@:3}" 2>&1) = *"$2"* ]]; do
        [ $SECONDS -lt $end ] && kill -0 "$1" || die "'${*:3}' did not print '$2'"
        sleep 0.1
    done
}

stop_background()
{
    kill -TERM "$background"
    wait "$background"
    background=""
}

# run_python TEXT: run it on the quick start's cluster. A worker is stopped when it has received a message. A block that
# does not import the client begins with the last one that did.
run_python()
{
    local arguments program=$1
    if [[ $program = 'import holdfast_client'* ]]; then
        python_setup=$program
    else
        program=$python_setup$program
    fi
    arguments="\"$(deploy/local-cluster addresses --dir build/quickstart)\", timeout=$HOLDFAST_PATIENCE"
    program=${program//\"127.0.0.1:7410\"/$arguments}
    program=${program//'Client()'/"Client(timeout=$HOLDFAST_PATIENCE)"}
    if [[ $program != *.work\(* && $program != *.worker\(* ]]; then
        PYTHONPATH=proto/python "$python" -c "$program"
        return
    fi
    PYTHONPATH=proto/python "$python" -u -c "$program" &
    background=$!
    until_printed $background received cat out
    stop_background
}

# without_deadlines TEXT: lengthen the timeouts and leases that a slow machine could exceed, unless durations are tested.
without_deadlines()
{
    if [ "${HOLDFAST_TIMING:-}" = 1 ]; then
        echo "$1"
    else
        sed -E "s/(lease=|--wait )[0-9]+s/\1${HOLDFAST_PATIENCE}s/; s/--delay 1m/--delay 10m/
            s/^holdfast /&--timeout ${HOLDFAST_PATIENCE}s /" <<<"$1"
    fi
}

# Replace what differs from run to run: times, ids, receipts, ports, node numbers, durations and workers.
masked() { sed -E 's/[0-9-]{10}T[0-9:.]+Z/TIME/g; s/[0-9a-f]{32,}/ID/g; s/(node |leader |127\.0\.0\.1:)[0-9]+/\1N/g
    s/[0-9]+ ms/N ms/g; s/held by [^ ]+/held by WORKER/'; }

# expect_output TEXT: the lines of TEXT appear in the file "out", in this order. "..." stands for any text.
expect_output()
{
    local expected actual
    while IFS= read -r expected; do
        while IFS= read -r actual <&4 || die "$page shows a line that was not printed: $expected"; do
            # shellcheck disable=SC2053 # a pattern
            [[ $actual != ${expected//.../*} ]] || break
        done
    done < <(printf %s "$1" | masked) 4< <(masked <out)
}

# run_block LANGUAGE TEXT: run it in this shell, so that its variables stay set, and keep its output in the file "out".
run_block()
{
    local text=${2//RECEIPT/$receipt} block_end=$((SECONDS + HOLDFAST_PATIENCE))
    text=${text//ENTRY/$entry}
    printf '\n%s' "$text"
    text=${text/'kill $!'/stop_background}
    text=${text/$'&\n'/$'& background=$!\n'}
    text=${text//do sleep 1;/"do ((SECONDS < $block_end)) || die 'a loop does not end'; sleep 1;"}
    case $1 in
        sh) eval "$(without_deadlines "$text")" ;;
        python) run_python "$text" ;;
        *) die "$page has a block in an unknown language: '$1'" ;;
    esac >out 2>&1
    cat out
    [[ $text != ./deploy/quickstart* ]] || next_steps=$(sed -n '/things to try next/,$s/^     //p' out)
    entry=$(sed -n 's/^entry \([0-9]*\) .*/\1/p' out)
    receipt=$(sed -n 's/^ *receipt //p' out | tail -n 1 | grep . || echo "$receipt")
}

# follow PAGE MINIMUM: run the fenced blocks of PAGE, which must have at least MINIMUM of them.
# tests/install/packages runs the indented blocks of the tutorial, which use the default ports.
follow()
{
    local line language="" text="" inside=no count=0
    page=$1
    while IFS= read -r line <&3; do
        case $inside$line in
            no'```'*) inside=yes language=${line#'```'} text="" ;;
            yes'```')
                inside=no count=$((count + 1))
                if [ "$language" = text ]; then expect_output "$text"; else run_block "$language" "$text"; fi ;;
            yes*) text+=$line$'\n' ;;
        esac
    done 3<"$page"
    [ $count -ge "$2" ] || die "$page has only $count blocks"
}

receipt="" entry="" python_setup="" next_steps=""
path=$PATH
follow README.md 5
PATH=$path # each page must set its own variables
unset HOLDFAST_CLUSTER
deploy/local-cluster start --dir build/quickstart >/dev/null
PATH=$PWD/build:$PATH HOLDFAST_CLUSTER=$(deploy/local-cluster addresses --dir build/quickstart) follow docs/recipes.md 8
# The commands with which the quick start has ended work as they are printed.
bash -ec "$(without_deadlines "$next_steps")" >out 2>&1
grep -qw 'done' out || die "the quick start's next steps do not finish a job"
follow docs/tutorial.md 19
worker=""
[ ! -e build/quickstart ] || die "build/quickstart is still there"
rm out

DESTDIR=$tree/installed "$cmake" --install "$build" >/dev/null
prefix=$tree/installed/usr/local
"$prefix/bin/holdfastd" --version
"$prefix/bin/holdfast" --version
[ -s "$prefix/share/man/man1/holdfast.1" ] || die "no man page is installed"
for unit in holdfastd holdfast-gateway; do
    grep -q "^ExecStart=/usr/local/bin/$unit " "$prefix/lib/systemd/system/$unit.service" || die "no unit of $unit is installed"
done
[ -n "${HOLDFAST_LONG:-}" ] || finish
export PKG_CONFIG_PATH
PKG_CONFIG_PATH=$(dirname "$(find "$prefix" -name holdfast.pc)")
# shellcheck disable=SC2046 # several words
cc docs/examples/order_timeout.c $(pkg-config --cflags --libs holdfast) -o example ||
    die "an example does not build against what was installed"
