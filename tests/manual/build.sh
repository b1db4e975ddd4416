#!/usr/bin/env bash
# The manual builds without a warning, and loads nothing from a network. In a tree of two pages, a broken link, a
# missing heading and a page outside the navigation fail the build.
#
# usage: tests/manual/build.sh
set -euo pipefail
cd "$(dirname "$0")/../.."
# shellcheck source=tests/lib/harness.sh
. tests/lib/harness.sh
can_use_tool mkdocs || finish
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
die() { printf 'manual: %s\n' "$*" >&2; exit 1; }

docs/manual/build "$work/site"
grep -q 'Undo a purge' "$work/site/search/search_index.js" || die "the search index lacks a heading"
! grep -rE --include='*.html' '<(script|link|img) [^>]*(src|href)="(https?:)?//' "$work/site" ||
    die "these lines need a network"
grep -q '<code>holdfastd --rescue --confirm' "$work/site/docs/operations/recovery.html" ||
    die "a command in a list is not shown as code"
if docs/manual/build "$work" 2>/dev/null || [ ! -e "$work/site" ]; then
    die "a directory with other files was replaced"
fi

mkdir "$work/tree"
cp -r --parents .python-version docs/manual tests/tools/{install,mkdocs} tests/lib/harness.sh "$work/tree"
HOLDFAST_TOOLS=$(realpath "$tools")
export HOLDFAST_TOOLS
cd "$work/tree"
sed -i '/^nav:/,$c nav: [README.md]' docs/manual/mkdocs.yml
echo '[file](absent.md) [heading](docs/unlisted.md#absent)' >README.md
echo '# Unlisted' >docs/unlisted.md
! docs/manual/build >log 2>&1 || die "a broken manual was built"
for warning in "link 'absent.md'" "anchor '#absent'" 'not included in the "nav"'; do
    grep -q "WARNING.*$warning" log || die "no warning says $warning: $(cat log)"
done
