#!/usr/bin/env bash
# Refuse an include that points upward, or a library where its one file is another.
#
#   broker -> raftlog -> proto -> libc, msgpack, OpenSSL
#
# The rooms table below says for each folder which others its files may include. So no two folders include each other,
# except for the subfolders of raftlog/machine and raftlog/node, which count as part of them, and
# broker/daemon/inspect, which counts as part of broker/daemon/request.
#
# - broker sees of raftlog only raftlog.h and command.h (and machine.h, which raftlog.h brings); broker/tool is a client
#   like any other, and sees only raftlog/rules: the state machine's checks that need no state. It may
#   also include raftlog/store/page_cache.h, which is the room "page_cache".
# - Of the client library, the gateway sees only holdfast.h and proto/client/embed.h, which is the room "embed".
# - holdfast.h, which is installed, includes nothing of ours.
# - The doors of the gateway (broker/gateway/doors/*/) stand on its floor and never on each other; its main.c opens them.
# - <msgpack.h> lives in proto/pack.c, <lmdb.h> in raftlog/store, <raft.h> in raftlog/consensus/core.c, OpenSSL's
#   hashes in proto/secret.c and raftlog/peer/handshake.c, its TLS in proto/tls.c, its RSA in
#   broker/gateway/push/mns_key.c, and the alerts of libcurl's connections in tls_watch.c beside it.
# - <nghttp2/nghttp2.h> lives in broker/gateway/net/grpc_inside.h.
# - libcurl lives in broker/gateway/push/transfer.c, and its URL parser in url.c beside it.
# - GnuTLS, which libmicrohttpd brings, lives in broker/gateway/net/server_tls.c.
# - A door (broker/gateway/doors/) accepts no socket, touches no TLS and runs no loop: net/ and call/ do that.
# - doors/rocketmq has no variable outside its struct rocketmq, so that each thread could open one.
# - <uv.h> stays out of proto, and in raftlog out of everything that the simulator runs.
# - Includes of ours are written from the repository root, so that the direction can be seen in each file.
#
# usage: tests/layers.sh [ROOT]
set -euo pipefail
cd "${1:-$(dirname "$0")/..}"

bad=0
refuse()
{
    printf '%s: %s\n' "$1" "$2" >&2
    bad=1
}

# Room: the rooms that its files may include beside their own. A row may only name rooms of rows above it: that is
# checked, and it is what keeps the rooms without a circle. "interface" is raftlog.h and what it brings.
rooms='
proto:
embed:              proto
proto/client:       proto embed
rules:              proto
interface:          proto rules
page_cache:
raftlog/store:      proto page_cache
raftlog/machine:    proto rules interface raftlog/store
raftlog/image:      proto rules interface page_cache raftlog/store raftlog/machine
raftlog/log:        proto
raftlog/consensus:  proto raftlog/log
raftlog/peer:       proto rules interface raftlog/log
raftlog/node:       proto rules interface page_cache raftlog/store raftlog/machine raftlog/image raftlog/log raftlog/consensus raftlog/peer
broker/base:        proto rules
broker/message:     proto rules
broker/json:        proto broker/base broker/message
broker/daemon/leader: proto rules interface broker/base
broker/daemon/request: proto embed proto/client rules interface broker/base broker/daemon/leader
broker/definitions: proto embed proto/client rules broker/base broker/json broker/message
broker/archive:     proto rules broker/base
broker/daemon/archive: proto rules interface broker/base broker/archive broker/definitions
broker/daemon:      proto embed proto/client rules interface broker/base broker/daemon/leader broker/daemon/request broker/archive broker/daemon/archive
broker/tool:        proto embed proto/client rules page_cache broker/base broker/message broker/json broker/definitions broker/archive
broker/tool/archive: proto embed proto/client rules broker/base broker/definitions broker/archive broker/tool
broker/tool/bench:  proto embed proto/client broker/base broker/tool
broker/tool/drill:  proto embed proto/client broker/base broker/tool
broker/gateway/codec: proto broker/message
broker/gateway/net: proto broker/base broker/message
broker/gateway/call: proto embed broker/base broker/gateway/codec broker/gateway/net
broker/gateway/push: proto embed rules broker/base broker/gateway/codec broker/gateway/net broker/gateway/call broker/message
broker/gateway/doors/api: proto embed broker/base broker/gateway/codec broker/gateway/net broker/gateway/call broker/message broker/json
broker/gateway/doors/sqs: proto embed broker/base broker/gateway/codec broker/gateway/net broker/gateway/call broker/message
broker/gateway/doors/rocketmq: proto embed rules broker/base broker/gateway/codec broker/gateway/net broker/gateway/call broker/message
broker/gateway/doors/rocketmq/remoting: proto embed rules broker/base broker/gateway/codec broker/gateway/net broker/gateway/call broker/message broker/gateway/doors/rocketmq
broker/gateway/doors/mns: proto embed rules broker/base broker/gateway/codec broker/gateway/net broker/gateway/call broker/message
broker/gateway/doors/console: proto embed broker/base broker/gateway/codec broker/gateway/net broker/gateway/call broker/gateway/push broker/definitions
broker/gateway/doors/beanstalk: proto embed broker/base broker/gateway/codec broker/gateway/net broker/gateway/call
broker/gateway:     proto embed broker/base broker/gateway/codec broker/gateway/net broker/gateway/call broker/gateway/push broker/gateway/doors/api broker/gateway/doors/sqs broker/gateway/doors/rocketmq broker/gateway/doors/rocketmq/remoting broker/gateway/doors/mns broker/gateway/doors/console broker/gateway/doors/beanstalk
'
declare -A may
while IFS=: read -r room others; do
    [ -n "$room" ] || continue
    for other in $others; do
        [ -n "${may[$other]+known}" ] || refuse tests/layers.sh "the row of $room names $other, which is not above it"
    done
    may[$room]=" $room $others "
done <<<"$(tr -s ' ' <<<"$rooms")"

# room_of FILE: sets $room.
room_of()
{
    case "$1" in
        raftlog/raftlog.h|raftlog/command.*|raftlog/level.h|raftlog/space_use.h|raftlog/machine/machine.h|raftlog/machine/undo/removable.h) room=interface ;;
        raftlog/machine/history/explain.h|raftlog/machine/history/levels.h|raftlog/machine/frozen/frozen.h|raftlog/tunnel.h) room=interface ;;
        raftlog/machine/frozen/activity.h|raftlog/machine/frozen/quarantine.h|raftlog/machine/merged.h) room=interface ;;
        raftlog/failure.*|raftlog/machine/admission/room.h|raftlog/machine/date_offset.h) room=interface ;;
        raftlog/machine/seen_time.h|raftlog/machine/monitored.h|raftlog/machine/lease/consumer_access.h) room=interface ;;
        raftlog/machine/access/namesake.h) room=interface ;;
        broker/daemon/inspect/*) room=broker/daemon/request ;;
        proto/client/embed.h) room=embed ;;
        raftlog/store/page_cache.h) room=page_cache ;;
        raftlog/rules/*) room=rules ;;
        raftlog/machine/*) room=raftlog/machine ;;
        raftlog/node/*) room=raftlog/node ;;
        *) room=${1%/*} ;;
    esac
}

# The libuv half of raftlog: everything else must run on a simulator's loop.
uv_half=' raftlog/raftlog.h raftlog/node/node.c raftlog/node/node.h raftlog/peer/peer.c raftlog/peer/peer.h
    raftlog/node/apply/preloader.h raftlog/log/disk_posix.c raftlog/log/writers.h
    raftlog/log/disk_posix.h raftlog/node/refill/transfer.c raftlog/node/refill/transfer.h '

folders=()
for folder in proto raftlog broker tests; do [ ! -d $folder ] || folders+=("$folder"); done
sources=$(find "${folders[@]}" -name '*.[ch]' | sort)
[ -n "$sources" ] || { echo "layers: no sources found in $(pwd)" >&2; exit 1; }

while IFS=: read -r file line text; do
    where=$file:$line
    layer=${file%%/*}
    [[ $text =~ ^[[:space:]]*#[[:space:]]*include[[:space:]]*[\<\"]([^\>\"]*) ]] || continue
    target=${BASH_REMATCH[1]}
    case "$text" in *\"*) ours=yes ;; *) ours=no ;; esac

    if [ $ours = yes ]; then
        case "$target" in
            proto/*|raftlog/*|broker/*|tests/*)
                [ -e "$target" ] || refuse "$where" "$target does not exist" ;;
            *) refuse "$where" "\"$target\" is not written from the repository root" ;;
        esac
    fi
    [ "$layer" != tests ] || continue
    [ "$file" != proto/holdfast.h ] || [ $ours = no ] ||
        refuse "$where" "holdfast.h is installed alone; it must not include $target"
    if [ $ours = yes ]; then
        room_of "$file"
        from=$room
        room_of "$target"
        [ -n "${may[$from]+known}" ] || refuse "$where" "tests/layers.sh has no row for the folder $from"
        case "${may[$from]- $room }" in *" $room "*) ;;
            *) refuse "$where" "$from must not include $target: it may include only${may[$from]# "$from"}" ;;
        esac
    fi
    case "$target" in
        lmdb.h|*/store_lmdb.h) [ "${file%/*}" = raftlog/store ] || refuse "$where" "<lmdb.h> belongs to raftlog/store" ;;
        msgpack.h|msgpack/*)
            [ "$file" = proto/pack.c ] || refuse "$where" "<$target> belongs to proto/pack.c" ;;
        raft.h|raft/*)
            [ "$file" = raftlog/consensus/core.c ] || refuse "$where" "<$target> belongs to raftlog/consensus/core.c" ;;
        openssl/ssl.h|openssl/x509*|openssl/bio.h|openssl/pem.h|openssl/err.h)
            case "$file" in proto/tls.c|proto/tls_check.c|proto/tls_inside.h|broker/gateway/push/mns_key.c|broker/gateway/push/tls_watch.c) ;;
                *) refuse "$where" "<$target> belongs to proto/tls.c" ;;
            esac ;;
        nghttp2/*)
            [ "$file" = broker/gateway/net/grpc_inside.h ] ||
                refuse "$where" "<$target> belongs to broker/gateway/net/grpc_inside.h" ;;
        curl/urlapi.h)
            [ "$file" = broker/gateway/push/url.c ] || refuse "$where" "<$target> belongs to broker/gateway/push/url.c" ;;
        curl/*)
            [ "$file" = broker/gateway/push/transfer.c ] ||
                refuse "$where" "<$target> belongs to broker/gateway/push/transfer.c" ;;
        gnutls/*)
            [ "$file" = broker/gateway/net/server_tls.c ] || refuse "$where" "<$target> belongs to broker/gateway/net/server_tls.c" ;;
        openssl/*)
            case "$file" in proto/secret.c|proto/encoding.c|raftlog/peer/handshake.c|broker/gateway/codec/encode.c) ;;
                *) refuse "$where" "<$target> belongs to proto/secret.c" ;;
            esac ;;
        uv.h)
            case "$layer" in
                proto) refuse "$where" "proto must not depend on libuv" ;;
                raftlog)
                    case "$uv_half" in *" $file "*|*" $file"$'\n'*) ;;
                        *) refuse "$where" "<uv.h> belongs to the libuv half of raftlog:$uv_half" ;;
                    esac ;;
            esac ;;
    esac
done < <(grep -nHE '^[[:space:]]*#[[:space:]]*include' $sources)

# Headers reach a door through net/, too, so calls are checked as well as includes.
door_headers='sys/(socket|epoll|select|poll|timerfd|signalfd|eventfd)|poll|netdb|uv|microhttpd|netinet/.*'
door_headers+='|proto/tls|broker/base/certificates|broker/gateway/net/server_tls|broker/gateway/call/poller'
door_calls='accept4?|bind|listen|connect|socket|shutdown|[gs]etsockopt|send(to|msg)?|recv(from|msg)?|p?poll|p?select'
door_calls+='|(epoll|uv|MHD|tls|server_tls|certificates|gnutls|SSL)_[A-Za-z0-9_]+|address_bind|listener_open|hf_poll|net_flush'
if [ -d broker/gateway/doors ]; then
    while IFS=: read -r file line _; do
        refuse "$file:$line" "a door must not use sockets, TLS or the event loop: that belongs to broker/gateway/net"
    done < <(grep -rnE --include='*.[ch]' \
        -e "^[[:space:]]*#[[:space:]]*include[[:space:]]*[<\"]($door_headers)\.h" \
        -e "\\b($door_calls)\\(" broker/gateway/doors | grep -vE '^[^:]*:[0-9]+: *(/\*|\* )')
fi

# Static variables, function pointers and global variables. Of a pointer, `const` must follow the star.
variable='^ *static [^(]*([;={[]|\(\*)|^[a-z][^(]* [^(]*(=|\];|[a-z_0-9];)'
constant='^[^:]*:[0-9]+: *((static )?const [^*=]*(\*const [^*=]*)?[={]|typedef |extern const |enum [a-z_ ]*\{|struct \w+;)'
if [ -d broker/gateway/doors/rocketmq ]; then
    while IFS=: read -r file line _; do
        refuse "$file:$line" "the state of this door belongs to struct rocketmq in door.h"
    done < <(grep -rnE --include='*.[ch]' "$variable" broker/gateway/doors/rocketmq | grep -vE "$constant")
fi

# message.h defines what tells the state of a job, and message.c stores it.
if [ -d raftlog/machine ]; then
    while IFS=: read -r file line _; do
        refuse "$file:$line" "only raftlog/machine/standing.c and standing.h may read the flags that tell a job's state"
    done < <(grep -rnE --include='*.[ch]' 'SLOT_RETRY|SLOT_LAPSED|slot(->|\.)cause' raftlog broker |
        grep -vE '^raftlog/machine/(standing|message)\.[ch]:')
fi

exit $bad
