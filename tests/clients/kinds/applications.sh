# shellcheck shell=bash
# Build the application of README.md in each language, into $APPLICATIONS. Source this in the repository's root, after
# tests/lib/harness.sh.
. tests/clients/go/environment.sh
. tests/clients/java/environment.sh
. tests/clients/js/environment.sh
for tool in python-client type-checkers; do
    can_use_tool $tool || finish
done
here=$PWD/tests/clients/kinds
HOLDFAST_BUILD=$(realpath "${HOLDFAST_BUILD:-build}")
HOLDFAST_TOOLS=$(realpath "$tools")
APPLICATIONS=$(mktemp -d)
trap 'rm -rf "$APPLICATIONS"' EXIT
export HOLDFAST_BUILD HOLDFAST_TOOLS APPLICATIONS HOLDFASTD=$HOLDFAST_BUILD/holdfastd
export PYTHONPATH=$PWD/proto/python:$PYTHONPATH

go build -C "$here/go" -o "$APPLICATIONS/application" .

mapfile -t sources < <(find proto/java/src/main -name '*.java' ! -path '*/otel/*')
mkdir "$APPLICATIONS/classes"
compile "$APPLICATIONS/classes" "$APPLICATIONS/classes" -J-XX:TieredStopAtLevel=1 "${sources[@]}" \
    "$here/java/Application.java"

link_modules "$APPLICATIONS"
ln -s "$HOLDFAST_TOOLS/type-checkers/node_modules/zod" "$APPLICATIONS/node_modules"
cp -r proto/js "$APPLICATIONS/node_modules/holdfast-client"
cp "$here"/js/* "$APPLICATIONS"
