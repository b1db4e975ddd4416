#!/usr/bin/env bash
# The OpenAPI document describes the API: clients that are generated from it work, and schemathesis finds no request
# or response in which the two differ. Schemathesis calls every operation, so the node is this test's own.
#
# usage: HOLDFAST_BUILD=build [SEED=1] [EXAMPLES=20] tests/doors/api/openapi.sh
#
# The tools come from tests/tools/install. If one is missing, the others run and the test ends as skipped.
set -euo pipefail
cd "$(dirname "$0")/../../.."
. tests/lib/harness.sh
need curl
here=$PWD/tests/doors/api
work=$(mktemp -d)
trap 'deploy/local-cluster stop --dir "$work/cluster" >/dev/null 2>&1 || true; rm -rf "$work"' EXIT

start_cluster --dir "$work/cluster" --nodes 1 --build "${HOLDFAST_BUILD:-build}" \
    ${HOLDFAST_BASE_PORT:+--base-port "$HOLDFAST_BASE_PORT"}
URL=$(deploy/local-cluster gateway --dir "$work/cluster")
export URL PYTHONDONTWRITEBYTECODE=1
curl -sSf "$URL/v1/openapi.json" >"$work/openapi.json"

if can_use_tool openapi-python; then (
    cd "$work"
    echo 'post_hooks: []' >generator.yml
    # It reads no streams, and would warn about /v1/subscribe.
    echo 'content_type_overrides: {application/x-ndjson: application/json}' >>generator.yml
    "$tools/openapi-python/bin/openapi-python-client" generate --path openapi.json --meta none --fail-on-warning \
        --config generator.yml --output-path holdfast
    PYTHONPATH=. "$tools/openapi-python/bin/python" "$here/generated_client.py"
) fi
if can_use node && can_use_tool openapi-typescript; then (
    cd "$work"
    ln -s "$tools/openapi-typescript/node_modules" .
    cp "$here/generated_client.mts" .
    node_modules/.bin/openapi-typescript openapi.json --default-non-nullable=false -o holdfast.d.mts
    node_modules/.bin/tsc --strict --skipLibCheck --target es2022 --module nodenext generated_client.mts
    node generated_client.mjs
) fi
if can_use_tool schemathesis; then (
    cd "$work"
    # Values from earlier responses would make a run depend on more than its seed.
    printf '[phases.fuzzing.extra-data-sources]\nresponses = false\n' >schemathesis.toml
    # These are its usual statuses of a rejection, and the two for a parameter that is too long.
    printf '[checks.negative_data_rejection]\nexpected-statuses = [%s]\n' \
        '400, 401, 403, 404, 405, 406, 409, 413, 414, 415, 422, 428, 429, "5xx"' >>schemathesis.toml
    # schemathesis_hooks.py replaces the check that is excluded here.
    PYTHONPATH=$here SCHEMATHESIS_HOOKS=schemathesis_hooks "$tools/schemathesis/bin/schemathesis" run openapi.json \
        --url "$URL" --mode all --phases fuzzing --seed "${SEED:-1}" --max-examples "${EXAMPLES:-20}" \
        --checks all --exclude-checks positive_data_acceptance --generation-database none \
        --suppress-health-check all --request-timeout 60 --max-response-time 60 --warnings off --no-color
) fi
finish
