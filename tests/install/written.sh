#!/usr/bin/env bash
# What the programs write of themselves: man pages and the completion of shells.
#
# - every command and flag of `holdfast --help` stands in holdfast.1, every option of holdfastd in holdfastd.1, and of
#   holdfast-gateway in holdfast-gateway.1; every line of the sample configuration in holdfastd.conf.5;
# - roff has nothing to warn of, where groff is;
# - bash completes commands, their second words, flags and queues, and nothing behind a flag that takes a value;
# - zsh and fish can read their scripts, and fish completes, where they are.
#
# usage: tests/install/written.sh BUILD
set -euo pipefail
# shellcheck source=tests/lib/harness.sh
. "$(dirname "$0")/../lib/harness.sh"
build=$(cd "$1" && pwd)
bad=0
refuse() { printf 'written: %s\n' "$*" >&2; bad=1; }

# ---- man ----
plain() { sed 's/\\-/-/g; s/\\f[BIR]//g; s/\\&//g' "$1"; }
plain "$build/man/holdfast.1" >"${TMPDIR:=/tmp}/written.$$"
trap 'rm -rf "$TMPDIR/written.$$" "$TMPDIR/written-bin.$$"' EXIT
commands=$("$build/holdfast" help all | sed -n 's/^  \([a-z][a-z ]*[a-z]\) .*/\1/p' | sed 's/  .*//')
[ -n "$commands" ] || refuse "holdfast help lists no command"
while IFS= read -r command; do
    grep -qF ".SS holdfast $command" "$TMPDIR/written.$$" || refuse "holdfast.1 does not have $command"
    for flag in $("$build/holdfast" $command --help | sed -n 's/^  \(--[a-z-]*\).*/\1/p'); do
        grep -qxE -- "$flag( .*)?" "$TMPDIR/written.$$" || refuse "holdfast.1 does not have $flag of $command"
    done
done <<<"$commands"
for program in holdfastd holdfast-gateway; do
    plain "$build/man/$program.1" >"$TMPDIR/written.$$"
    options=$("$build/$program" --help | sed -n 's/^  \(--[a-z-]*\).*/\1/p')
    [ -n "$options" ] || refuse "$program --help lists no option"
    for option in $options; do
        grep -qE -- "^$option([ ,]|\$)" "$TMPDIR/written.$$" || refuse "$program.1 does not have $option"
    done
done
plain "$build/man/holdfastd.conf.5" >"$TMPDIR/written.$$"
options=$(sed -n 's/^\(# \)\{0,1\}\([a-z-]*\) = .*/\2/p' "$(dirname "$0")/../../deploy/holdfastd.conf")
[ -n "$options" ] || refuse "deploy/holdfastd.conf has no line that this script can read"
for option in $options; do
    [ "$option" = name ] || grep -qE -- "^$option( |\$)" "$TMPDIR/written.$$" || refuse "holdfastd.conf.5 does not have $option"
done
if can_use groff; then
    for page in holdfast.1 holdfastd.1 holdfastd.conf.5 holdfast-gateway.1; do
        warnings=$(groff -man -ww -Tutf8 -z "$build/man/$page" 2>&1)
        [ -z "$warnings" ] || refuse "$page: $warnings"
    done
fi
"$build/holdfast" --version | grep -qxE 'holdfast [0-9]+\.[0-9]+\.[0-9]+' || refuse "holdfast --version"
"$build/holdfastd" --version | grep -qxE 'holdfastd [0-9]+\.[0-9]+\.[0-9]+' || refuse "holdfastd --version"
"$build/holdfast-gateway" --version | grep -qxE 'holdfast-gateway [0-9]+\.[0-9]+\.[0-9]+' || refuse "holdfast-gateway --version"

# ---- bash, with a holdfast that knows two queues ----
mkdir "$TMPDIR/written-bin.$$"
printf '#!/bin/sh\n[ "$*" = "--timeout 1s queue list" ] && printf "orders\\nother\\n"\n' >"$TMPDIR/written-bin.$$/holdfast"
chmod +x "$TMPDIR/written-bin.$$/holdfast"
completes() # LINE EXPECTED: the last word of the line is being typed
{
    local got
    got=$(PATH="$TMPDIR/written-bin.$$:$PATH" bash -c '
        source "$0"
        IFS=" " read -ra COMP_WORDS <<<"$1"
        case "$1" in *" ") COMP_WORDS+=("") ;; esac
        COMP_CWORD=$((${#COMP_WORDS[@]} - 1))
        _holdfast
        printf "%s\n" "${COMPREPLY[@]}"' "$build/completion/holdfast" "$1" | sort | paste -sd' ')
    [ "$got" = "$2" ] || refuse "'$1' is completed to '$got', not to '$2'"
}
completes 'holdfast comp' completion
completes 'holdfast queue de' delete
completes 'holdfast queue delete --f' --force
completes 'holdfast queue delete o' 'orders other'
completes 'holdfast --cluster a:1 --json send or' orders
completes 'holdfast send orders bo' ''
completes 'holdfast send orders --prio' --priority
completes 'holdfast send --file ' ''
completes 'holdfast queue list --fo' ''
completes 'holdfast schedule cancel ot' other

# ---- others ----
if can_use zsh; then
    zsh -n "$build/completion/_holdfast" || refuse "zsh cannot read its script"
fi
if can_use fish; then
    got=$(PATH="$TMPDIR/written-bin.$$:$PATH" fish --no-config -c "source $build/completion/holdfast.fish
        complete -C 'holdfast queue de'; complete -C 'holdfast queue delete --fo'
        complete -C 'holdfast queue delete or'" | cut -f1 | paste -sd' ')
    [ "$got" = 'delete --force orders' ] || refuse "fish completes to '$got'"
fi
[ $bad = 0 ] || exit 1
finish
