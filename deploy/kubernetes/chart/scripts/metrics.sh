# shellcheck shell=sh
# Let the token in the file $1 read the metrics. Its Secret may be created later, and the cluster may be down.
until
  [ -s "$1" ] &&
    { holdfast user show prometheus || holdfast user create prometheus --no-password; } &&
    holdfast user grant prometheus _metrics view &&
    holdfast user token prometheus chart --new-token-file "$1"
do sleep 2; done
