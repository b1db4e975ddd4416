# shellcheck shell=sh
# $1 is the number of pods for nodes. $2 is the URL of the gateways, if they can be reached without TLS.
queue=helm-test/$(date +%s)
holdfast --timeout 2m queue create "$queue" delete_unused_after=10m
holdfast send "$queue" hello
holdfast receive "$queue" --ack | grep hello
holdfast queue delete "$queue"
[ $# = 1 ] || wget -q -O - "$2/readyz"

# A node that has just restarted needs a moment to catch up.
for _ in $(seq 15); do
  holdfast cluster status --check >/dev/null 2>&1 && break
  sleep 2
done
holdfast cluster status --check
voters=$(holdfast cluster status --json | grep -c '"role":"voter"')
if [ "$voters" != "$1" ]; then
  echo "nodes.replicas is $1, but the number of voters is $voters. Add the other nodes with 'holdfast cluster add ID'."
  exit 1
fi
