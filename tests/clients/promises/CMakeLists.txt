set(run ${CMAKE_CURRENT_SOURCE_DIR}/run)
add_layer_test(unit promises_judge "python3;-B;${CMAKE_CURRENT_SOURCE_DIR}/test_judge.py")
# On release 0.6.0, the first of these episodes breaks promises 1 to 3, and the second breaks promise 5.
set(choices client=python limit=quota history=off dead_jobs=consumed max_failures=1 dedup=short_window
    long_jobs=unstoppable events=producer_restart,deploy_in_a_failover,overlapping_imports)
add_cluster_test(promises "${run};${choices}")
add_cluster_test(promises_burst "${run};client=go;limit=disk;events=burst_at_the_limits,handover" slow)
# On release 0.7.0, this one breaks promises 2 and 4. The pause comes last, because a later crash would excuse it.
set(choices client=go limit=none max_failures=3 events=killed_deploys,poison_job,next_queue_paused)
add_cluster_test(promises_handlers "${run};${choices}" slow)
# On release 0.8.0, this one breaks promise 4.
add_cluster_test(promises_fatal_job "${run};client=js;limit=none;max_failures=manual;events=fatal_job" slow)
# On release 0.9.0, each of these two events breaks promise 7.
add_cluster_test(promises_retries "${run};client=go;limit=none;events=failing_jobs,failing_jobs_of_a_customer" slow)
add_cluster_test(promises_fresh "${SEEDED};0;${run};--seed;SEED;--episodes;15" slow)
