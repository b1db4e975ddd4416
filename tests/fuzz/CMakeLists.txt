# A target is a file fuzz_<name>.c with seeds in corpus/<name>/. It becomes drive_<name>, a test with the label
# fuzz under any compiler, and with clang also libfuzzer_<name>:
#
#     cmake --build build --target libfuzzer_request
#     build/libfuzzer_request -max_total_time=60 /tmp/new tests/fuzz/corpus/request
file(GLOB FUZZ_SOURCES CONFIGURE_DEPENDS fuzz_*.c)
list(REMOVE_ITEM FUZZ_SOURCES ${CMAKE_CURRENT_SOURCE_DIR}/fuzz_driver.c)

if(CMAKE_C_COMPILER_ID MATCHES Clang)
    # Everything once more, instrumented, so that libFuzzer sees the branches it takes.
    # Built only by name: they need the runtime libraries of clang, which are a separate package.
    set(FUZZ_FLAGS -fsanitize=address,undefined)
    add_library(fuzzed STATIC EXCLUDE_FROM_ALL ${PROTO_SOURCES} ${RAFTLOG_SOURCES} ${ARCHIVE_SOURCES} ../lib/op_random.c
                ${CMAKE_SOURCE_DIR}/broker/daemon/config.c ${CMAKE_SOURCE_DIR}/broker/base/address.c)
    target_compile_options(fuzzed PRIVATE -fsanitize=fuzzer-no-link ${FUZZ_FLAGS})
    target_compile_definitions(fuzzed PRIVATE HOLDFAST_VERSION="${PROJECT_VERSION}")
    target_include_directories(fuzzed PUBLIC ${CMAKE_SOURCE_DIR})
    target_link_libraries(fuzzed PUBLIC PkgConfig::MSGPACK raft::archive PkgConfig::LMDB
                          PkgConfig::UV PkgConfig::OPENSSL Threads::Threads m)
endif()

# Seeds for operations and records that have none: build/make_seeds tests/fuzz/corpus
add_executable(make_seeds make_seeds.c)
target_link_libraries(make_seeds PRIVATE episode testlib)
# It can make a seed for every tree. The folder does not exist, so nothing is written.
add_test(NAME make_seeds COMMAND make_seeds ${CMAKE_CURRENT_BINARY_DIR}/no-corpus)
set_tests_properties(make_seeds PROPERTIES LABELS "fuzz;slow" TIMEOUT 900)

# The rounds of each target in the first two tiers. The later tiers have ten times as many.
set(rounds 30000)
set(rounds_archive 5000)
set(rounds_remoting 3000)
set(rounds_push_allow 10000)
# Each of its inputs makes a state directory.
set(rounds_stream 400)
set(short_stream --cuts 5)
set(long_stream --cuts 20)

add_library(fuzz_driver OBJECT fuzz_driver.c)
target_include_directories(fuzz_driver PRIVATE ${CMAKE_SOURCE_DIR})
foreach(source ${FUZZ_SOURCES})
    get_filename_component(file ${source} NAME_WE)
    string(REPLACE fuzz_ "" name ${file})
    if(NOT DEFINED rounds_${name})
        set(rounds_${name} ${rounds})
    endif()
    add_executable(drive_${name} ${source} $<TARGET_OBJECTS:fuzz_driver>)
    target_link_libraries(drive_${name} PRIVATE daemon testlib)
    if(name MATCHES "^(json|sqs|mns|beanstalk|rocketmq|remoting|push_allow)$")
        target_link_libraries(drive_${name} PRIVATE gateway)
    endif()
    set(drive $<TARGET_FILE:drive_${name}> ${CMAKE_CURRENT_SOURCE_DIR}/corpus/${name})
    set(short ${drive} --rounds ${rounds_${name}} ${short_${name}})
    if(CMAKE_BUILD_TYPE STREQUAL "Sanitize")
        add_layer_test(fuzz fuzz_${name} "${SEEDED};0;${short};--seed;SEED" full)
        math(EXPR many "${rounds_${name}} * 10")
        add_layer_test(fuzz fuzz_${name}_long "${SEEDED};1;${drive};--rounds;${many};${long_${name}};--seed;SEED" slow)
    else()
        add_layer_test(fuzz fuzz_${name} "${short}" subset)
    endif()
    if(TARGET fuzzed)
        add_executable(libfuzzer_${name} EXCLUDE_FROM_ALL ${source})
        target_compile_options(libfuzzer_${name} PRIVATE -fsanitize=fuzzer ${FUZZ_FLAGS})
        target_link_options(libfuzzer_${name} PRIVATE -fsanitize=fuzzer ${FUZZ_FLAGS})
        target_link_libraries(libfuzzer_${name} PRIVATE fuzzed)
        if(name MATCHES "^(json|sqs|mns|beanstalk|rocketmq|remoting|push_allow)$")
            target_link_libraries(libfuzzer_${name} PRIVATE gateway)
        endif()
    endif()
endforeach()

# Inputs that have found faults
set(replay $<TARGET_FILE:drive_stream> ${CMAKE_CURRENT_SOURCE_DIR}/corpus/stream --seed 1161054438 --only)
add_layer_test(fuzz fuzz_stream_negative_position "${replay};718" full)
add_layer_test(fuzz fuzz_stream_negative_clock "${replay};3833" full)
set(replay $<TARGET_FILE:drive_rocketmq> ${CMAKE_CURRENT_SOURCE_DIR}/corpus/rocketmq --seed 1809136060 --only)
add_layer_test(fuzz fuzz_rocketmq_field_zero "${replay};82008" full)
