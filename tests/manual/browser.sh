#!/usr/bin/env bash
# Chromium opens the built manual from its files, without a network, and finds common tasks: see browser.js.
#
# usage: tests/manual/browser.sh
set -euo pipefail
cd "$(dirname "$0")/../.."
# shellcheck source=tests/lib/harness.sh
. tests/lib/harness.sh
chromium=$(command -v chromium || command -v chromium-browser) || skip 'chromium is not installed'
need node
can_use_tool mkdocs || finish
can_use_tool browser || finish
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

docs/manual/build "$work/site"
NODE_PATH=$tools/browser/node_modules node tests/manual/browser.js "$chromium" "$work/site"
