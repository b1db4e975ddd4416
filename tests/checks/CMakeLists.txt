# Checks of the tree. Those labelled lint need the linters that tests/run --all installs.
# NAME_selftest.sh proves that the check NAME can fail.
function(add_check name)
    set(label checks)
    if(name MATCHES "^(clang|new_files|scripts)")
        set(label lint)
    endif()
    add_test(NAME check_${name} COMMAND ${ARGN})
    set_tests_properties(check_${name} PROPERTIES LABELS ${label} TIMEOUT ${HANGS} SKIP_RETURN_CODE 77
                         ENVIRONMENT BUILD=${CMAKE_BINARY_DIR})
endfunction()

add_check(layers ${CMAKE_SOURCE_DIR}/tests/layers.sh)
add_check(docs ${CMAKE_CURRENT_SOURCE_DIR}/docs.sh $<TARGET_FILE:holdfastd>)
add_check(new_files ${CMAKE_CURRENT_SOURCE_DIR}/new_files.sh --quick)
add_check(new_files_analyzed ${CMAKE_CURRENT_SOURCE_DIR}/new_files.sh --analyze-changed)
add_check(new_files_long ${CMAKE_CURRENT_SOURCE_DIR}/new_files.sh)
# Only the product: the tests would double the time.
add_check(clang ${CMAKE_CURRENT_SOURCE_DIR}/clang.py proto raftlog broker deploy docs)
add_check(scripts ${CMAKE_CURRENT_SOURCE_DIR}/scripts.sh)
set_property(TEST check_new_files_analyzed check_new_files_long check_clang APPEND PROPERTY LABELS slow)
# Also the programs that no test runs, such as the benchmarks.
add_layer_test(checks check_build "${CMAKE_COMMAND};--build;${CMAKE_BINARY_DIR}" slow)
add_layer_test(checks check_debug_build "${CMAKE_CURRENT_SOURCE_DIR}/debug_build.sh;${CMAKE_BINARY_DIR}" slow)
set_tests_properties(check_build check_debug_build PROPERTIES RUN_SERIAL ON)

# Every static library of the product, except the client library, which is a copy of proto.
get_directory_property(targets DIRECTORY ${CMAKE_SOURCE_DIR} BUILDSYSTEM_TARGETS)
set(archives "")
foreach(target ${targets})
    get_target_property(type ${target} TYPE)
    if(type STREQUAL STATIC_LIBRARY AND NOT target STREQUAL holdfast_static)
        list(APPEND archives $<TARGET_FILE:${target}>)
    endif()
endforeach()
add_check(names ${CMAKE_CURRENT_SOURCE_DIR}/names.sh ${archives})

file(GLOB selftests CONFIGURE_DEPENDS *_selftest.sh)
foreach(selftest ${selftests})
    get_filename_component(name ${selftest} NAME_WE)
    add_check(${name} ${selftest})
    set_property(TEST check_${name} APPEND PROPERTY LABELS full)
endforeach()
add_layer_test(lint manual_build ${CMAKE_SOURCE_DIR}/tests/manual/build.sh full)
add_check(runner ${CMAKE_SOURCE_DIR}/tests/runner/test_runner.py)
set_property(TEST check_runner APPEND PROPERTY LABELS full)

# The planted faults, in one step for each test that must find some, and one for all unit tests. The steps share one
# build folder.
set(mutants ${CMAKE_SOURCE_DIR}/tests/mutants)
function(add_mutants name finders)
    add_layer_test(mutants mutants_by_${name} "env;-u;HOLDFAST_BUILD;${mutants};--by;${finders}" slow)
endfunction()

set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${mutants})
file(STRINGS ${mutants} rows REGEX "^[a-z0-9_]+: ")
string(REGEX MATCHALL " [a-z0-9_]+" finders "${rows}")
list(TRANSFORM finders STRIP)
list(REMOVE_DUPLICATES finders)
set(unit_finders "")
foreach(finder ${finders})
    if(UNIT_SOURCES MATCHES "/${finder}\\.c")
        list(APPEND unit_finders ${finder})
    else()
        add_mutants(${finder} ${finder})
    endif()
endforeach()
list(JOIN unit_finders , unit_finders)
add_mutants(unit_tests ${unit_finders})
