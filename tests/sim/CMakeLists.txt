# Whole nodes on simulated time, network and disk: see sim.c for how to run seeds by hand.
# Its commands on the state machine are those of an episode of tests/machine (episode.h).
add_executable(sim sim.c world.c checker.c hash.c lmdb.c ${CMAKE_SOURCE_DIR}/tests/lib/simdisk.c
               ${CMAKE_SOURCE_DIR}/tests/lib/rig.c)
target_link_libraries(sim PRIVATE episode)

# Every run of seeds: nothing may be violated. The seeds are the same each time; more of them by hand or in CI
# with --from.
function(sim_test name)
    add_test(NAME ${name} COMMAND sim ${ARGN})
    set_tests_properties(${name} PROPERTIES LABELS sim TIMEOUT ${HANGS} PROCESSORS 2)
endfunction()

set(seeds 2000)
set(seeds_five 300)
set(seeds_lmdb 600)
if(CMAKE_BUILD_TYPE STREQUAL "Sanitize") # some five times slower
    set(seeds 300)
    set(seeds_five 40)
    set(seeds_lmdb 60)
endif()
sim_test(sim_three_nodes --seeds ${seeds})
sim_test(sim_five_nodes --seeds ${seeds_five} --nodes 5)
sim_test(sim_state_machine --seeds ${seeds_lmdb} --machine lmdb)
set_tests_properties(sim_state_machine PROPERTIES LABELS "sim;full")
sim_test(sim_one_and_two_nodes --seeds 100 --nodes 2)

# Without faults: leadership is handed over within two election timeouts, whenever it is asked for.
sim_test(sim_calm --seeds 100 --mode plain --calm)

if(CMAKE_BUILD_TYPE STREQUAL "Sanitize")
    return() # what follows tests the checker, which is the same there
endif()

# For tests/run without --all, which has no time for sim_state_machine.
sim_test(sim_state_machine_short --seeds 60 --from 1001 --machine lmdb)

# The checker must find a planted fault, and what each guard prevents, in many more seeds than it usually takes.
# What seeds do not reach reliably (C2, C4, C8, C13, C14) has unit tests: test_guard.c, test_driver.c.
function(sim_control control)
    sim_test(sim_finds_${control} --seeds 3000 --control ${control} --expect-found ${ARGN})
    set_tests_properties(sim_finds_${control} PROPERTIES LABELS "sim;full")
endfunction()

foreach(control answer-before-sync commit-before-majority vote-not-synced apply-again c7)
    sim_control(${control})
endforeach()
sim_control(c1 --mode solo)
sim_control(c5 --mode replace)
sim_control(c11 --mode replace --nodes 5)
sim_control(c12 --mode plain --calm)
sim_control(c16 --mode roles --from 5000) # only one seed in thousands reaches it
