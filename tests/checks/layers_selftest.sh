#!/usr/bin/env bash
# tests/layers.sh must be able to fail: it refuses each of these planted includes.
set -euo pipefail
cd "$(dirname "$0")/../.."
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
rc=0
plants=('proto/a.c "raftlog/machine/machine.h"' 'raftlog/log/wal.c "broker/daemon/request/conn.h"' 'broker/daemon/a.c "raftlog/store/store.h"'
    'raftlog/machine/queue.c <lmdb.h>' 'broker/daemon/request/conn.c <openssl/ssl.h>' 'broker/daemon/a.c <raft.h>'
    'proto/op.c <msgpack.h>' 'proto/a.c <uv.h>' 'proto/a.c "op.h"'
    'proto/op.c "proto/client/run.h"' 'raftlog/log/wal.c "raftlog/consensus/driver.h"'
    'raftlog/machine/queue.c "raftlog/image/digest.h"' 'broker/daemon/a.c "broker/tool/tool_command.h"'
    'broker/gateway/call/call.c "proto/client/client.h"' 'proto/client/embed.h "proto/client/finder.h"')
mkdir "$folder/tree"
cp -r proto raftlog broker "$folder/tree/"
places=()
for plant in "${plants[@]}"; do
    file=${plant%% *}
    printf '#include %s\n' "${plant#* }" >>"$folder/tree/$file"
    places+=("$file:$(wc -l <"$folder/tree/$file"): ")
done
said=$(tests/layers.sh "$folder/tree" 2>&1) && rc=1
for i in "${!plants[@]}"; do
    grep -qF "${places[i]}" <<<"$said" || { echo "tests/layers.sh accepts ${plants[i]}" >&2; rc=1; }
done
# A door may not use sockets, TLS or a loop, even through a header that it is allowed to include.
rm -rf "$folder/tree"
mkdir -p "$folder/tree/broker/gateway/doors/sqs"
plants=('#include <sys/socket.h>' '#include <uv.h>' '#include <microhttpd.h>' '    int fd = accept4(port, NULL, NULL, 0);'
    '    c->tls = tls_open(context, TLS_ACCEPT, NULL);' '    uv_run(loop, UV_RUN_ONCE);' '    *n = poll(fds, 1, -1);'
    '    struct tls *t = tls_open(context, TLS_ACCEPT, NULL);' '    if (a / b > 1 && accept(port, 0, 0) > 0) {')
printf '%s\n' "${plants[@]}" >"$folder/tree/broker/gateway/doors/sqs/a.c"
said=$(tests/layers.sh "$folder/tree" 2>&1) && rc=1
for i in "${!plants[@]}"; do
    grep -q "a.c:$((i + 1)): a door must not" <<<"$said" || { echo "tests/layers.sh accepts ${plants[i]}" >&2; rc=1; }
done
# The door of RocketMQ has no variables outside its struct.
mkdir "$folder/tree/broker/gateway/doors/rocketmq"
plants=('static int count;' '    static uint64_t salts[SALTS];' 'static struct {' 'static const char *last = "";'
    'static void (*hook)(void);' 'int count = 1;' 'struct where_cache compiled;')
printf '%s\n' "${plants[@]}" >"$folder/tree/broker/gateway/doors/rocketmq/a.c"
said=$(tests/layers.sh "$folder/tree" 2>&1) && rc=1
for i in "${!plants[@]}"; do
    grep -q "a.c:$((i + 1)): the state of" <<<"$said" || { echo "tests/layers.sh accepts ${plants[i]}" >&2; rc=1; }
done
# Two rooms that include each other need a row that names a room below it.
sed 's|^raftlog/log: .*|& raftlog/consensus|' tests/layers.sh >"$folder/layers.sh"
if bash "$folder/layers.sh" . >/dev/null 2>&1; then
    echo "tests/layers.sh accepts that raftlog/log and raftlog/consensus include each other" >&2
    rc=1
fi
exit $rc
