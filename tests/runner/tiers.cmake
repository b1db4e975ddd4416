# Registers tests with the labels that plan.py reads.

set(SEEDED ${CMAKE_SOURCE_DIR}/tests/lib/seeded)

# add_layer_test(LAYER NAME COMMAND [LABEL | VARIABLE=VALUE]...): COMMAND is a list. The timeout only ends a test that
# hangs, also on a slow and busy machine.
function(add_layer_test layer name command)
    set(labels ${layer} ${ARGN})
    set(environment HOLDFAST_BUILD=${CMAKE_BINARY_DIR} ${ARGN})
    list(FILTER labels EXCLUDE REGEX =)
    list(FILTER environment INCLUDE REGEX =)
    set(seconds 1200)
    if(slow IN_LIST labels OR NOT layer MATCHES "^(unit|cluster|nemesis)$")
        set(seconds 3600)
    endif()
    add_test(NAME ${name} COMMAND ${command})
    set_tests_properties(${name} PROPERTIES LABELS "${labels}" ENVIRONMENT "${environment}" TIMEOUT ${seconds}
                         SKIP_RETURN_CODE 77)
endfunction()

# add_cluster_test(NAME COMMAND [LABEL | VARIABLE=VALUE]...): a test of real processes. It is in the first tier only
# with the label quick or subset.
function(add_cluster_test name command)
    if(NOT quick IN_LIST ARGN AND NOT subset IN_LIST ARGN)
        list(APPEND ARGN full)
    endif()
    add_layer_test(cluster ${name} "${command}" ${ARGN})
endfunction()
