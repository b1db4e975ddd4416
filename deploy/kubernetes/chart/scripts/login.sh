# shellcheck shell=sh
# The readiness probe needs a login. Its token is derived, so it is the same in every pod and in every backup.
umask 077
{ echo gateway login; cat "$1/key-secret"; } | sha256sum | cut -c -64 >token
trap 'exit 1' TERM
until
  { holdfast user show holdfast-gateway || holdfast user create holdfast-gateway --no-password; } &&
    holdfast user grant holdfast-gateway holdfast-gateway/probe receive &&
    holdfast user token holdfast-gateway pods --new-token-file token
do sleep 1; done
# The Secret of release 0.4.0 has a self-signed certificate and no ca.crt.
if [ -e "$1/ca.crt" ]; then ca=ca.crt; else ca=tls.crt; fi
ln -sf /etc/holdfast/$ca ca.crt
