#!/usr/bin/env bash
# What a release promises of its programs:
#
# - its number is greater than that of the last one (in tests/upgrade/releases), and stands in CMakeLists.txt
#   alone: programs, man pages, holdfast.pc and the shared library have it from there, and the changelog of the Debian
#   packages, which must have one of its own, has the same;
# - programs that were linked with the library of an earlier release still find it;
# - holdfastd carries the libraft that it was tested with: another one on the machine has no effect.
#
# usage: tests/install/release.sh BUILD
set -euo pipefail
root=$(cd "$(dirname "$0")/../.." && pwd)
build=$1
bad=0
refuse() { printf 'release: %s\n' "$*" >&2; bad=1; }

number=$(sed -n 's/^project(holdfast VERSION \([0-9.]*\) .*/\1/p' "$root/CMakeLists.txt")
last=$(sed -nE 's/^([0-9.]+) [0-9a-f]{40} .*/\1/p' "$root/tests/upgrade/releases" | sort -V | tail -n 1)
[ -n "$number" ] || refuse "CMakeLists.txt has no number"
[ -n "$last" ] || refuse "tests/upgrade/releases names no release with its commit"
[ "$number" != "$last" ] && [ "$(printf '%s\n' "$number" "$last" | sort -V | tail -n 1)" = "$number" ] ||
    refuse "$last is released: CMakeLists.txt needs a greater number than $number"
grep -qF "version $number" "$root/docs/operations/upgrade.md" || refuse "docs/operations/upgrade.md does not show version $number"
grep -qF "This is version $number." "$root/README.md" || refuse "README.md does not name version $number"

debian=$(sed -n '1s/^holdfast (\([^)]*\)) .*/\1/p' "$root/deploy/debian/changelog")
[ "$debian" = "$number" ] || refuse "deploy/debian/changelog begins with $debian, not with $number"

has() { grep -qF -- "$2" <<<"$3" || refuse "$1 does not have \"$2\", but: $3"; }
has Chart.yaml "version: $number appVersion: $number " "$(tr '\n' ' ' <"$root/deploy/kubernetes/chart/Chart.yaml")"
"$root/deploy/kubernetes/generate" --check || bad=1
has "holdfastd --version" "holdfastd $number" "$("$build/holdfastd" --version)"
has "holdfast --version" "holdfast $number" "$("$build/holdfast" --version)"
for page in holdfastd holdfast; do
    has "$page.1" "$number" "$(grep '^\.TH' "$build/man/$page.1" | sed 's/\\-/-/g')"
done
has holdfast.pc "Version: $number" "$(grep ^Version "$build/holdfast.pc")"
has libholdfast.so "libholdfast.so.$number" "$(readlink -f "$build/libholdfast.so")"
has libholdfast.so "[libholdfast.so.0]" "$(readelf -d "$build/libholdfast.so" | grep SONAME)"

libraries=$(ldd "$build/holdfastd")
grep -q libuv <<<"$libraries" || refuse "ldd does not tell the libraries of holdfastd: $libraries"
! grep libraft <<<"$libraries" || refuse "holdfastd loads the libraft of the machine"

exit $bad
