# Power loss and failing disks on real processes: a shim that remembers what is not synced and lets calls fail, and
# the tests that use it.
add_library(power_shim MODULE shim.c)
target_link_libraries(power_shim PRIVATE ${CMAKE_DL_LIBS} Threads::Threads)

# A node that uses its log segments again within the seconds that it lives here: what knows how long one is, compiled
# for short ones.
set(segments ${CMAKE_SOURCE_DIR}/raftlog/log)
add_executable(holdfastd_small_segments ${CMAKE_SOURCE_DIR}/broker/daemon/main.c ${segments}/wal.c ${segments}/spare.c
               ${segments}/disk_posix.c)
target_compile_definitions(holdfastd_small_segments PRIVATE DISK_SEGMENT_BYTES=262144u)
target_link_libraries(holdfastd_small_segments PRIVATE daemon)

function(power_test name many)
    add_executable(${name} test_${name}.c power.c powered.c)
    target_link_libraries(${name} PRIVATE testlib)
    add_dependencies(${name} holdfastd_small_segments power_shim)
    # A sanitizer wants to be loaded first.
    if(NOT CMAKE_BUILD_TYPE STREQUAL "Sanitize")
        add_test(NAME ${name} COMMAND ${name})
        set_tests_properties(${name} PROPERTIES LABELS cluster TIMEOUT 300 PROCESSORS 3
                             ENVIRONMENT "HOLDFAST_BUILD=${CMAKE_BINARY_DIR}")
        add_test(NAME ${name}_long COMMAND ${name})
        set_tests_properties(${name}_long PROPERTIES LABELS "cluster;slow" TIMEOUT 7200 RUN_SERIAL ON
                             ENVIRONMENT "HOLDFAST_BUILD=${CMAKE_BINARY_DIR};HOLDFAST_CUTS=${many};HOLDFAST_LONG=1")
    endif()
endfunction()

power_test(power 500)
if(TEST power)
    add_test(NAME power_refills COMMAND power "*refills*")
    set_tests_properties(power_refills PROPERTIES LABELS "cluster;full" TIMEOUT 300 PROCESSORS 3
                         ENVIRONMENT "HOLDFAST_BUILD=${CMAKE_BINARY_DIR}")
endif()
power_test(io_errors 300)
power_test(shrink 3)
