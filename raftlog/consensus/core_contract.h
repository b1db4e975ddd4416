/* core_contract.h: whether the libraft in this program keeps the contract of core.h.
 *
 * The version number does not tell. libraft's main branch changed who owns the memory of
 * entries without a new number: a follower built with it loses what a leader confirms.
 * So a follower in memory is given one entry, and must get this very entry to write.
 * That takes microseconds, and touches neither disk nor network. */
#ifndef HF_RAFTLOG_CORE_CONTRACT_H
#define HF_RAFTLOG_CORE_CONTRACT_H

#include <stddef.h>

/* Returns HF_OK, HF_E_MEMORY_LOW, or HF_E_INTERNAL if the library breaks the contract. `why` then
 * says what to do. */
int core_contract_check(char *why, size_t size);

#endif
