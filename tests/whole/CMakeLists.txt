# Whole nodes and their clients on virtual time: see whole.c for how to run seeds by hand.
#
# No libuv: uv.c and uv_stream.c have its functions, and a missing one is an error of the linker. disk.c stands in for
# raftlog/log/disk_posix.c; what clients ask of the system is in posix.c.
set(lib ${CMAKE_SOURCE_DIR}/tests/lib)
file(GLOB WHOLE_SOURCES CONFIGURE_DEPENDS *.c)
# These nodes have a sixteenth of the real sizes (raftlog/store/scale.h), so the files that know one are compiled again.
set(scaled ${CMAKE_SOURCE_DIR}/raftlog/log/wal.c)
foreach(source ${RAFTLOG_SOURCES})
    file(STRINGS ${source} uses REGEX "SCALED|STORE_YOUNG_|write_buffer_has_room")
    if(uses)
        list(APPEND scaled ${source})
    endif()
endforeach()
add_executable(whole ${WHOLE_SOURCES} ${scaled} ${lib}/backlog.c ${lib}/folder.c ${lib}/probe.c ${lib}/simdisk.c
               ${lib}/wire.c)
target_compile_definitions(whole PRIVATE SIZE_DIVISOR=16U DISK_SEGMENT_BYTES=1048576U)
target_sources(whole PRIVATE ${CMAKE_SOURCE_DIR}/broker/tool/tool_health.c)
target_compile_definitions(whole PRIVATE HOLDFAST_VERSION="${PROJECT_VERSION}")
target_include_directories(whole PRIVATE ${CMAKE_SOURCE_DIR})
add_dependencies(whole daemon clients)
target_link_libraries(whole PRIVATE $<TARGET_FILE:clients> $<TARGET_FILE:daemon> $<TARGET_FILE:base>
                      $<TARGET_FILE:raftlog> $<TARGET_FILE:rules> $<TARGET_FILE:page_cache> $<TARGET_FILE:proto>
                      raft::archive PkgConfig::LMDB PkgConfig::MSGPACK PkgConfig::OPENSSL PkgConfig::CMOCKA
                      Threads::Threads m)
set(wrapped read poll socket close connect setsockopt getsockopt getpeername send recv clock_gettime getrandom
    getrusage pthread_create pthread_timedjoin_np repack_begin requests_take store_set_runs machine_open unlink
    raftlog_date_offset_ms discard_permit driver_close)
list(TRANSFORM wrapped PREPEND -Wl,--wrap=)
target_link_options(whole PRIVATE ${wrapped})

# whole_test(NAME LABEL ARGUMENT...): with fixed seeds.
function(whole_test name label)
    add_layer_test(sim ${name} "whole;${ARGN}" ${label})
endfunction()

# The same with seeds that follow from the seed of the run.
function(whole_fresh name label)
    add_layer_test(sim ${name} "${SEEDED};0;$<TARGET_FILE:whole>;--from;SEED;${ARGN}" ${label})
endfunction()

if(CMAKE_BUILD_TYPE STREQUAL "Sanitize") # some six times slower
    whole_test(whole_three_nodes unsanitized --seeds 3)
    whole_fresh(whole_five_nodes unsanitized --seeds 1 --nodes 5)
    whole_test(whole_space_sanitized slow --space --seeds 22)
    whole_test(whole_rates unsanitized --rates --speed usual --seeds 2)
    whole_test(whole_clocks unsanitized --clocks --seeds 3)
    return()
endif()

whole_test(whole_three_nodes_short subset --seeds 12)
whole_test(whole_three_nodes full --seeds 50 --all-mechanisms)
whole_fresh(whole_three_nodes_fresh slow --seeds 100)
whole_test(whole_five_nodes_short quick --seeds 2 --nodes 5)
whole_test(whole_five_nodes slow --seeds 8 --nodes 5)
whole_fresh(whole_five_nodes_fresh slow --seeds 40 --nodes 5)
whole_test(whole_space_short subset --space --seeds 1)
whole_test(whole_space full --space --seeds 22 --all-mechanisms) # each story once
whole_test(whole_space_large_sweep full --space --from 1716761157 --seeds 1) # one sweep copies more than the map has left
whole_test(whole_space_larger_follower full --space --from 751454461 --seeds 1) # its state outgrows the leader's
whole_fresh(whole_space_fresh slow --space --seeds 38)
whole_test(whole_rates full --rates --speed usual --seeds 2)
whole_test(whole_slow full --slow --seeds 28)
whole_test(whole_slow_late_vote full --slow --nodes 5 --from 1798623029 --seeds 1) # two candidates, and one late voter
whole_test(whole_slow_long_election full --slow --nodes 5 --from 1325368604 --seeds 1) # it outlasts the figures of the disks
whole_test(whole_slow_early_hang full --slow --from 1612114890 --seeds 1) # the followers have no figures yet
whole_test(whole_slow_reads full --slow --from 1612114987 --seeds 1) # a follower whose reads are slow
whole_test(whole_slow_few_reads full --slow --from 1918655132 --seeds 1) # a leader with two or three slow reads a second
whole_fresh(whole_slow_fresh slow --slow --seeds 150)
whole_fresh(whole_slow_five_nodes_fresh slow --slow --seeds 75 --nodes 5)
# On four, five and three nodes. One run is half an hour on the clock, or more.
whole_test(whole_clocks full --clocks --seeds 3)
foreach(from 1 51 101)
    whole_test(whole_clocks_from_${from} slow --clocks --from ${from} --seeds 50)
endforeach()
# On one, three and five nodes.
whole_test(whole_disasters_short subset --disasters --seeds 8)
whole_test(whole_disasters full --disasters --seeds 100)
whole_test(whole_disasters_former_disk full --disasters --from 1029 --seeds 1) # all disks that it knows were replaced
whole_test(whole_disasters_sleep full --disasters --from 3146 --seeds 1) # a node sleeps before it reads its permission
whole_test(whole_disasters_resumed full --disasters --from 11014 --seeds 1) # a leader serves again in its term
whole_test(whole_disasters_late_repair full --disasters --from 11662 --seeds 1) # the sound copy is on an absent node
whole_test(whole_disasters_stops_in_turn full --disasters --from 1803148532 --seeds 1) # all nodes stop, but not at once
whole_fresh(whole_disasters_fresh slow --disasters --seeds 500)
whole_test(whole_guards full --guards --seeds 18) # each ambush twice
whole_test(whole_sequences full --sequences 3)
whole_test(whole_sequences_one_node full --sequences 3 --nodes 1)
whole_test(whole_sequences_five_nodes slow --sequences 3 --nodes 5)
whole_test(whole_sequences_long slow --sequences 5)
whole_test(whole_sequences_one_node_long slow --sequences 5 --nodes 1)
