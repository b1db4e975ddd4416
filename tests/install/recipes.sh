#!/usr/bin/env bash
# The files of a node, made as the documents say: the secrets of deploy/README.md, "By hand", and the
# certificates of docs/operations/tls.md. holdfastd takes the sample configuration with each, and the service, which
# runs with the group holdfast, may read them.
#
# usage: tests/install/recipes.sh BUILD
set -euo pipefail
cd "$(dirname "$0")/../.."
home=$PWD
build=$(realpath "$1")

scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
die() { printf 'recipes: %s\n' "$*" >&2; exit 1; }
etc=$scratch/etc
group=$(id -gn)

# run_lines: commands on stdin, with the folders of this test for those of a machine.
run_lines()
{
    sed -e "s:/etc/holdfast:$etc:g" -e "s: deploy/: $home/deploy/:g" -e "s/-g holdfast/-g $group/" \
        -e "s:^holdfastd:$build/holdfastd:" >commands
    bash -eu commands >out 2>&1 || die "$1: $(cat commands out)"
}

# use_scratch: the same for the configuration.
use_scratch()
{
    sed -i -e "s:/etc/holdfast:$etc:g" -e "s:/var/lib/holdfast:$scratch/var/holdfast:g" "$etc/holdfastd.conf"
}

mkdir "$scratch/var"
cd "$scratch"

lines=$(sed -n '/^## By hand/,/^## /s/^    //p' "$home/deploy/README.md" |
    grep -E 'openssl|install -|--check-config')
grep -v -- --check-config <<<"$lines" | run_lines "deploy/README.md"
use_scratch
! "$build/holdfastd" --config "$etc/holdfastd.conf" --check-config >out 2>&1 && grep -q 'set tls-cert' out ||
    die "without TLS: $(cat out)"

tls=$(sed '/^## /q' "$home/docs/operations/tls.md")
{
    sed -n '/^```sh$/,/^```$/p' <<<"$tls" | grep -v '^```'
    sed -n 's/^    install/install/p' <<<"$tls"
} | run_lines "docs/operations/tls.md"
sed -n '/^```$/,/^```$/p' <<<"$tls" | grep '^[a-z-]* = ' >>"$etc/holdfastd.conf"
use_scratch
grep -- --check-config <<<"$lines" | run_lines "deploy/README.md"

while read -r file; do
    mode=$(stat -c %A "$file")
    [ "${mode:4:1}" = r ] || die "$file is $mode: the service may not read it"
    case "$file" in
        *.crt) ;;
        *) [ "${mode:7:1}" = - ] || die "$file is $mode: everybody may read it" ;;
    esac
done < <(sed -n "s:^[a-z-]* = \\($etc/.*\\):\\1:p" "$etc/holdfastd.conf")
[ "$(grep -c "= $etc" "$etc/holdfastd.conf")" -ge 7 ] || die "the configuration names fewer files than it should"
