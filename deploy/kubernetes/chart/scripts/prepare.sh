# shellcheck shell=sh
# A new volume may replace a lost one. The first node creates no cluster until its member file is removed.
[ "${POD##*-}" != 0 ] || [ -d data ] || { touch data.member && sync .; }
if [ -n "${MAINTENANCE:-}" ]; then
  echo "The node stays stopped for maintenance: $MAINTENANCE"
  trap 'exit 1' TERM
  while :; do sleep 1; done
fi
