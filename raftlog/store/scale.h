/* scale.h: the simulator divides the sizes at which a node changes its behaviour, so that a few MiB
 * of messages reach them. tests/whole/CMakeLists.txt compiles the files that use them again. */
#ifndef HF_RAFTLOG_SCALE_H
#define HF_RAFTLOG_SCALE_H

#ifndef SIZE_DIVISOR
#define SIZE_DIVISOR 1U
#endif

#define SCALED(size) ((size) / SIZE_DIVISOR)

#endif
