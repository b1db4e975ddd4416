# The programs of this tree take over what each release left behind: stored files (kept in stored/), running clusters
# and clients. The programs of the releases are built from the repository's history when a test first needs them.
# CI builds only the last release, so its cost does not grow with their number.
set(here ${CMAKE_CURRENT_SOURCE_DIR})
set(build ${CMAKE_BINARY_DIR})
set(doors ${CMAKE_SOURCE_DIR}/tests/doors)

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
add_executable(draw_large draw_large.c)
target_link_libraries(draw_large PRIVATE testlib raftlog)
add_dependencies(replay draw_large)

# Stored files need nothing but this tree.
upgrade_program(upgrade_stored test_stored.c stored.c)
file(GLOB archives CONFIGURE_DEPENDS stored/*.tar.xz)
foreach(archive ${archives})
    string(REGEX REPLACE ".*/(.*)\\.tar\\.xz" "upgrade_stored_\\1" name ${archive})
    add_layer_test(upgrade ${name} "upgrade_stored;${archive}")
    if(name MATCHES "_level") # written by a commit between two releases
        set_property(TEST ${name} APPEND PROPERTY LABELS full)
    endif()
endforeach()
add_layer_test(upgrade upgrade_archives "${here}/archives.py;Stored")

foreach(case MemberDown Killed Halted FullDisks)
    string(TOLOWER upgrade_first_request_${case} name)
    set(command ${here}/first_request.py ${case})
    if(case STREQUAL FullDisks)
        list(PREPEND command unshare -rm)
    endif()
    add_layer_test(upgrade ${name} "${command}" full)
    set_tests_properties(${name} PROPERTIES REQUIRED_FILES ${build}/holdfastd_buggy)
endforeach()

# release_test(NAME TARGETS COMMAND [LABEL | VARIABLE=VALUE]...): a test that needs TARGETS of the release ${version},
# whose highest level is ${level}.
function(release_test name targets command)
    add_layer_test(upgrade ${name} "${here}/released.sh;${build};${CMAKE_C_COMPILER};--targets=${targets};${command}"
                   HOLDFAST_RELEASE=${version} HOLDFAST_RELEASE_LEVEL=${level} ${ARGN})
endfunction()

# For the nemesis: nodes that change their program at each start.
configure_file(either.sh.in ${build}/either/holdfastd @ONLY FILE_PERMISSIONS OWNER_READ OWNER_WRITE OWNER_EXECUTE)
file(CREATE_LINK ${build}/holdfast ${build}/either/holdfast SYMBOLIC)
set(either HOLDFAST_BUILD=${build}/either)

set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS releases)
file(STRINGS releases releases REGEX "^[0-9]")
list(GET releases -1 last)
foreach(release ${releases})
    set(tier slow)
    set(replay_parts 1)
    if(release STREQUAL last)
        set(tier full)
        set(replay_parts 4)
    endif()
    separate_arguments(release)
    list(GET release 0 version)
    list(GET release 2 level)

    if(level EQUAL 8 AND NOT CMAKE_BUILD_TYPE MATCHES "^(Sanitize|Thread)$") # the last release without an offset of dates
        release_test(upgrade_dates holdfastd "${CMAKE_SOURCE_DIR}/tests/cluster/dates.py;Released" slow)
    endif()
    if(level EQUAL 9 AND NOT CMAKE_BUILD_TYPE MATCHES "^(Sanitize|Thread)$") # it took a correction of clocks for downtime
        release_test(upgrade_dates_behind holdfastd "${CMAKE_SOURCE_DIR}/tests/cluster/dates.py;Behind" slow)
    endif()
    if(level EQUAL 10 AND NOT CMAKE_BUILD_TYPE MATCHES "^(Sanitize|Thread)$") # the last release without gaps
        release_test(upgrade_dates_old_backup holdfastd "${CMAKE_SOURCE_DIR}/tests/cluster/dates.py;Jumped" ${tier})
    endif()

    release_test(upgrade_replay_${version} replay "${here}/replay.sh;${build};1;8" ${tier})
    set_tests_properties(upgrade_replay_${version} PROPERTIES REQUIRED_FILES ${build}/replay)
    foreach(part RANGE 1 ${replay_parts})
        math(EXPR first "9 + 250 * (${part} - 1)")
        release_test(upgrade_replay_long${part}_${version} replay "${here}/replay.sh;${build};${first};250" slow)
        set_tests_properties(upgrade_replay_long${part}_${version} PROPERTIES REQUIRED_FILES ${build}/replay)
    endforeach()
endforeach()

# The loop has ended with the last release. Only its programs run beside those of this tree.
release_test(upgrade_rolling_${version} holdfastd ${build}/upgrade_rolling full)
release_test(upgrade_status_${version} holdfastd ${build}/upgrade_status full)
release_test(upgrade_clients_${version} holdfastd,holdfast,holdfast-gateway,holdfast_shared,examples
             "${here}/clients.sh;${build};${CMAKE_C_COMPILER}" full)
set_tests_properties(upgrade_clients_${version} PROPERTIES REQUIRED_FILES ${build}/upgrade_clients)
release_test(upgrade_gateway_${version} holdfastd,holdfast "${here}/gateway.sh;${build}" full)
release_test(upgrade_manual holdfastd "${here}/manual.sh;${build}" slow)

set(nemesis ${build}/nemesis --seed 20 --duration)
release_test(upgrade_nemesis_${version} holdfastd "${nemesis};20s" full ${either})
release_test(upgrade_nemesis_long_${version} holdfastd "${nemesis};10m" slow ${either})
release_test(upgrade_released_clients_${version} holdfastd,nemesis
             "${build}/released/${version}/nemesis;--seed;21;--duration;10m" slow ${either})
# Its nodes relay to current ones, and the reverse.
set(released ${here}/released.sh ${build} ${CMAKE_C_COMPILER} --targets=holdfastd)
add_layer_test(upgrade upgrade_nemesis_relays
               "${SEEDED};3;${released};${build}/nemesis;--relays;--duration;8m;--seed;SEED"
               slow HOLDFAST_RELEASE=${version} HOLDFAST_RELEASE_LEVEL=${level} ${either})

# The release before that is rejected, and a node that has skipped a release can go back.
list(GET releases -2 release)
separate_arguments(release)
list(GET release 0 version)
list(GET release 2 level)
release_test(upgrade_skipped_release holdfastd,holdfast ${here}/skipped_release.py slow)

# Concurrent publishes fill the disks of this release.
set(version 0.6.0)
set(level 7)
if(TARGET cluster_costly_entries)
    release_test(upgrade_costly_publishes holdfastd "$<TARGET_FILE:cluster_costly_entries>;publishes;upgrade" slow)
endif()

# Valid requests stop all nodes of this release, and stop them again at each start.
set(version 0.5.0)
set(level 6)
if(TARGET cluster_costly_entries)
    foreach(case one_transaction commits commits_with_dedup_ids)
        release_test(upgrade_costly_${case} holdfastd "$<TARGET_FILE:cluster_costly_entries>;${case};upgrade" slow)
    endforeach()
endif()

# This release stops when a queue is purged on full disks.
set(version 0.4.0)
set(level 5)
if(TARGET cluster_full_disks)
    release_test(upgrade_full_disks holdfastd "$<TARGET_FILE:cluster_full_disks>;700;purge;upgrade" slow)
endif()

# It builds the state machine with a probe at each place that waits for a level.
set(version 0.1.0)
set(level 1)
release_test(upgrade_levels_early replay "${here}/levels.sh;${build};${CMAKE_C_COMPILER}" slow)
# It needs 20 to 70 minutes of one core, so the usual limit would end it on a slow machine.
set_tests_properties(upgrade_levels_early PROPERTIES REQUIRED_FILES ${build}/replay TIMEOUT 10800)
