# Also a part of each release: released.sh puts this folder into its source tree.
add_executable(replay replay.c)
target_link_libraries(replay PRIVATE episode testlib)
