# Each folder of tests has its own label, so that `ctest -L unit` runs one layer.
# Other labels say which tiers of tests/run have a test: see README.md.
# unit/<subject>/test_<module>.c is one cmocka binary per module.
file(GLOB TEST_LIB_SOURCES CONFIGURE_DEPENDS lib/*.c)
add_library(testlib STATIC ${TEST_LIB_SOURCES})
target_link_libraries(testlib PUBLIC raftlog PkgConfig::CMOCKA)

# What the programs of several folders share is compiled once, when one of them is built:
# random commands and the model that knows their answers,
file(GLOB EPISODE_SOURCES CONFIGURE_DEPENDS machine/episode*.c machine/compare*.c machine/draw*.c machine/model*.c)
add_library(episode STATIC EXCLUDE_FROM_ALL ${EPISODE_SOURCES})
target_link_libraries(episode PUBLIC raftlog)
# and the clients of the nemesis with their judge. They name no libraries: tests/whole has its own libuv.
file(GLOB ATTACK_SOURCES CONFIGURE_DEPENDS attack/*.c)
list(FILTER ATTACK_SOURCES EXCLUDE REGEX "/(main|faults|gateways|lasting|supervisor|wholeness|test_judge)\\.c$")
add_library(clients STATIC EXCLUDE_FROM_ALL ${ATTACK_SOURCES})
target_include_directories(clients PRIVATE ${CMAKE_SOURCE_DIR})

# Delays the syncs of a real process, for the nemesis and cluster/slow_nodes.py.
add_executable(slow_sync power/slow_sync.c)
target_link_libraries(slow_sync PRIVATE proto)

# For programs whose calls of LMDB can fail: tests/lib/lmdb_calls.h.
set(LMDB_CALLS "")
foreach(call env_create env_open env_sync dbi_open txn_begin txn_commit put cursor_open cursor_get cursor_put
             cursor_del)
    list(APPEND LMDB_CALLS -Wl,--wrap=mdb_${call})
endforeach()

# Programs that only ask and compare are not optimized: that takes a third of the time to compile. What they test is.
set(ASKING -O0)

file(GLOB UNIT_SOURCES CONFIGURE_DEPENDS unit/*/test_*.c)
if(CMAKE_BUILD_TYPE MATCHES "^(Sanitize|Thread)$") # they replace the allocator that it tests
    list(FILTER UNIT_SOURCES EXCLUDE REGEX "/test_heap\\.c$")
endif()
add_library(unit_main OBJECT unit/main.c)
target_compile_definitions(unit_main INTERFACE HOLDFAST_SOURCE="${CMAKE_SOURCE_DIR}")
target_link_options(unit_main INTERFACE -Wl,--wrap=main,--wrap=_cmocka_run_group_tests)
# What the programs of each folder link, beside testlib.
set(UNIT_daemon daemon)
set(UNIT_gateway gateway)
set(UNIT_message message_model)
set(UNIT_tool tool)
# add_unit_test(NAME SOURCE [LABEL]...)
function(add_unit_test name source)
    get_filename_component(folder ${source} DIRECTORY)
    get_filename_component(folder ${folder} NAME)
    add_executable(${name} ${source})
    target_compile_options(${name} PRIVATE ${ASKING})
    target_link_libraries(${name} PRIVATE unit_main ${UNIT_${folder}} testlib PkgConfig::JANSSON)
    add_layer_test(unit ${name} ${name} ${ARGN})
endfunction()
foreach(source ${UNIT_SOURCES})
    get_filename_component(name ${source} NAME_WE)
    add_unit_test(${name} ${source})
endforeach()
# These repeat a few requests very often.
set_property(TEST test_attempt test_many_queues test_replica APPEND PROPERTY LABELS unsanitized)
set_property(TEST test_attempt APPEND PROPERTY LABELS full)
target_link_libraries(test_where PRIVATE message_model)
target_link_libraries(test_saved_text PRIVATE daemon)
foreach(name test_memory test_client test_client_consumer) # they fail allocations one by one
    target_link_options(${name} PRIVATE -Wl,--wrap=malloc,--wrap=calloc,--wrap=realloc)
endforeach()
# It simulates a cluster.
foreach(call client_open client_set_token_file client_close pending poll send_parts_begin tx_parts recur_remove)
    target_link_options(test_saved_text PRIVATE -Wl,--wrap=hf_${call})
endforeach()
target_link_options(test_core_contract PRIVATE -Wl,--wrap=raft_step) # it simulates a libraft with other rules
target_link_options(test_gateway_openapi PRIVATE -Wl,--wrap=http_answer)
target_link_options(test_failed_store PRIVATE ${LMDB_CALLS})
target_link_options(test_preloader PRIVATE -Wl,--wrap=getrusage)
foreach(name test_client test_client_consumer) # unit/proto/fake_node.h
    target_link_options(${name} PRIVATE -Wl,--wrap=poll,--wrap=connect,--wrap=clock_gettime)
endforeach()
file(GLOB UNIT_SETTINGS CONFIGURE_DEPENDS unit/*/settings.cmake)
foreach(settings ${UNIT_SETTINGS})
    include(${settings})
endforeach()

# deploy/archive compiles the launcher itself. Here it gets the warnings of the other sources.
add_library(launcher OBJECT ${CMAKE_SOURCE_DIR}/deploy/launcher.c)

# The generator of proto/spec: its files are up to date, and it rejects a wrong description.
add_layer_test(unit spec_generated "${CMAKE_SOURCE_DIR}/proto/spec/generate;--check" CC=${CMAKE_C_COMPILER})
add_layer_test(unit spec_generator ${CMAKE_CURRENT_SOURCE_DIR}/unit/proto/test_spec_generator.py full CC=${CMAKE_C_COMPILER})

add_layer_test(unit test_replica_growing test_replica full HOLDFAST_LONG=1)
add_layer_test(unit test_clocks_long test_clocks slow HOLDFAST_LONG=1)

set(install ${CMAKE_CURRENT_SOURCE_DIR}/install)
# holdfast.h, the two libraries and docs/client.md, from outside.
add_layer_test(unit library "${install}/library.sh;${CMAKE_BINARY_DIR};${CMAKE_C_COMPILER}")
# Man pages and completion, which the build makes.
add_layer_test(unit written "${install}/written.sh;${CMAKE_BINARY_DIR}" full)
# The number of the release, and what its programs carry.
add_layer_test(unit release "${install}/release.sh;${CMAKE_BINARY_DIR}")
# Secrets, certificates and configuration of a node, made as the documents say.
add_layer_test(unit recipes "${install}/recipes.sh;${CMAKE_BINARY_DIR}")
if(CMAKE_BUILD_TYPE STREQUAL Sanitize)
    set_property(TEST library APPEND PROPERTY ENVIRONMENT "CFLAGS_EXTRA=-fsanitize=address,undefined")
endif()

# Tests with a clock of their own run with the time that others leave: so many seconds only end one that hangs.
set(HANGS 3000)

add_subdirectory(checks)

set(HOLDFAST_TEST_FOLDERS machine sim whole fuzz cluster clients power upgrade attack bench CACHE STRING
    "folders of tests to build beside unit")
foreach(folder ${HOLDFAST_TEST_FOLDERS})
    if(EXISTS ${CMAKE_CURRENT_SOURCE_DIR}/${folder}/CMakeLists.txt)
        add_subdirectory(${folder})
    endif()
endforeach()
