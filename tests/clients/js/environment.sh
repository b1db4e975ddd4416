# shellcheck shell=bash
# What the JavaScript client's tests share. Source it in the repository's root, after the harness.

need node
can_use_tool js-client || finish
# shellcheck disable=SC2154 # the harness sets $tools
modules=$(realpath "$tools")/js-client/node_modules

# link_modules FOLDER: let the programs in FOLDER import the pinned packages. Node has no search path for modules.
link_modules()
{
    mkdir -p "$1/node_modules"
    ln -s "$modules"/{msgpackr,@opentelemetry,@types} "$1/node_modules"
}
unset NODE_EXTRA_CA_CERTS # Node.js would parse these certificates at every start
