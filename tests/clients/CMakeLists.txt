foreach(language python go js java)
    add_cluster_test(${language}_package ${CMAKE_CURRENT_SOURCE_DIR}/${language}/check)
endforeach()
foreach(language go java)
    add_cluster_test(${language}_package_long ${CMAKE_CURRENT_SOURCE_DIR}/${language}/check slow HOLDFAST_LONG=1)
endforeach()

add_cluster_test(kinds ${CMAKE_CURRENT_SOURCE_DIR}/kinds/check)
add_cluster_test(kinds_long "${CMAKE_CURRENT_SOURCE_DIR}/kinds/check;-k;an_import_meets" slow HOLDFAST_LONG=1)

add_cluster_test(outbox "${CMAKE_CURRENT_SOURCE_DIR}/outbox/check;-k;not pooled")
add_cluster_test(outbox_pooled "${CMAKE_CURRENT_SOURCE_DIR}/outbox/check;-k;pooled" slow)
add_cluster_test(rotations "${CMAKE_CURRENT_SOURCE_DIR}/outbox/check;rotations.py" slow)
set_tests_properties(rotations PROPERTIES REQUIRED_FILES ${CMAKE_BINARY_DIR}/client_driver)

set(frameworks ${CMAKE_CURRENT_SOURCE_DIR}/frameworks/check)
add_cluster_test(python_frameworks ${frameworks})
add_cluster_test(python_frameworks_large "${frameworks};-m;slow;-k;not test_results" slow)
add_cluster_test(celery_results "${frameworks};-m;slow;-k;test_results" slow)
set(each_celery "-m;not application;-k;(test_kombu or test_celery or workflows) and not do_not_reach and not 10000")
add_cluster_test(celery_5_5 "${frameworks};${each_celery}" slow CELERY=celery-5.5)
add_cluster_test(celery_5_6 "${frameworks};${each_celery}" slow CELERY=celery-5.6)
add_cluster_test(celery_canvas "${frameworks};-m;application;-k;canvas" slow TOOLS=celery-tests,redis)
add_cluster_test(application_airflow "${frameworks};-m;application;-k;airflow" slow TOOLS=airflow)
add_cluster_test(application_django "${frameworks};-m;application;-k;wagtail or flower" slow TOOLS=django-applications)

add_cluster_test(import_restarts_fresh "${SEEDED};0;${CMAKE_CURRENT_SOURCE_DIR}/imports/check;SEED;200" slow)

add_cluster_test(error_names ${CMAKE_CURRENT_SOURCE_DIR}/errors/check slow unsanitized)

# The handlers and the retry settings of the manual and the examples.
set(manual ${CMAKE_CURRENT_SOURCE_DIR}/manual)
add_cluster_test(manual_retries ${manual}/retries.py unsanitized)
if(NOT CMAKE_BUILD_TYPE MATCHES "^(Sanitize|Thread)$") # A program of the manual is linked without a sanitizer.
    add_cluster_test(manual_handlers "${manual}/check;python;cli" unsanitized)
    add_cluster_test(manual_handlers_others "${manual}/check;c;js;go;java;frameworks;gateway" slow unsanitized)
    set_tests_properties(manual_handlers_others PROPERTIES REQUIRED_FILES ${CMAKE_BINARY_DIR}/cluster_examples)
endif()

# The examples of docs/applications.md.
set(application ${CMAKE_CURRENT_SOURCE_DIR}/applications/check)
add_cluster_test(application_fastapi "${application};fastapi" slow)
add_cluster_test(application_spring_boot "${application};spring-boot" slow)
add_cluster_test(application_nestjs "${application};nestjs" slow)

# The conformance suite, once for each folder in drivers/.
add_executable(client_driver drivers/c/bundles.c drivers/c/driver.c drivers/c/jobs.c drivers/c/operation.c
               drivers/c/request.c drivers/c/values.c drivers/c/worker.c)
target_include_directories(client_driver PRIVATE ${CMAKE_SOURCE_DIR})
target_link_libraries(client_driver PRIVATE proto PkgConfig::JANSSON Threads::Threads)
add_dependencies(client_driver holdfastd)

file(GLOB drivers CONFIGURE_DEPENDS RELATIVE ${CMAKE_CURRENT_SOURCE_DIR}/drivers drivers/*)
foreach(driver ${drivers})
    add_cluster_test(clients_${driver}_long "${CMAKE_CURRENT_SOURCE_DIR}/run;${driver}" slow HOLDFAST_LONG=1)
endforeach()

# `holdfast worker` runs only the cases of a worker's rules.
list(REMOVE_ITEM drivers cli)
add_cluster_test(clients_cli "${CMAKE_CURRENT_SOURCE_DIR}/run;cli")

foreach(driver ${drivers})
    add_cluster_test(clients_${driver} "${CMAKE_CURRENT_SOURCE_DIR}/run;${driver}")
    add_cluster_test(clients_${driver}_relayed "${CMAKE_CURRENT_SOURCE_DIR}/run;${driver}" slow HOLDFAST_RELAY=1)
    set(cases overload)
    if(driver STREQUAL c)
        list(APPEND cases overload_of_the_gateway)
    endif()
    set(rate 200)
    if(driver STREQUAL java)
        set(rate 400) # It still stores all of 100 sends per second.
    endif()
    add_cluster_test(overload_${driver} "${CMAKE_CURRENT_SOURCE_DIR}/run;${driver};${cases}" slow
                     HOLDFAST_OVERLOAD_RATE=${rate})
    set_tests_properties(overload_${driver} PROPERTIES
                         REQUIRED_FILES "${CMAKE_BINARY_DIR}/client_driver;${CMAKE_BINARY_DIR}/slow_sync")
endforeach()

# Both interfaces of the Python client share one core, so CI runs only cases in which they differ for the second.
set_property(TEST clients_asyncio APPEND PROPERTY LABELS slow)
set(cases fields_of_a_send typed_errors transaction tls leader_killed cancelled_after_the_write outcomes long_job
    never_more_than_concurrency give_up_after handler_that_exits revoked_lease_cancels_the_handler stop_when_busy
    stop_past_the_grace_period sigterm serve_stops_all_its_queues_on_sigterm suspect_runs_alone trace_context
    cancel_reaches_a_handler_without_a_renewal final_job_runs_once_after_all_parts
    outage_beyond_the_lease_runs_a_successful_job_once pipeline_drains_a_full_budget cancelled_receive_takes_no_message
    send_that_meets_an_outage_charges_no_failure copy_of_a_stop_signal_is_the_same_stop
    stop_charges_no_failure_whatever_the_handlers_do every_field_waits_for_its_level)
add_cluster_test(clients_asyncio_short "${CMAKE_CURRENT_SOURCE_DIR}/run;asyncio;${cases}")

set(run_c ${CMAKE_CURRENT_SOURCE_DIR}/run c)
set(other_host unshare -rn sh -c "ip link set lo up && ip address add 192.0.2.1 dev lo && exec \"$@\"" sh)
add_cluster_test(relay_all_clients "${run_c};all_clients_at_a_follower_with_tls" slow)
add_cluster_test(relay_plain_peers "${other_host};${run_c};a_token_is_not_relayed_in_plain_text" slow)
add_cluster_test(relay_rules "${other_host};${run_c};a_relay_keeps_the_rules_of_both_nodes" slow)
set_tests_properties(clients_c clients_c_relayed relay_all_clients relay_plain_peers relay_rules clients_c_long
                     PROPERTIES REQUIRED_FILES ${CMAKE_BINARY_DIR}/client_driver)

add_subdirectory(promises)
