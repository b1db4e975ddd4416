#!/usr/bin/env bash
# rules.sh must be able to fail: it refuses a test that does not exist, a test of another case, and a repeated id.
set -euo pipefail
cd "$(dirname "$0")/../.."
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
rc=0
cp -r tests "$folder/"
for plant in 'Every | 99.1 | a rule | `test_lease:nothing` |' \
    'Cases | Z-99 | a case | `test_lease:extend_counts_from_the_call` |' \
    'Every | 99.1 | a rule | maybe |' 'Every | 1.1 | a rule twice | `test_model:main` |'; do
    cp tests/checks/{rules,cases}.md "$folder/tests/checks/"
    sed -i -E "/^##? ${plant%% *} /a ${plant#* }" "$folder"/tests/checks/{rules,cases}.md
    if tests/checks/rules.sh "$folder" >/dev/null 2>&1; then
        echo "tests/checks/rules.sh accepts ${plant#* }" >&2
        rc=1
    fi
done
exit $rc
