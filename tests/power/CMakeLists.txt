# Power loss and failing disks on real processes: a shim that remembers what is not synced and lets calls fail, and
# the tests that use it.
add_library(power_shim MODULE shim.c)
target_link_libraries(power_shim PRIVATE ${CMAKE_DL_LIBS} Threads::Threads)
add_executable(power_cut power_cut.c power.c)
target_link_libraries(power_cut PRIVATE testlib)
add_dependencies(power_cut power_shim)

# A node that uses its log segments again within the seconds that it lives here: what knows how long one is, compiled
# for short ones.
set(segments ${CMAKE_SOURCE_DIR}/raftlog/log)
add_executable(holdfastd_small_segments ${CMAKE_SOURCE_DIR}/broker/daemon/main.c ${segments}/wal.c ${segments}/spare.c
               ${segments}/disk_posix.c)
target_compile_definitions(holdfastd_small_segments PRIVATE DISK_SEGMENT_BYTES=262144u)
target_link_libraries(holdfastd_small_segments PRIVATE daemon)

foreach(name power io_errors shrink)
    add_executable(${name} test_${name}.c power.c powered.c)
    target_compile_options(${name} PRIVATE ${ASKING})
    target_link_libraries(${name} PRIVATE testlib)
    add_dependencies(${name} holdfastd_small_segments power_shim)
endforeach()
if(CMAKE_BUILD_TYPE STREQUAL "Sanitize")
    return() # a sanitizer must be loaded before the shim
endif()

add_cluster_test(power power)
add_cluster_test(power_refills "power;*refills*")
add_cluster_test(io_errors io_errors)
add_cluster_test(shrink shrink)
add_cluster_test(shrink_long shrink slow HOLDFAST_CUTS=3 HOLDFAST_LONG=1)
add_cluster_test(power_long "${SEEDED};1;$<TARGET_FILE:power>" slow HOLDFAST_CUTS=100 HOLDFAST_LONG=1)
add_cluster_test(io_errors_long "${SEEDED};1;$<TARGET_FILE:io_errors>" slow HOLDFAST_CUTS=60 HOLDFAST_LONG=1)
