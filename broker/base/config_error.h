/* config_error.h: why a program cannot use its options. */
#ifndef HF_BROKER_BASE_CONFIG_ERROR_H
#define HF_BROKER_BASE_CONFIG_ERROR_H

/* What is wrong, why, and the way out; each a phrase without a full stop. */
struct config_error {
    char what[512];
    char why[512];
    char remedy[512];
};

#endif
