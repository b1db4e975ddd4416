# shellcheck shell=sh
queue=helm-test/$(date +%s)
holdfast --timeout 2m queue create "$queue" delete_unused_after=10m
holdfast send "$queue" hello
holdfast receive "$queue" --ack | grep hello
holdfast queue delete "$queue"
[ $# = 0 ] || wget -q -O - "$1/readyz"
