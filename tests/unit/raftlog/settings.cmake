# The tests of whole nodes (tests/lib/nodes.h) run on virtual time: see ../virtual_loop.c.
add_library(virtual_loop OBJECT unit/virtual_loop.c unit/virtual_thread.c whole/clockwork.c whole/net.c whole/posix.c
            whole/uv.c whole/uv_stream.c)
target_link_libraries(virtual_loop PRIVATE raftlog)
foreach(call read poll socket close connect setsockopt getsockopt getpeername send recv clock_gettime getrandom
             getrusage requests_take usleep nanosleep sync_file_range probe_port)
    target_link_options(virtual_loop INTERFACE -Wl,--wrap=${call})
endforeach()
target_link_libraries(test_core_contract PRIVATE virtual_loop)
# NAME_real_time is the same test with real threads and sockets, where data races can show.
foreach(name copy founding level member moving node replica slow_disk write_stall)
    target_link_libraries(test_${name} PRIVATE virtual_loop)
    add_unit_test(test_${name}_real_time unit/raftlog/test_${name}.c slow)
endforeach()
# These replicate megabytes on one event loop. Under ThreadSanitizer, it needs a whole core to keep its leader.
set_tests_properties(test_node_real_time test_replica_real_time test_write_stall_real_time PROPERTIES RUN_SERIAL ON)

foreach(name test_write_stall test_write_stall_real_time)
    target_link_options(${name} PRIVATE -Wl,--wrap=checkpoint_write_out)
endforeach()
target_link_options(test_peer PRIVATE -Wl,--wrap=uv_now)
target_link_options(test_tombstones PRIVATE -Wl,--wrap=mincore,--wrap=page_set_find_missing)
target_link_options(test_writeout PRIVATE
                    -Wl,--wrap=clock_gettime,--wrap=getrusage,--wrap=nanosleep,--wrap=sync_file_range)
