# The programs of this tree take over what each release left behind: stored files (kept in stored/), running clusters
# and clients. The programs of the releases are built from the repository's history when a test first needs them.
set(released ${CMAKE_CURRENT_SOURCE_DIR}/released.sh ${CMAKE_BINARY_DIR} ${CMAKE_C_COMPILER})
add_test(NAME upgrade_released COMMAND ${released})
set_tests_properties(upgrade_released PROPERTIES LABELS "upgrade;full" TIMEOUT 1800)

# upgrade_test(NAME SECONDS PROCESSORS PROGRAM [ARGUMENT...]): a test that needs these programs. It runs against the
# release ${version}, whose highest level is ${level}, and finds its own programs in ${programs}.
set(programs ${CMAKE_BINARY_DIR})
function(upgrade_test name seconds processors)
    add_test(NAME ${name} COMMAND ${released} ${ARGN})
    set_tests_properties(${name} PROPERTIES LABELS "upgrade;full" TIMEOUT ${seconds} PROCESSORS ${processors}
        SKIP_RETURN_CODE 77
        ENVIRONMENT "HOLDFAST_BUILD=${programs};HOLDFAST_RELEASE=${version};HOLDFAST_RELEASE_LEVEL=${level}")
endfunction()

function(upgrade_program name)
    add_executable(${name} ${ARGN})
    target_compile_options(${name} PRIVATE ${ASKING})
    target_link_libraries(${name} PRIVATE testlib PkgConfig::JANSSON)
    target_compile_definitions(${name} PRIVATE HOLDFAST_SOURCE="${CMAKE_SOURCE_DIR}")
    add_dependencies(${name} holdfastd holdfast)
endfunction()

upgrade_program(upgrade_rolling test_rolling.c release.c stored.c)
upgrade_program(upgrade_status test_status.c release.c)
upgrade_program(upgrade_clients test_clients.c release.c stored.c)
add_dependencies(upgrade_clients holdfast_shared holdfast-gateway)
file(GLOB examples CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/docs/examples/*.c)
foreach(example ${examples})
    get_filename_component(example ${example} NAME_WE)
    add_dependencies(upgrade_clients example_${example})
endforeach()
add_subdirectory(replay)

# Stored files need nothing but this tree.
upgrade_program(upgrade_stored test_stored.c stored.c)
file(GLOB archives CONFIGURE_DEPENDS stored/*.tar.xz)
foreach(archive ${archives})
    string(REGEX REPLACE ".*/(.*)\\.tar\\.xz" "upgrade_stored_\\1" name ${archive})
    add_test(NAME ${name} COMMAND upgrade_stored ${archive})
    set_tests_properties(${name} PROPERTIES LABELS upgrade TIMEOUT 180
                         ENVIRONMENT "HOLDFAST_BUILD=${CMAKE_BINARY_DIR}")
endforeach()
add_test(NAME upgrade_archives COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/archives.py)
set_tests_properties(upgrade_archives PROPERTIES LABELS upgrade TIMEOUT 300
                     ENVIRONMENT "HOLDFAST_BUILD=${CMAKE_BINARY_DIR}")

# The nemesis on nodes that change their program at each start, with the clients of this tree and those of the release.
configure_file(either.sh.in ${CMAKE_BINARY_DIR}/either/holdfastd @ONLY
               FILE_PERMISSIONS OWNER_READ OWNER_WRITE OWNER_EXECUTE)
function(upgrade_nemesis name program seed)
    set(programs ${CMAKE_BINARY_DIR}/either)
    upgrade_test(${name}_${version} 600 4 ${program} --duration 20s --seed ${seed})
    upgrade_test(${name}_long_${version} 1800 4 ${program} --duration 10m --seed ${seed})
    set_tests_properties(${name}_long_${version} PROPERTIES LABELS "upgrade;slow" RUN_SERIAL ON)
endfunction()

set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS releases)
file(STRINGS releases releases REGEX "^[0-9]")
foreach(release ${releases})
    separate_arguments(release)
    list(GET release 0 version)
    list(GET release 2 level)
    upgrade_test(upgrade_rolling_${version} 300 2 ${CMAKE_BINARY_DIR}/upgrade_rolling)
    upgrade_test(upgrade_status_${version} 180 1 ${CMAKE_BINARY_DIR}/upgrade_status)
    upgrade_test(upgrade_clients_${version} 300 2
                 ${CMAKE_CURRENT_SOURCE_DIR}/clients.sh ${CMAKE_BINARY_DIR} ${CMAKE_C_COMPILER})
    upgrade_test(upgrade_gateway_${version} 180 1 ${CMAKE_CURRENT_SOURCE_DIR}/gateway.sh ${CMAKE_BINARY_DIR})
    if(level LESS 4)
        upgrade_test(upgrade_mns_${version} 180 1 ${CMAKE_SOURCE_DIR}/tests/doors/mns/endpoints.py OldNodes)
    endif()
    upgrade_test(upgrade_replay_${version} 900 1 ${CMAKE_CURRENT_SOURCE_DIR}/replay.sh ${CMAKE_BINARY_DIR} 25 3000)
    upgrade_test(upgrade_replay_long_${version} 3600 1
                 ${CMAKE_CURRENT_SOURCE_DIR}/replay.sh ${CMAKE_BINARY_DIR} 1000 3000)
    set_tests_properties(upgrade_replay_long_${version} PROPERTIES LABELS "upgrade;slow")
    upgrade_nemesis(upgrade_nemesis ${CMAKE_BINARY_DIR}/nemesis 20)
    upgrade_nemesis(upgrade_released_clients ${CMAKE_BINARY_DIR}/released/${version}/nemesis 21)
    if(level EQUAL 3) # the releases that have a gateway, but no timers of topics
        upgrade_test(upgrade_rocketmq_${version} 180 1 ${CMAKE_SOURCE_DIR}/tests/doors/rocketmq/upgrade.py)
    endif()
endforeach()

# These two are about raising the level, so they need a release that lacks one.
set(version 0.1.0)
set(level 1)
upgrade_test(upgrade_manual 300 1 ${CMAKE_CURRENT_SOURCE_DIR}/manual.sh ${CMAKE_BINARY_DIR})
# It builds the state machine anew for each place that waits for a level.
upgrade_test(upgrade_levels 3600 2 ${CMAKE_CURRENT_SOURCE_DIR}/levels.sh ${CMAKE_BINARY_DIR} ${CMAKE_C_COMPILER})
set_tests_properties(upgrade_levels PROPERTIES LABELS "upgrade;slow")
