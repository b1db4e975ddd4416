#!/usr/bin/env bash
# Every way to end a person's access, against every way to hold it, with a real oauth2-proxy. See lockout.py.
#
# usage: HOLDFAST_BUILD=build tests/doors/console/lockout.sh [TEST...]
set -euo pipefail
cd "$(dirname "$0")/../../.."
. tests/lib/harness.sh

need node openssl curl
for tool in oauth2-proxy oidc-provider; do can_use_tool $tool || finish; done
export NODE_PATH=$tools/oidc-provider/node_modules
PATH=$PATH:$tools/oauth2-proxy/usr/bin PYTHONPATH=$PYTHONPATH:$PWD/tests/install/manual \
    python3 -B tests/doors/console/lockout.py "$@"
