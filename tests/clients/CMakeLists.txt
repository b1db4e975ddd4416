add_test(NAME python_package COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/python/check)
set_tests_properties(python_package PROPERTIES LABELS "cluster;full" TIMEOUT 600 COST 60 SKIP_RETURN_CODE 77
                     ENVIRONMENT "HOLDFAST_BUILD=${CMAKE_BINARY_DIR}")

# Python 3.13 checks certificates strictly. Where it is missing, test_tls.py sets the same flags.
execute_process(COMMAND ${CMAKE_COMMAND} -E env PYENV_VERSION=3.13 python3.13 -c "import sys; print(sys.executable)"
                OUTPUT_VARIABLE python_3_13 OUTPUT_STRIP_TRAILING_WHITESPACE ERROR_QUIET)
if(python_3_13)
    add_test(NAME python_3_13 COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/python/check)
    set_tests_properties(python_3_13 PROPERTIES LABELS "cluster;slow" TIMEOUT 600 COST 60 SKIP_RETURN_CODE 77
                         ENVIRONMENT "HOLDFAST_BUILD=${CMAKE_BINARY_DIR};HOLDFAST_PYTHON=${python_3_13}")
endif()

add_test(NAME python_frameworks COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/frameworks/check)
add_test(NAME python_frameworks_large COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/frameworks/check -m slow)
set_tests_properties(python_frameworks PROPERTIES LABELS "cluster;full" TIMEOUT 600 COST 60)
set_tests_properties(python_frameworks_large PROPERTIES LABELS "cluster;slow" TIMEOUT 1800)
set_tests_properties(python_frameworks python_frameworks_large PROPERTIES SKIP_RETURN_CODE 77
                     ENVIRONMENT "HOLDFAST_BUILD=${CMAKE_BINARY_DIR}")

add_test(NAME go_package COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/go/check)
set_tests_properties(go_package PROPERTIES LABELS "cluster;full" TIMEOUT 900 COST 60 SKIP_RETURN_CODE 77
                     ENVIRONMENT "HOLDFAST_BUILD=${CMAKE_BINARY_DIR}")

add_test(NAME js_package COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/js/check)
set_tests_properties(js_package PROPERTIES LABELS "cluster;full" TIMEOUT 600 COST 60 SKIP_RETURN_CODE 77
                     ENVIRONMENT "HOLDFAST_BUILD=${CMAKE_BINARY_DIR}")

add_test(NAME java_package COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/java/check)
set_tests_properties(java_package PROPERTIES LABELS "cluster;full" TIMEOUT 900 COST 60 SKIP_RETURN_CODE 77
                     ENVIRONMENT "HOLDFAST_BUILD=${CMAKE_BINARY_DIR}")

# The examples of docs/applications.md.
foreach(name fastapi spring-boot nestjs)
    string(MAKE_C_IDENTIFIER application_${name} test)
    add_test(NAME ${test} COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/applications/check ${name})
    set_tests_properties(${test} PROPERTIES LABELS "cluster;slow" TIMEOUT 900 SKIP_RETURN_CODE 77
                         ENVIRONMENT "HOLDFAST_BUILD=${CMAKE_BINARY_DIR}")
endforeach()
set_tests_properties(application_fastapi PROPERTIES LABELS "cluster;full")

# The conformance suite, once for each folder in drivers/.
add_executable(client_driver drivers/c/driver.c drivers/c/operation.c drivers/c/values.c drivers/c/worker.c)
target_include_directories(client_driver PRIVATE ${CMAKE_SOURCE_DIR})
target_link_libraries(client_driver PRIVATE holdfast_static PkgConfig::JANSSON Threads::Threads)
add_dependencies(client_driver holdfastd)

file(GLOB drivers CONFIGURE_DEPENDS RELATIVE ${CMAKE_CURRENT_SOURCE_DIR}/drivers drivers/*)
foreach(driver ${drivers})
    add_test(NAME clients_${driver} COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/run ${driver})
    set_tests_properties(clients_${driver} PROPERTIES LABELS "cluster;full" TIMEOUT 900 PROCESSORS 2 COST 100
                         SKIP_RETURN_CODE 77 ENVIRONMENT "HOLDFAST_BUILD=${CMAKE_BINARY_DIR}")
endforeach()
