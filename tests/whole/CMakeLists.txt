# Whole nodes and their clients on virtual time: see whole.c for how to run seeds by hand.
#
# No libuv: uv.c and uv_stream.c have its functions, and a missing one is an error of the linker. disk.c stands in for
# raftlog/log/disk_posix.c; what clients ask of the system is in posix.c.
set(lib ${CMAKE_SOURCE_DIR}/tests/lib)
file(GLOB WHOLE_SOURCES CONFIGURE_DEPENDS *.c)
add_executable(whole ${WHOLE_SOURCES} ${lib}/folder.c ${lib}/probe.c ${lib}/simdisk.c ${lib}/wire.c)
target_compile_definitions(whole PRIVATE HOLDFAST_VERSION="${PROJECT_VERSION}")
target_include_directories(whole PRIVATE ${CMAKE_SOURCE_DIR})
add_dependencies(whole daemon clients)
target_link_libraries(whole PRIVATE $<TARGET_FILE:clients> $<TARGET_FILE:daemon> $<TARGET_FILE:base>
                      $<TARGET_FILE:raftlog> $<TARGET_FILE:rules> $<TARGET_FILE:page_cache> $<TARGET_FILE:proto>
                      raft::archive PkgConfig::LMDB PkgConfig::MSGPACK PkgConfig::OPENSSL PkgConfig::CMOCKA
                      Threads::Threads m)
set(wrapped read poll socket close connect setsockopt getsockopt getpeername send recv clock_gettime getrandom
    getrusage pthread_create pthread_timedjoin_np requests_take)
list(TRANSFORM wrapped PREPEND -Wl,--wrap=)
target_link_options(whole PRIVATE ${wrapped})

# The seeds are the same each time; more of them by hand with --from or --seconds.
function(whole_test name)
    add_test(NAME ${name} COMMAND whole ${ARGN})
    set_tests_properties(${name} PROPERTIES LABELS sim TIMEOUT ${HANGS} PROCESSORS 2)
endfunction()

set(seeds 50)
set(seeds_five 8)
if(CMAKE_BUILD_TYPE STREQUAL "Sanitize") # some six times slower
    set(seeds 10)
    set(seeds_five 2)
endif()
whole_test(whole_three_nodes --seeds ${seeds})
whole_test(whole_five_nodes --seeds ${seeds_five} --nodes 5)
whole_test(whole_rates --rates --speed usual --seeds 2)
# On four, five and three nodes. One run is half an hour on the clock, or more.
whole_test(whole_clocks --clocks --seeds 3)
whole_test(whole_clocks_long --clocks --seeds 150)
set_tests_properties(whole_clocks_long PROPERTIES LABELS "sim;slow" TIMEOUT 3600)
