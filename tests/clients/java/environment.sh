# shellcheck shell=bash
# Skips the test unless Java and the client's dependencies are installed. Source it after tests/lib/harness.sh.
need javac
can_use_tool java-client || finish
# shellcheck disable=SC2154 # the harness sets $tools
jars=$tools/java-client/jars

# compile FOLDER CLASS_PATH SOURCE...: any warning is an error.
compile()
{
    javac --release 25 -Xlint:all -Werror -d "$1" -cp "$2:$jars/*" "${@:3}"
}
