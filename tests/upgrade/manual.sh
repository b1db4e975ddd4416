#!/usr/bin/env bash
# The commands of docs/operations/upgrade.md, typed on three machines that run the previous release: all are upgraded,
# one goes back and forth, the level is raised, and then nobody can go back.
#
# usage: HOLDFAST_RELEASE=VERSION tests/upgrade/manual.sh BUILD
#
# A machine is a folder with its own /usr/local, and a `systemctl` that starts and ends one process. Needs released.sh to
# have run.
set -euo pipefail
# shellcheck source=tests/lib/harness.sh
. "$(dirname "$0")/../lib/harness.sh"
build=$(cd "$1" && pwd)
page=$(cd "$(dirname "$0")/../.." && pwd)/docs/operations/upgrade.md
work=$(mktemp -d)
cd "$work"
ln -s "$build" build # where `cmake --install build` looks

declare -A node=()
trap '[ ${#node[@]} = 0 ] || kill -KILL "${node[@]}" 2>/dev/null || true; rm -rf "$work"' EXIT
die() { tail -n 5 n*/log >&2 || true; printf 'manual: %s\n' "$*" >&2; exit 1; }

own_addresses
export HOLDFAST_CLUSTER=$net.1:$port,$net.2:$port,$net.3:$port

# Of the machine $here.
systemctl()
{
    case $1 in
        start)
            "n$here/usr/local/bin/holdfastd" --config "n$here/holdfastd.conf" >>"n$here/log" 2>&1 &
            node[$here]=$! ;;
        stop)
            kill -TERM "${node[$here]}"
            wait "${node[$here]}" || die "node $here ended with an error"
            unset "node[$here]" ;;
    esac
}

# lines N: the Nth group of commands in the section.
lines()
{
    awk -v wanted="$1" '/^#+ / {on = $0 == "# Upgrade"}
        {is = on && sub(/^    /, "")} is && !was {group++} is && group == wanted {print} {was = is}' "$page"
}

# type_lines MACHINE N [FROM,TO]: that group, or some lines of it, on this machine.
type_lines()
{
    local line
    here=$1
    export DESTDIR=$work/n$here PATH=$work/n$here/usr/local/bin:$system_path
    while IFS= read -r line <&3; do
        printf 'node%s$ %s\n' "$here" "$line"
        eval "${line//\/usr\/local/$DESTDIR/usr/local}" >out 2>&1 3>&- || die "this line fails: $line: $(cat out)"
    done 3< <(lines "$2" | sed -n "${3:-1,99}p")
}
system_path=$PATH
upgrade=2 raise=3 back=5
[ "$(lines $upgrade | wc -l):$(lines $raise):$(lines $back | wc -l)" = "5:holdfast cluster upgrade:4" ] ||
    die "the section has other groups of commands than this test knows"

for here in 1 2 3; do
    mkdir -p n$here/usr/local/bin
    cp "$build/released/$HOLDFAST_RELEASE/holdfastd" n$here/usr/local/bin/
    cat >n$here/holdfastd.conf <<END
node-id = $here
data = $work/n$here/data
listen = $net.$here:$port
peer-listen = $net.$here:$((port + 1))
http-listen = off
peers = 1@$net.1:$((port + 1)),2@$net.2:$((port + 1)),3@$net.3:$((port + 1))
bootstrap = yes
END
    systemctl start
done
hf() { "$build/holdfast" "$@"; }
end=$((SECONDS + HOLDFAST_PATIENCE))
until hf queue create mail 2>/dev/null; do [ $SECONDS -lt $end ] || die "no cluster was founded"; done
leader=$(hf cluster status --json | sed -n 's/.*"leader":\([1-9]\).*/\1/p' | tail -n 1)

hf send mail 'before the upgrade' >/dev/null
for here in 1 2 3; do [ $here = "$leader" ] || type_lines $here $upgrade; done
type_lines "$leader" $upgrade
hf send mail 'after it' >/dev/null
type_lines 2 $back
hf cluster status | grep "node 2 runs version $HOLDFAST_RELEASE: upgrade it" || die "status does not tell who is behind"
hf send mail 'with one taken back' >/dev/null
type_lines 2 $upgrade
type_lines 1 $raise
hf send mail 'at the new level' >/dev/null

# Too late: it says so, and the new program goes on with what is there.
type_lines 3 $back 1,3
! wait "${node[3]}" || die "the old program runs at the new level"
grep 'written by a later version of holdfastd' n3/log || die "the old program does not say why"
type_lines 3 $upgrade 3,5
hf receive mail --max 10 --json >got
for text in 'before the upgrade' 'after it' 'with one taken back' 'at the new level'; do
    [ "$(grep -c "$text" got)" = 1 ] || die "not there once: $text: $(cat got)"
done
for here in 1 2 3; do systemctl stop; done
