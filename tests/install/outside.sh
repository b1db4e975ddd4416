#!/usr/bin/env bash
# The client library from outside of this tree, as programs take it: from git by FetchContent, and installed, by
# find_package. With each, a program and every example are built, and do their work on one node.
#
# usage: HOLDFAST_BUILD=build tests/install/outside.sh
set -euo pipefail
cd "$(dirname "$0")/../.."
. tests/lib/harness.sh
build=$(realpath "${HOLDFAST_BUILD:-build}")
work=$(mktemp -d)
trap 'deploy/local-cluster stop --dir "$work/cluster" >/dev/null 2>&1 || true; rm -rf "$work"' EXIT
fail() { printf 'outside: %s\n' "$*" >&2; exit 1; }

# What is in the tree now, as a repository.
git ls-files -co --exclude-standard proto | tar -c -T - | tar -x -C "$work" --one-top-level=origin
git -C "$work/origin" init -q -b main
git -C "$work/origin" add -A
git -C "$work/origin" -c user.name=test -c user.email=test@localhost commit -q -m state

mkdir "$work/program"
cp docs/examples/*.c "$work/program/"
cat >"$work/program/hello.c" <<'C'
#include <holdfast.h>
#include <stdio.h>
#include <stdlib.h>

int main(void)
{
    struct hf_client *client;
    struct hf_error error = {0};
    const char *const queues[] = {"outside"};
    const struct hf_receive receive = {.queues = queues, .queue_count = 1};
    struct hf_messages *messages = NULL;
    int existed;
    int bad = hf_client_open(getenv("HOLDFAST_CLUSTER"), NULL, &client, &error) != HF_OK ||
              hf_queue_create(client, "outside", NULL, 0, &existed, &error) != HF_OK ||
              hf_send(client, "outside", "hello", 5, NULL, &error) != HF_OK ||
              hf_receive(client, &receive, &messages, &error) != HF_OK;

    bad = bad || messages->count != 1 || messages->items[0].body.len != 5;
    printf("%s\n", bad ? error.sentence : "hello");
    return bad;
}
C
cat >"$work/program/CMakeLists.txt" <<'CMAKE'
cmake_minimum_required(VERSION 3.22)
project(program LANGUAGES C)
if(FROM_GIT)
    include(FetchContent)
    FetchContent_Declare(holdfast GIT_REPOSITORY ${FROM_GIT} GIT_TAG main SOURCE_SUBDIR proto)
    FetchContent_MakeAvailable(holdfast)
else()
    find_package(holdfast 0.2 REQUIRED)
endif()
file(GLOB PROGRAMS *.c)
foreach(source ${PROGRAMS})
    get_filename_component(name ${source} NAME_WE)
    add_executable(${name} ${source})
    target_link_libraries(${name} PRIVATE holdfast::holdfast)
endforeach()
CMAKE

env -u DESTDIR cmake --install "$build" --prefix "$work/installed" >/dev/null
start_cluster --nodes 1 --dir "$work/cluster" --build "$build"
HOLDFAST_CLUSTER=$(deploy/local-cluster addresses --dir "$work/cluster")
export HOLDFAST_CLUSTER
for way in git installed; do
    if [ $way = git ]; then from=(-DFROM_GIT="file://$work/origin"); else from=(-DCMAKE_PREFIX_PATH="$work/installed"); fi
    { cmake -S "$work/program" -B "$work/$way-build" "${from[@]}" && cmake --build "$work/$way-build" -j2; } \
        >"$work/log" 2>&1 || { tail -n 30 "$work/log" >&2; fail "programs that take it by $way are not built"; }
    said=$("$work/$way-build/hello") || fail "$way: $said"
    [[ $said == hello* ]] || fail "$way: received $said"
    # Each example judges itself. They mostly wait, so they run side by side.
    declare -A running=()
    for source in docs/examples/*.c; do
        name=$(basename "$source" .c)
        env -C "$work" "$work/$way-build/$name" "$HOLDFAST_CLUSTER" "$way-$name" >"$work/$name.log" 2>&1 &
        running[$name]=$!
    done
    for name in "${!running[@]}"; do
        wait "${running[$name]}" || { wait; fail "$way: $name: $(cat "$work/$name.log")"; }
    done
done
echo 'outside: a program and every example do their work, from git and installed'
