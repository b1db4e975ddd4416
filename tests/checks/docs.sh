#!/usr/bin/env bash
# Refuse docs that no longer tell the truth, as far as a script can see it:
#
# - every relative link in a Markdown file leads to a file, and to a heading if it names one (tests/checks/links.py);
# - every status and every operation number of proto/ stands in docs/protocol.md;
# - every option that holdfastd knows has its page docs/options/<option>.md, and no page is left over
#   (needs a built holdfastd: pass its path);
# - every folder with sources has its README.md, and that has a row for each file: | `wal` | ... | stands for wal.c and
#   wal.h, | `limits.h` | ... | for one file; and no row is left over;
# - the guides name no cluster level and no other release (tests/checks/history.py);
# - the files and functions that the maps of the code name exist (tests/checks/code_map.py);
# - every rule and every case names its tests (tests/checks/rules.sh).
#
# usage: tests/checks/docs.sh [HOLDFASTD]
set -euo pipefail
cd "$(dirname "$0")/../.."

daemon=${1:-}
bad=0
refuse() { printf 'docs: %s\n' "$*" >&2; bad=1; }

python3 tests/checks/links.py || bad=1
python3 tests/checks/history.py || bad=1
python3 tests/checks/code_map.py || bad=1

for folder in tests deploy; do
    [ -r "$folder/README.md" ] || refuse "$folder has no README.md"
done
while IFS= read -r folder; do
    [ -r "$folder/README.md" ] || { refuse "$folder has no README.md"; continue; }
    rows=$(sed -n 's/^| `\([a-z0-9_.]*\)` |.*/\1/p' "$folder/README.md")
    for file in "$folder"/*.[ch]; do
        name=${file##*/}
        grep -qxF -e "$name" -e "${name%.?}" <<<"$rows" || refuse "$folder/README.md has no row for $name"
    done
    for row in $rows; do
        [ -e "$folder/$row" ] || [ -e "$folder/$row.c" ] || [ -e "$folder/$row.h" ] ||
            refuse "$folder/README.md has a row for $row, which is not there"
    done
    twice=$(sort <<<"$rows" | uniq -d)
    [ -z "$twice" ] || refuse "$folder/README.md has two rows for" $twice
done < <(find proto raftlog broker -name '*.[ch]' -printf '%h\n' | sort -u)

if [ -r docs/protocol.md ]; then
    statuses=$(sed -n 's/^ *X(HF_[A-Z_]*, *-\{0,1\}\([0-9]*\), *"\([A-Za-z]*\)".*/\1|\2/p' proto/status.gen.h)
    operations=$(sed -n 's/^ *X(\([A-Z_]*\), \([0-9]*\), [A-Za-z]*).*/\1|\2/p' proto/op.gen.h)
    [ -n "$statuses" ] || refuse "proto/status.gen.h has no row that this script can read"
    [ -n "$operations" ] || refuse "proto/op.gen.h has no row that this script can read"
    while IFS='|' read -r number name; do
        grep -Eq "(^|[^0-9])$number([^0-9].*)?[^A-Za-z]$name([^A-Za-z]|\$)" docs/protocol.md ||
            refuse "docs/protocol.md does not name status $number $name"
    done <<<"$statuses"
    while IFS='|' read -r name number; do
        grep -Eq "(^|[^0-9])$number([^0-9].*)?[^A-Z_]$name([^A-Z_]|\$)|[^A-Z_]${name}[^A-Z_].*[^0-9]$number([^0-9]|\$)" \
            docs/protocol.md || refuse "docs/protocol.md does not name operation $number $name"
    done <<<"$operations"
else
    refuse "there is no docs/protocol.md"
fi

for fault in $(sed -n 's/^ *X(\([a-z_]*\),.*/\1/p' proto/planted.h); do
    row=$(sed -n "s/^$fault: *//p" tests/mutants)
    [ -n "$row" ] || refuse "tests/mutants names no test for the planted fault $fault"
    grep -rqE "(PLANTED\(|MACHINE_GAPS\(m, )$fault\)" raftlog broker proto ||
        refuse "the fault $fault of proto/planted.h is planted nowhere"
done

if [ -n "$daemon" ]; then
    options=$("$daemon" --help | sed -n 's/^ *--\([a-z][a-z-]*\).*/\1/p' |
        grep -vxE 'help|version|config|check-config|dev|restore|check-backup|rescue|confirm|without-log|until|entry|paused|force|json' | sort -u)
    [ -n "$options" ] || refuse "$daemon --help lists no option"
    for option in $options; do
        [ -r "docs/options/$option.md" ] || refuse "option --$option has no page docs/options/$option.md"
    done
    for page in docs/options/*.md; do
        name=$(basename "$page" .md)
        [ "$name" = README ] || grep -qx "$name" <<<"$options" ||
            refuse "$page describes an option that holdfastd does not know"
    done
fi

tests/checks/rules.sh || bad=1

exit $bad
