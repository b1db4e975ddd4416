/* image.h: a small file system: ext4 on a loop device, or tmpfs. It needs root. */
#ifndef HF_TESTS_LIB_IMAGE_H
#define HF_TESTS_LIB_IMAGE_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

struct image {
    char *dir; /* It holds the image and the mount point. */
    char mount[4096];
    char ballast[4200];
    bool mounted;
};

/* False: that is not possible here, and the reason was printed. */
bool image_make(struct image *m, off_t bytes);
bool image_make_in_memory(struct image *m, off_t bytes);
/* For a file system without a device, at m->mount. */
bool image_mount(struct image *m, const char *type, const char *options);
void image_remove(struct image *m);
uint64_t image_free(const struct image *m);
/* Extend the file `ballast` until only `leave` bytes are free. */
void image_fill(struct image *m, uint64_t leave);

#endif
