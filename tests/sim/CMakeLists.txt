# Whole nodes on simulated time, network and disk: see sim.c for how to run seeds by hand.
# Its commands on the state machine are those of an episode of tests/machine (episode.h).
add_executable(sim sim.c world.c checker.c hash.c lmdb.c ${CMAKE_SOURCE_DIR}/tests/lib/simdisk.c
               ${CMAKE_SOURCE_DIR}/tests/lib/rig.c)
target_link_libraries(sim PRIVATE episode)

# sim_test(NAME LABEL ARGUMENT...): with fixed seeds.
function(sim_test name label)
    add_layer_test(sim ${name} "sim;${ARGN}" ${label})
endfunction()

# The same with seeds that follow from the seed of the run.
function(sim_fresh name label)
    add_layer_test(sim ${name} "${SEEDED};0;$<TARGET_FILE:sim>;--from;SEED;${ARGN}" ${label})
endfunction()

sim_test(sim_one_and_two_nodes unsanitized --seeds 100 --nodes 2)
# Without faults: leadership is handed over within two election timeouts, whenever it is asked for.
sim_test(sim_calm unsanitized --seeds 100 --mode plain --calm)

if(CMAKE_BUILD_TYPE STREQUAL "Sanitize") # some five times slower
    sim_fresh(sim_three_nodes unsanitized --seeds 100)
    sim_fresh(sim_five_nodes unsanitized --seeds 20 --nodes 5)
    sim_fresh(sim_state_machine unsanitized --seeds 8 --machine lmdb)
    return()
endif()

sim_test(sim_three_nodes_short quick --seeds 500)
sim_test(sim_three_nodes slow --seeds 2000)
sim_fresh(sim_three_nodes_fresh slow --seeds 4000)
sim_test(sim_five_nodes_short quick --seeds 75 --nodes 5)
sim_test(sim_five_nodes slow --seeds 300 --nodes 5)
sim_fresh(sim_five_nodes_fresh slow --seeds 1000 --nodes 5)
sim_test(sim_state_machine_short quick --seeds 20 --machine lmdb)
sim_test(sim_state_machine slow --seeds 60 --machine lmdb)
sim_fresh(sim_state_machine_fresh slow --seeds 150 --machine lmdb)

# The checker must find a planted fault, and what each guard prevents, in many more seeds than it usually takes.
# What seeds do not reach reliably (C2, C4, C8, C13, C14) has unit tests: test_guard.c, test_driver.c.
function(sim_control control)
    sim_test(sim_finds_${control} slow --seeds 3000 --control ${control} --expect-found ${ARGN})
endfunction()

foreach(control answer-before-sync commit-before-majority vote-not-synced apply-again c7)
    sim_control(${control})
endforeach()
sim_control(c1 --mode solo)
sim_control(c5 --mode replace)
sim_control(c11 --mode replace --nodes 5)
sim_control(c12 --mode plain --calm)
sim_control(c16 --mode roles --from 9700) # only one seed in thousands reaches it
