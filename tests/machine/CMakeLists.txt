# Both random tests end at any access to the indexes of a frozen queue.
add_library(frozen_guard OBJECT frozen_guard.c)
target_link_libraries(frozen_guard PRIVATE raftlog)
foreach(call machine_open machine_close frozen_export frozen_oldest_ready
             store_get store_seek store_seek_within store_put store_insert
             store_delete store_seek_until store_find store_forget store_forget_oldest)
    target_link_options(frozen_guard INTERFACE -Wl,--wrap=${call})
endforeach()

# Random commands against a small reference model; see runner.h for its options.
add_executable(test_model test_model.c runner.c)
target_link_libraries(test_model PRIVATE frozen_guard episode testlib)
set(fresh_model ${SEEDED} 0 $<TARGET_FILE:test_model> --seed SEED)
if(CMAKE_BUILD_TYPE STREQUAL "Sanitize") # some five times slower
    add_layer_test(machine test_model "${fresh_model};--episodes;10" full)
else()
    add_layer_test(machine test_model_short "test_model;--episodes;20" subset)
    add_layer_test(machine test_model "test_model;--episodes;210" full) # enough to require every operation
    add_layer_test(machine test_model_returned_then_extended "test_model;--seed;1619591930;--episode;119" full)
    add_layer_test(machine test_model_replace_overfills "test_model;--seed;1893608134;--episode;154" full)
    add_layer_test(machine test_model_undo_repeats_publish "test_model;--seed;1577016217;--episode;127" full)
    add_layer_test(machine test_model_rule_without_first_time "test_model;--seed;1322400606;--episode;145" full)
    add_layer_test(machine test_model_ack_hides_move "test_model;--seed;1773029760;--episode;60" full)
    add_layer_test(machine test_model_gap_ends_prepare_window "test_model;--seed;1679133997;--episode;170" full)
    add_layer_test(machine test_model_receive_is_cut_short "test_model;--seed;1268251977;--episode;291" full)
    add_layer_test(machine test_model_fresh "${fresh_model};--episodes;300" slow)
endif()

# Consumer groups and the history of their topic, against a model of what each must get.
add_executable(test_backfill test_backfill.c)
target_link_libraries(test_backfill PRIVATE frozen_guard testlib raftlog)
add_layer_test(machine test_backfill test_backfill full)

# Searches of that history, and the filters that they skip by.
add_executable(test_history_search test_history_search.c)
target_link_libraries(test_history_search PRIVATE frozen_guard testlib raftlog)
add_layer_test(machine test_history_search test_history_search full)

# The states of those groups. The test sees every move.
add_executable(test_group_life test_group_life.c)
target_link_libraries(test_group_life PRIVATE testlib raftlog)
target_link_options(test_group_life PRIVATE -Wl,--wrap=group_state_enter)
target_compile_definitions(test_group_life PRIVATE STORED="${CMAKE_CURRENT_SOURCE_DIR}/stored")
add_layer_test(machine test_group_life test_group_life full)

# The same commands against limits that are lowered by seed, without the model; see steps/run.h. The files of the state
# machine that use a limit are compiled again. A change of the table makes CMake search for them again.
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/raftlog/machine/cost/steps.h)
file(GLOB steps_sources CONFIGURE_DEPENDS steps/*.c)
set(use "STEP(_HIT|_REACHED)?\\(")
file(GLOB_RECURSE machine_headers ${CMAKE_SOURCE_DIR}/raftlog/machine/*.h)
list(FILTER machine_headers EXCLUDE REGEX "/steps\\.h$")
set(callers "")
foreach(header ${machine_headers}) # The inline functions of a header begin with its name.
    file(STRINGS ${header} uses REGEX "${use}")
    if(uses)
        get_filename_component(module ${header} NAME_WE)
        string(APPEND callers "|${module}_[a-z_]+\\(")
    endif()
endforeach()
foreach(source ${RAFTLOG_SOURCES})
    file(STRINGS ${source} uses REGEX "${use}${callers}")
    if(uses)
        list(APPEND steps_sources ${source})
    endif()
endforeach()
add_executable(test_steps runner.c ${steps_sources})
target_compile_definitions(test_steps PRIVATE STEPS_VARIABLE)
target_link_libraries(test_steps PRIVATE frozen_guard episode testlib)
set(fresh_steps ${SEEDED} 0 $<TARGET_FILE:test_steps> --seed SEED)
if(CMAKE_BUILD_TYPE STREQUAL "Sanitize")
    add_layer_test(machine test_steps "${fresh_steps};--episodes;10" unsanitized)
else()
    add_layer_test(machine test_steps "test_steps;--episodes;100" full) # enough to require every limit
    add_layer_test(machine test_steps_overlapping_budgets "test_steps;--seed;1872330552;--episode;456" full)
    add_layer_test(machine test_steps_large_recall "test_steps;--seed;416067647;--episode;72" full)
    add_layer_test(machine test_steps_search "test_steps;--episodes;1500" slow) # five minutes, for tests/mutants
    add_layer_test(machine test_steps_fresh "${fresh_steps};--episodes;500" slow)
endif()

# Stands between LMDB and the kernel: its pwrite and friends take the place of libc's.
add_executable(test_crash test_crash.c)
target_link_libraries(test_crash PRIVATE testlib raftlog ${CMAKE_DL_LIBS})
set(images 240)
if(CMAKE_BUILD_TYPE STREQUAL "Sanitize")
    set(images 48)
endif()
add_test(NAME test_crash COMMAND test_crash --images ${images})
set_tests_properties(test_crash PROPERTIES LABELS "machine;unsanitized" TIMEOUT ${HANGS})

# Requests at the edge of every bound, leader against follower.
add_executable(test_hostile test_hostile.c)
target_link_libraries(test_hostile PRIVATE testlib raftlog)
add_test(NAME test_hostile COMMAND test_hostile)
set_tests_properties(test_hostile PROPERTIES LABELS machine TIMEOUT ${HANGS})

# One write, sync, rename, allocation or call of LMDB fails, anywhere in a script of all commands.
add_executable(test_faults test_faults.c faults.c script.c)
target_link_libraries(test_faults PRIVATE episode testlib ${CMAKE_DL_LIBS})
target_link_options(test_faults PRIVATE ${LMDB_CALLS})
add_layer_test(machine test_faults test_faults slow)
add_test(NAME test_faults_long COMMAND test_faults)
set_tests_properties(test_faults_long PROPERTIES LABELS "machine;slow" TIMEOUT 3600 ENVIRONMENT HOLDFAST_LONG=1)

# An allocation fails while a node answers. The log is the test's own.
add_executable(test_requests test_requests.c faults.c script.c)
target_link_libraries(test_requests PRIVATE daemon episode testlib ${CMAKE_DL_LIBS})
target_link_options(test_requests PRIVATE ${LMDB_CALLS})
if(NOT CMAKE_BUILD_TYPE STREQUAL Sanitize) # there the allocator cannot be replaced
    add_test(NAME test_requests COMMAND test_requests)
    set_tests_properties(test_requests PROPERTIES LABELS "machine;full" TIMEOUT ${HANGS})
endif()
