# shellcheck shell=sh
# A backup replaces that of the same weekday only if it is intact and of the same cluster.
cluster_of() { holdfast cluster check-backup "$1" --json | sed -n 's/.*"cluster_id": *"\([0-9a-f]*\)".*/\1/p' | grep .; }
day=$(date +%A)
holdfast cluster backup new
new=$(cluster_of new)
if [ -e "$day" ]; then
  old=$(cluster_of "$day") || old=unreadable
  [ "$old" = "$new" ] || mv -v "$day" "$day.$old"
fi
mv new "$day"
sync .
