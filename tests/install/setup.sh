#!/usr/bin/env bash
# deploy/holdfast-setup: three hosts (addresses of loopback, with folders of their own) from nothing to TLS, logins, a
# first user, and a backup that was checked; each line that it says to type is typed.
#
# usage: HOLDFAST_BUILD=build tests/install/setup.sh
set -euo pipefail
cd "$(dirname "$0")/../.."
. tests/lib/harness.sh
own_addresses # holdfast-setup always uses the default ports
root=$PWD
build=$(realpath "${HOLDFAST_BUILD:-build}")
work=$(mktemp -d)
pids=()
trap 'kill -9 ${pids[@]+"${pids[@]}"} 2>/dev/null || true; wait 2>/dev/null || true; rm -rf "$work"' EXIT
fail() { printf 'setup: %s\n' "$*" >&2; exit 1; }
export PATH=$build:$PATH

on() # HOST COMMAND...: as on that host
{
    local host=$1
    shift
    HOLDFAST_ETC=$work/$host/etc HOLDFAST_DATA=$work/$host/data HOLDFAST_BACKUPS=$work/$host/backups "$@"
}
setup=$root/deploy/holdfast-setup
mkdir -p "$work"/{1,2,3}
cd "$work"
on 1 "$setup" begin --no-start "$net".1 "$net".2 "$net".3 >said
for i in 2 3; do
    grep -q "holdfast-setup join --no-start holdfast-$i.tar" said || fail "it does not say what to do on host $i"
    on $i "$setup" join --no-start holdfast-$i.tar >/dev/null
    [ ! -e holdfast-$i.tar ] || fail 'a file with secrets is left behind'
done
! on 1 "$setup" begin --no-start a b c 2>err || fail 'a host that is set up was set up again'
[ "$(stat -c %a 1/etc/clients.key)" = 640 ] || fail 'others can read a key'
for i in 1 2 3; do
    mkdir -p $i/data-member
    # One loopback and one file system for three.
    sed -i -e "s/^http-listen.*/http-listen = $net.$i:7402/" -e "s|$work/1/|$work/$i/|" $i/etc/holdfastd.conf
    holdfastd --config $i/etc/holdfastd.conf >$i/log 2>&1 &
    pids+=($!)
done
until curl -fsS http://"$net".1:7402/readyz >/dev/null 2>&1; do
    [ $SECONDS -lt "$HOLDFAST_PATIENCE" ] || fail "$(cat ./*/log)"
    sleep 0.1
done
# The lines for the first user; the password is not typed here.
while IFS= read -r line; do
    eval "${line/user create ann/user create ann --no-password}" >/dev/null || fail "refused: $line"
done < <(grep -E '^  (\.|holdfast) ' said)
holdfast user list | grep -q ann || fail 'there is no first user'

on 1 "$setup" prometheus >/dev/null
[ "$(stat -c %a holdfast.token)" = 600 ] || fail "others can read Prometheus's token"
! curl -fs "http://$net.1:7402/metrics" >/dev/null || fail 'the metrics need no token'
until curl -fs -H "Authorization: Bearer $(<holdfast.token)" "http://$net.1:7402/metrics" >/dev/null; do
    [ $SECONDS -lt "$HOLDFAST_PATIENCE" ] || fail "Prometheus's token is rejected"
    sleep 0.05
done

mkdir 1/backups
touch 1/backups/{0-mine,zz-mine}
# The host's clock was wrong: later backups have earlier dates, and all are after today.
for day in {7..1}; do
    holdfast queue create "day$day" >/dev/null
    holdfast cluster backup "1/backups/2999-01-0$day-000000" >/dev/null
done
head -c 300 1/backups/2999-01-01-000000 >1/backups/2999-02-01-000000
tar -xOf "$root/tests/upgrade/stored/0.4.0.tar.xz" backup | tee foreign >1/backups/2000-01-01-000000
on 1 "$setup" backup >said || fail "$(cat said)"
holdfast cluster check-backup "$(head -n 1 said | cut -d' ' -f1)" >/dev/null || fail 'there is no backup'
[ "$(find 1/backups -mindepth 1 | wc -l)" = 11 ] && [ ! -e 1/backups/2999-01-07-000000 ] && [ -e 1/backups/0-mine ] ||
    fail "not just the oldest backup was removed: $(ls -A 1/backups)"
[ -e 1/backups/2999-02-01-000000.unreadable ] || fail 'a damaged backup counts among the seven'
cmp foreign 1/backups/2000-01-01-000000.* || fail 'the backup of another cluster is gone'

on 1 "$setup" archive >/dev/null
HOLDFAST_ARCHIVE=$work/archive on far "$setup" archive --no-start holdfast-archive.tar >/dev/null
[ ! -e holdfast-archive.tar ] || fail "a file with the archive's token is left behind"
# As holdfast-archive.service does it.
(set -a && . far/etc/archive.env && unset HOLDFAST_TOKEN &&
    exec holdfast archive run archive --token-file far/etc/archive-token --keep "$KEEP" --on-close="$ON_CLOSE") 2>log &
pids+=($!)
until holdfast archive status archive --check >/dev/null 2>&1; do
    kill -0 $! || fail "the archiver has ended: $(cat log)"
    sleep 0.05
done

# refused WORDS HOST ARGUMENT...
refused() { ! on "$2" "$setup" "${@:3}" 2>err && grep -q "$1" err || fail "${*:3}: not refused with '$1': $(cat err)"; }
refused 'named twice' 4 begin --no-start a b a
refused 'without a port' 4 begin --no-start a:7400 b c
refused 'not a node ID' 1 invite 65536 a
refused 'on the first host' 2 invite 4 a
refused 'is the address of node 3' 1 invite 2 "$net".3
[ ! -e holdfast-2.tar ] || fail 'a refused invitation left a file'
on 1 "$setup" invite 3 "$net".3 >/dev/null
refused 'is for node 3' 2 renew --no-start holdfast-3.tar
cp 3/etc/clients.crt before.crt
mkdir bin && ln -s /bin/false bin/systemctl # as on a host whose node is in a container
PATH=$work/bin:$PATH on 3 "$setup" renew holdfast-3.tar >/dev/null
! cmp -s 3/etc/clients.crt before.crt || fail 'the certificate was not renewed'
holdfastd --config 3/etc/holdfastd.conf --check-config >/dev/null

# After the loss of all hosts, clients trust the nodes that are made with the saved authority.
mkdir -p 5/etc/authority
cp 1/etc/authority/clients-ca.* 5/etc/authority/
refused 'has no nodes-ca.key' 5 begin --no-start "$net".{1,2,3}
cp 1/etc/authority/nodes-ca.* 5/etc/authority/
on 5 "$setup" begin --no-start "$net".{1,2,3} >/dev/null
openssl verify -CAfile 1/etc/clients-ca.crt 5/etc/clients.crt >/dev/null || fail 'the saved authority was not used'

# No interface has these addresses, as behind NAT. The nodes are not started.
on nat "$setup" begin --no-start 192.0.2.1 2001:db8::7401 '[::1]' >/dev/null
on nat6 "$setup" join --no-start holdfast-2.tar >/dev/null
on local6 "$setup" join --no-start holdfast-3.tar >/dev/null
has() { grep -qxF "$2" "$1"/etc/{holdfastd.conf,admin.env} || fail "$1 lacks '$2'"; }
has nat 'listen = 0.0.0.0:7400'
has nat 'advertise = 192.0.2.1:7400'
has nat6 'peer-listen = [::]:7401'
has local6 'listen = [::1]:7400'
has nat 'export HOLDFAST_CLUSTER=192.0.2.1:7400,[2001:db8::7401]:7400,[::1]:7400'
openssl verify -CAfile nat/etc/clients-ca.crt -verify_ip 2001:db8::7401 nat6/etc/clients.crt >/dev/null
refused 'without a port' 4 begin --no-start '[::1]:7400' b c
refused 'not a valid address' 4 begin --no-start 1::2::3 b c
echo 'setup: three hosts with TLS, logins, a user, a backup, an archive and a renewed certificate'
