# shellcheck shell=sh
id=$((${POD##*-} + 1)) peers=
for i in $(seq $((id > NODES ? id : NODES))); do
  peers=$peers${peers:+,}$i@$NAME-$((i - 1)).$NAME:7401
done
exec holdfastd --node-id $id --peers "$peers" --data "$PWD/data" --bootstrap "$@"
