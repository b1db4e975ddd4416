# shellcheck shell=bash
# shellcheck disable=SC2154 # the script that sources this sets $tree

# block PAGE LANGUAGE TEXT: the first code block of the page that is in this language and contains this text.
block()
{
    awk -v start='```'"$2" -v text="$3" '
        on && /^```$/ { on = 0; if (index(code, text)) { printf "%s", code; found = 1; exit } }
        on { code = code $0 "\n" }
        $0 == start { on = 1; code = "" }
        END { if (!found) { print FILENAME " has no block with " text >"/dev/stderr"; print "false"; exit 1 } }' "$tree/$1"
}
