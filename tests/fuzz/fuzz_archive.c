/* fuzz_archive.c: any bytes are a log file of an archive, or are rejected. What the reader accepts is a
 * run of consecutive entries, and a closed file is accepted only whole.
 *
 * Input: one byte of flags, then the file. With bit 0 the file is open. With bit 1 the checksums are
 * repaired first, so that the checks behind them are reached. */
#include "broker/archive/reader.h"
#include "proto/bytes.h"
#include "proto/check.h"
#include "proto/crc32c.h"
#include "proto/status.h"
#include "tests/fuzz/fuzz.h"

#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

static void repair(uint8_t *file, size_t size)
{
    size_t at = size >= 12 ? bytes_get_u16(file + 10) : 0;
    uint8_t place[12];
    uint32_t sum;

    if (at < 12 || at > size) {
        return;
    }
    sum = crc32c(0, file + 8, at - 8);
    bytes_put_u32(file + 4, sum);
    bytes_put_u32(place, sum);
    while (size - at >= ARCHIVE_RECORD_BYTES) {
        size_t len = ARCHIVE_RECORD_BYTES + (size_t)bytes_get_u32(file + at + 12);

        if (len > size - at) {
            return;
        }
        bytes_put_u32(file + at + 4, sum);
        bytes_put_u64(place + 4, at);
        sum = crc32c(crc32c(0, place, sizeof place), file + at + 4, len - 4);
        bytes_put_u32(file + at, sum);
        at += len;
    }
}

struct seen {
    uint64_t next;
    bool ended;
};

static int visit(void *ctx, const struct archive_record *record)
{
    struct seen *seen = ctx;

    CHECK(!seen->ended);
    (void)crc32c(0, record->payload.data,
                 record->payload.len); /* All of it can be read. */
    if (record->type == ARCHIVE_ENTRY) {
        CHECK(record->index == seen->next++);
    }
    seen->ended = record->type == ARCHIVE_END;
    return HF_OK;
}

static void read_file(const uint8_t *file, size_t size, bool open)
{
    static int fd = -1;
    static struct archive_origin origin;
    struct seen seen = {0};
    struct archive_reading r = {
        .bytes = size, .open = open, .visit = visit, .ctx = &seen};
    int rc;

    if (archive_header_decode(slice_of(file, size), &r.header, &origin) != HF_OK) {
        return;
    }
    r.fd = fd = fd >= 0 ? fd : memfd_create("archive", 0);
    CHECK(pwrite(fd, file, size, 0) == (ssize_t)size);
    seen.next = r.header.first;
    rc = archive_read_records(&r);
    CHECK(rc == HF_OK || rc == HF_E_CORRUPT);
    CHECK(r.end.index + 1 == seen.next && r.marked_offset <= r.offset &&
          r.offset <= size);
    CHECK(rc != HF_OK || open || (seen.ended && r.offset == size));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    uint8_t *file = size > 1 ? malloc(size - 1) : NULL;

    if (file != NULL) {
        memcpy(file, data + 1, size - 1);
        if ((data[0] & 2) != 0) {
            repair(file, size - 1);
        }
        read_file(file, size - 1, (data[0] & 1) != 0);
        free(file);
    }
    return 0;
}
