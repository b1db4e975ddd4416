# Only for the sanitized build.
add_executable(failing_gateway ${CMAKE_SOURCE_DIR}/broker/gateway/main.c ${CMAKE_CURRENT_LIST_DIR}/failing.c)
target_link_libraries(failing_gateway PRIVATE gateway)
foreach(name malloc calloc realloc strdup arena_get arena_reserve arena_copy arena_print
             MHD_create_response_from_buffer MHD_create_response_from_callback)
    target_link_options(failing_gateway PRIVATE -Wl,--wrap=${name})
endforeach()

foreach(protocol api console sqs mns beanstalk grpc remoting)
    add_cluster_test(allocations_${protocol} "${CMAKE_CURRENT_LIST_DIR}/allocations.sh;${protocol}")
    set_tests_properties(allocations_${protocol} PROPERTIES REQUIRED_FILES ${CMAKE_BINARY_DIR}/failing_gateway)
endforeach()
