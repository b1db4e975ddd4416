# One program per area: test_<area>.c. They start real nodes and mostly wait for deadlines, so many run at a time
# (tests/run: four for each processor); those that work as much as they wait take the place of three.
#
# Label full (tests/run --all): tests that need third-party clients or tools, or that build Holdfast again.
# Label slow (tests/run --long): slow_<area>.c, and a second run of those
# test_<area>.c whose tests last longer or go further with HOLDFAST_LONG set. These run alone.
set(ALSO_LONG bad_disks dedup delays failover gateway partition redrives restart
    retries schedules snapshots space topics words)

set(BUSY counters crowd delays failover hot schedules words)
# The longest begin first; the last of these is the longest.
set(LASTING leases rescue hot words examples status schedules delays bad_disks tool failover restart)

function(add_cluster_test name program labels seconds)
    set(places 1)
    if(area IN_LIST BUSY)
        set(places 3)
    endif()
    set(alone OFF)
    if(labels MATCHES slow)
        set(alone ON)
    endif()
    if(seconds LESS 600) # only ends a test that hangs, also on a slow and busy machine
        set(seconds 600)
    endif()
    list(FIND LASTING ${area} cost) # -1 = not in it
    add_test(NAME ${name} COMMAND ${program})
    set_tests_properties(${name} PROPERTIES LABELS "${labels}" TIMEOUT ${seconds} RUN_SERIAL ${alone}
                         PROCESSORS ${places} COST ${cost} SKIP_RETURN_CODE 77
                         ENVIRONMENT "HOLDFAST_BUILD=${CMAKE_BINARY_DIR};${ARGN}")
endfunction()

# A node whose calls of LMDB can fail: test_store.
add_executable(holdfastd_failing ${CMAKE_SOURCE_DIR}/broker/daemon/main.c failing_store.c)
target_link_libraries(holdfastd_failing PRIVATE daemon testlib)
target_link_options(holdfastd_failing PRIVATE ${LMDB_CALLS})

# A node whose state has one tree more, as one of a later release: test_later_version. All that knows how many there are.
set(more_sources)
foreach(source ${RAFTLOG_SOURCES})
    file(STRINGS ${source} uses REGEX "STORE_TREES|STORE_TREE_MAP|store_inside\\.h")
    if(uses)
        list(APPEND more_sources ${source})
    endif()
endforeach()
add_library(more_trees OBJECT ${more_sources})
target_compile_definitions(more_trees PUBLIC STORE_TREE_MORE)
target_link_libraries(more_trees PUBLIC raftlog)
add_executable(holdfastd_more_trees ${CMAKE_SOURCE_DIR}/broker/daemon/main.c $<TARGET_OBJECTS:more_trees>)
target_link_libraries(holdfastd_more_trees PRIVATE daemon)

file(GLOB CLUSTER_SOURCES CONFIGURE_DEPENDS test_*.c slow_*.c)
foreach(source ${CLUSTER_SOURCES})
    get_filename_component(name ${source} NAME_WE)
    string(REGEX REPLACE "^(test|slow)_" "" area ${name})
    set(program cluster_${area})
    add_executable(${program} ${source})
    if(area STREQUAL users) # simulates a slow key derivation
        target_link_options(${program} PRIVATE -Wl,--wrap=clock_mono_ms,--wrap=secret_stretch)
    endif()
    target_compile_options(${program} PRIVATE ${ASKING})
    target_link_libraries(${program} PRIVATE testlib PkgConfig::JANSSON)
    add_dependencies(${program} holdfastd holdfast)
    if(area STREQUAL store)
        add_dependencies(${program} holdfastd_failing)
    endif()
    if(area MATCHES "^(gateway|service)")
        add_dependencies(${program} holdfast-gateway)
    endif()
    if(area STREQUAL later_version)
        target_sources(${program} PRIVATE $<TARGET_OBJECTS:more_trees>)
        target_compile_definitions(${program} PRIVATE STORE_TREE_MORE HOLDFAST_SOURCE="${CMAKE_SOURCE_DIR}")
        add_dependencies(${program} holdfastd_more_trees)
    endif()
    if(area STREQUAL disk)
        add_cluster_test(${program}_filled "${program};*" cluster 400)
        add_cluster_test(${program}_filled_long "${program};*recover*" "cluster;slow" 1200 HOLDFAST_LONG=1)
    endif()
    if(area STREQUAL examples)
        file(GLOB examples CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/docs/examples/*.c)
        foreach(example ${examples})
            get_filename_component(example ${example} NAME_WE)
            add_dependencies(${program} example_${example})
        endforeach()
    endif()
    if(name MATCHES "^slow_")
        add_cluster_test(${program} ${program} "cluster;slow" 1200 HOLDFAST_LONG=1)
    elseif(area STREQUAL refill)
        add_cluster_test(${program} ${program} "cluster;full" 180)
    elseif(area STREQUAL status)
        foreach(walk three_nodes with_logins five_nodes) # side by side: they mostly wait
            add_cluster_test(${program}_${walk} "${program};${walk}" cluster 180)
        endforeach()
    else()
        add_cluster_test(${program} ${program} cluster 180)
        if(area IN_LIST ALSO_LONG)
            add_cluster_test(${program}_long ${program} "cluster;slow" 1200 HOLDFAST_LONG=1)
        endif()
    endif()
endforeach()

# The examples of docs/http.md, typed.
add_cluster_test(http ${CMAKE_SOURCE_DIR}/tests/doors/api/http.sh cluster 240)
add_cluster_test(http_rejections ${CMAKE_SOURCE_DIR}/tests/doors/api/rejections.sh cluster 120)
add_cluster_test(http_streams ${CMAKE_SOURCE_DIR}/tests/doors/api/streams.sh cluster 180)
add_cluster_test(message_model ${CMAKE_SOURCE_DIR}/tests/doors/messages/messages.sh cluster 300)
add_cluster_test(http_workers ${CMAKE_SOURCE_DIR}/tests/doors/api/workers.sh "cluster;full" 400)
add_cluster_test(http_openapi_long ${CMAKE_SOURCE_DIR}/tests/doors/api/openapi.sh "cluster;slow" 900)
add_cluster_test(signatures ${CMAKE_SOURCE_DIR}/tests/doors/signatures.sh "cluster;full" 180)
add_cluster_test(gateway_logins ${CMAKE_SOURCE_DIR}/tests/doors/logins.sh cluster 400)
# 2,000 clients must find a new leader within the gateway's timeout, which takes a processor of their own.
set_tests_properties(gateway_logins PROPERTIES RUN_SERIAL ON)
add_cluster_test(access_walk ${CMAKE_SOURCE_DIR}/tests/doors/access/access.sh cluster 300)
add_cluster_test(access_keys ${CMAKE_SOURCE_DIR}/tests/doors/keys.sh cluster 120)
add_cluster_test(troubleshooting ${CMAKE_SOURCE_DIR}/tests/doors/troubleshooting/troubleshooting.sh cluster 300)
add_cluster_test(gateway_connections ${CMAKE_SOURCE_DIR}/tests/cluster/gateway_connections.sh cluster 120)
add_cluster_test(gateway_results ${CMAKE_SOURCE_DIR}/tests/doors/results/results.sh cluster 180)
add_cluster_test(gateway_edges ${CMAKE_SOURCE_DIR}/tests/doors/proxy/edges.sh cluster 240)
add_cluster_test(gateway_proxies ${CMAKE_SOURCE_DIR}/tests/doors/proxy/proxy.sh cluster 300)
# HAProxy gives the TLS handshake of a health check only one second.
set_tests_properties(gateway_proxies PROPERTIES RUN_SERIAL ON)
add_cluster_test(closed_polls ${CMAKE_SOURCE_DIR}/tests/doors/ports/closed_polls.py "cluster;full" 600)
add_cluster_test(gateway_ports ${CMAKE_SOURCE_DIR}/tests/doors/ports/ports.sh cluster 300)
# The door for programs of Amazon SQS: each of its rules, and the clients that people use.
add_cluster_test(sqs_behaviour ${CMAKE_SOURCE_DIR}/tests/doors/sqs/behaviour.sh cluster 180)
add_cluster_test(sqs_clients ${CMAKE_SOURCE_DIR}/tests/doors/sqs/clients.sh "cluster;full" 300)
# The console: what people do in it, and who gets in.
add_cluster_test(console ${CMAKE_SOURCE_DIR}/tests/doors/console/console.sh "cluster;full" 300)
add_cluster_test(console_long ${CMAKE_SOURCE_DIR}/tests/doors/console/console.sh "cluster;slow" 1800 HOLDFAST_LONG=1)
add_cluster_test(console_sessions ${CMAKE_SOURCE_DIR}/tests/doors/console/sessions.sh cluster 300)
add_cluster_test(console_sign_in ${CMAKE_SOURCE_DIR}/tests/doors/console/sign_in.sh cluster 120)
add_cluster_test(beanstalk_compare ${CMAKE_SOURCE_DIR}/tests/doors/beanstalk/compare.sh cluster 300)
add_cluster_test(beanstalk_clients ${CMAKE_SOURCE_DIR}/tests/doors/beanstalk/clients.sh "cluster;full" 300)
add_cluster_test(mns_behaviour ${CMAKE_SOURCE_DIR}/tests/doors/mns/behaviour.sh cluster 300)
add_cluster_test(mns_clients ${CMAKE_SOURCE_DIR}/tests/doors/mns/clients.sh "cluster;full" 300)
set(endpoints ${CMAKE_SOURCE_DIR}/tests/doors/mns/endpoints.py)
add_cluster_test(mns_endpoints "${endpoints};Subscriptions;Development" cluster 400)
add_cluster_test(mns_endpoints_client "${endpoints};Client" "cluster;full" 300)
# Filter expressions, and consumer groups when space is short.
add_cluster_test(filters ${CMAKE_SOURCE_DIR}/tests/cluster/filters.py cluster 300)
# The rules of RocketMQ, and a day of its clients.
add_cluster_test(rocketmq_behaviour ${CMAKE_SOURCE_DIR}/tests/doors/rocketmq/behaviour.sh cluster 300)
add_cluster_test(rocketmq_crashes ${CMAKE_SOURCE_DIR}/tests/doors/rocketmq/crashes.py cluster 300)
add_cluster_test(rocketmq_crashes_long ${CMAKE_SOURCE_DIR}/tests/doors/rocketmq/crashes.py "cluster;slow" 1200
                 HOLDFAST_LONG=1)
add_cluster_test(rocketmq_clients ${CMAKE_SOURCE_DIR}/tests/doors/rocketmq/clients.sh "cluster;full" 600)
add_cluster_test(remoting_behaviour ${CMAKE_SOURCE_DIR}/tests/doors/rocketmq/remoting_rules.py "cluster;full" 300)
add_cluster_test(remoting_losses ${CMAKE_SOURCE_DIR}/tests/doors/rocketmq/remoting_losses.py "cluster;slow" 1500)
add_cluster_test(remoting_clients ${CMAKE_SOURCE_DIR}/tests/doors/rocketmq/remoting_clients.sh "cluster;slow" 1500)
# Push delivery, to endpoints on loopback.
add_cluster_test(push_requests ${CMAKE_SOURCE_DIR}/tests/push/requests_and_responses.py cluster 300)
add_cluster_test(push_guards ${CMAKE_SOURCE_DIR}/tests/push/guards.py cluster 300)
add_cluster_test(push_breaker "${CMAKE_SOURCE_DIR}/tests/push/troubles.py;Breaker;Changes" cluster 400)
add_cluster_test(push_failures "${CMAKE_SOURCE_DIR}/tests/push/troubles.py;Failures" cluster 400)
add_cluster_test(push_connections "${CMAKE_SOURCE_DIR}/tests/push/blame.py;Connections" cluster 300)
add_cluster_test(push_bad_messages "${CMAKE_SOURCE_DIR}/tests/push/blame.py;BadMessages" "cluster;full" 400)
add_cluster_test(push_page ${CMAKE_SOURCE_DIR}/tests/push/page.py "cluster;full" 300)
add_cluster_test(push_outage_long "${CMAKE_SOURCE_DIR}/tests/push/troubles.py;-k;outage" "cluster;slow" 600
                 HOLDFAST_LONG=1)

# What follows builds programs for itself, in its own way, or tries files that sanitizers do not see.
if(CMAKE_BUILD_TYPE STREQUAL "Sanitize")
    # Their time goes into other people's clients; the rules of the same doors run under sanitizers every time.
    set_tests_properties(sqs_clients mns_clients rocketmq_clients http_workers console PROPERTIES LABELS "cluster;slow")
    # Only here, where the generated requests can also find memory errors.
    add_cluster_test(http_openapi ${CMAKE_SOURCE_DIR}/tests/doors/api/openapi.sh "cluster;full" 900 EXAMPLES=5)
    return()
endif()

# The tool at a terminal, and in a script.
add_cluster_test(terminal ${CMAKE_SOURCE_DIR}/tests/cluster/terminal.py cluster 120)
# `holdfast apply` and `holdfast export`.
add_cluster_test(pages ${CMAKE_SOURCE_DIR}/tests/install/pages.sh cluster 120)
add_cluster_test(bench_shapes ${CMAKE_SOURCE_DIR}/tests/cluster/bench_shapes.py cluster 300)
add_cluster_test(cold_backlog ${CMAKE_SOURCE_DIR}/tests/cluster/cold_backlog.py "cluster;full" 400)
add_cluster_test(held ${CMAKE_SOURCE_DIR}/tests/cluster/held.py cluster 300)
add_cluster_test(definitions ${CMAKE_SOURCE_DIR}/tests/cluster/definitions.py cluster 300)
# The archive, and what can be restored and recovered from it.
foreach(part Recover Follow Restore)
    string(TOLOWER ${part} name)
    add_cluster_test(disaster_${name} "${CMAKE_SOURCE_DIR}/tests/cluster/disaster.py;${part}" "cluster;full" 600)
endforeach()
add_cluster_test(disaster_long ${CMAKE_SOURCE_DIR}/tests/cluster/disaster.py "cluster;slow" 3000 HOLDFAST_LONG=1)
add_cluster_test(disaster_site ${CMAKE_SOURCE_DIR}/tests/cluster/disaster_site.py "cluster;slow" 600)
# `holdfast drill`.
set(drill ${CMAKE_SOURCE_DIR}/tests/drill)
foreach(part local real workers)
    add_cluster_test(drill_${part} "${drill}/${part}.py;Quick" "cluster;full" 900)
endforeach()
add_cluster_test(drill_local_long "${drill}/local.py;Long" "cluster;slow" 3000)
add_cluster_test(drill_planted "${drill}/local.py;Planted" "cluster;slow" 1800)
add_cluster_test(drill_real_long "${drill}/real.py;Long" "cluster;slow" 1800)
add_cluster_test(drill_memory "${drill}/real.py;Memory" "cluster;slow" 4200)
add_cluster_test(drill_workers_long "${drill}/workers.py;Bad;Good;Manual" "cluster;slow" 1800)
add_cluster_test(drill_beside
                 "${CMAKE_SOURCE_DIR}/tests/upgrade/released.sh;${CMAKE_BINARY_DIR};${CMAKE_C_COMPILER};${drill}/beside.py"
                 "cluster;slow" 3000)
add_cluster_test(drill_hosts ${drill}/hosts.py "cluster;slow" 900)
# Three hosts by one command on each.
add_cluster_test(setup ${CMAKE_SOURCE_DIR}/tests/install/setup.sh cluster 100)
# The portable archive in an empty root. Sanitizers need /proc.
if(NOT CMAKE_BUILD_TYPE MATCHES "^(Sanitize|Thread)$")
    add_cluster_test(archive ${CMAKE_SOURCE_DIR}/tests/install/archive.py cluster 300)
    add_cluster_test(wheels "${CMAKE_SOURCE_DIR}/tests/install/wheels/run;${CMAKE_BINARY_DIR}" "cluster;full" 600)
    add_cluster_test(wheels_bookworm "${CMAKE_SOURCE_DIR}/tests/install/wheels/run;${CMAKE_BINARY_DIR};bookworm"
                     "cluster;slow" 3600)
endif()
# The client library from outside of this tree.
add_cluster_test(outside ${CMAKE_SOURCE_DIR}/tests/install/outside.sh "cluster;full" 200)
# The pods of deploy/kubernetes, as processes.
add_cluster_test(kubernetes ${CMAKE_SOURCE_DIR}/tests/install/kubernetes.sh "cluster;full" 200)
# Alarms and dashboard.
add_cluster_test(monitoring ${CMAKE_SOURCE_DIR}/tests/install/monitoring.sh "cluster;full" 120)

# Debian packages; with `slow` on three machines that run them.
add_test(NAME packages COMMAND ${CMAKE_SOURCE_DIR}/tests/install/packages ${CMAKE_BINARY_DIR})
set_tests_properties(packages PROPERTIES LABELS "cluster;full" TIMEOUT 1200 PROCESSORS 3 COST 100 SKIP_RETURN_CODE 77)
foreach(release bookworm trixie)
    add_test(NAME packages_${release}
             COMMAND ${CMAKE_SOURCE_DIR}/tests/upgrade/released.sh ${CMAKE_BINARY_DIR} ${CMAKE_C_COMPILER}
                     ${CMAKE_SOURCE_DIR}/tests/install/packages ${CMAKE_BINARY_DIR} ${release})
    set_tests_properties(packages_${release} PROPERTIES LABELS "cluster;slow" TIMEOUT 1200 RUN_SERIAL ON
                         SKIP_RETURN_CODE 77)
endforeach()

# Every command of the operator's pages has its place in a story; with `slow` that story is typed on machines.
add_cluster_test(manual "${CMAKE_SOURCE_DIR}/tests/install/manual/story.py;all_named" cluster 60)
foreach(release bookworm trixie)
    add_cluster_test(manual_${release} "${CMAKE_SOURCE_DIR}/tests/install/manual/run;${CMAKE_BINARY_DIR};${release}"
                     "cluster;slow" 3600)
endforeach()
# The README's two commands in an empty Debian.
foreach(release bookworm trixie)
    add_cluster_test(readme_${release} "${CMAKE_SOURCE_DIR}/tests/install/debian;${CMAKE_BINARY_DIR};${release}"
                     "cluster;slow" 3600)
    set_tests_properties(readme_${release} PROPERTIES RUN_SERIAL ON)
endforeach()
add_cluster_test(local_tls ${CMAKE_SOURCE_DIR}/tests/install/local_tls.sh cluster 60)
# The image, and the compose files.
add_cluster_test(image "${CMAKE_SOURCE_DIR}/tests/install/image/run;${CMAKE_BINARY_DIR}" "cluster;slow" 3600)

# The first minutes of a newcomer. It builds all of Holdfast.
add_test(NAME readme COMMAND ${CMAKE_SOURCE_DIR}/tests/install/readme.sh)
set_tests_properties(readme PROPERTIES LABELS "cluster;full" TIMEOUT 1200 PROCESSORS 3 COST 100)
