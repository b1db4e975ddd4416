# shellcheck shell=sh
# Fail if $1 pods would leave a member of the cluster without its pod. It would still count as a voter, so the next
# restart could cost the majority. $current_nodes is the number of pods before the change. If the cluster is
# paused, $current_paused is the number before the pause.
refuse() {
  printf '%s\n' "Refused: $1" "$2"
  echo "If this was a rollback, Helm blocks upgrades until you roll back to the revision that 'helm history' calls deployed."
  exit 1
}
pods=${current_paused:-${current_nodes:-0}}
highest=$(holdfast cluster status --json |
  sed -nE '/"role":"(none|foreign)"/!s/^\{"id":([0-9]+),.*/\1/p' | sort -n | tail -n 1)
if [ "${highest:-0}" -gt "$1" ]; then
  refuse "nodes.replicas would be $1, but node $highest is a member of the cluster and would have no pod." \
    "Set nodes.replicas=$highest. To shrink the cluster, first run 'holdfast cluster remove ID' for each id above $1."
fi
# A change that removes no pod must be possible while the cluster is down, because it may be the repair.
if [ -z "$highest" ] && [ "$pods" -gt "$1" ]; then
  refuse "nodes.replicas would fall from $pods to $1, and no node says which members the cluster has." \
    "Set nodes.replicas=$pods. If you are sure that no member loses its pod, run Helm with --no-hooks."
fi
