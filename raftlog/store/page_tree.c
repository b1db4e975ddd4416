/* page_tree.c: see page_tree.h. All integers of LMDB's file are in the machine's byte order. */
#include "raftlog/store/page_tree.h"

#include "raftlog/store/key_order.h"
#include "raftlog/store/store.h"

#include <sys/stat.h>
#include <unistd.h>

#define PAGE_BRANCH    1U
#define PAGE_LEAF      2U
#define NODE_OVERFLOWS 1U

struct page_header {
    uint64_t number;
    uint16_t unused;
    uint16_t flags;
    uint16_t offsets_end; /* The header is followed by a 16-bit offset for each node. */
    uint16_t nodes_begin;
};

/* A node's key follows this header. In a branch page, the first 48 bits of the header are the
 * child's page number. */
struct node_header {
    uint32_t value_bytes;
    uint16_t flags;
    uint16_t key_bytes;
};

struct tree_record {
    uint32_t unused;
    uint16_t flags;
    uint16_t depth;
    uint64_t branch_pages;
    uint64_t leaf_pages;
    uint64_t overflow_pages;
    uint64_t entries;
    uint64_t root;
};

struct node {
    struct node_header header;
    struct slice key;
    uint32_t bytes_behind; /* From the end of the key to the end of the page. */
};

static struct page_header header_of(const uint8_t *page)
{
    struct page_header h;

    memcpy(&h, page, sizeof h);
    return h;
}

/* NULL if there is no such page of this kind. */
static const uint8_t *page_of(const struct page_tree *t, uint64_t number, uint16_t kind)
{
    const uint8_t *page;
    struct page_header h;

    if (number >= t->file.pages) {
        return NULL;
    }
    page = t->file.map + number * STORE_PAGE;
    h = header_of(page);
    return h.number == number && (h.flags & kind) != 0 && h.offsets_end > sizeof h &&
                   h.offsets_end <= STORE_PAGE
               ? page
               : NULL;
}

static uint32_t node_count(const uint8_t *page)
{
    return (uint32_t)(header_of(page).offsets_end - sizeof(struct page_header)) / 2;
}

static bool node_of(const uint8_t *page, uint32_t index, struct node *out)
{
    uint16_t offset;
    uint32_t key_at;

    if (page == NULL || index >= node_count(page)) {
        return false;
    }
    memcpy(&offset, page + sizeof(struct page_header) + index * sizeof offset,
           sizeof offset);
    key_at = offset + (uint32_t)sizeof out->header;
    if (key_at > STORE_PAGE) {
        return false;
    }
    memcpy(&out->header, page + offset, sizeof out->header);
    if (out->header.key_bytes > STORE_PAGE - key_at) {
        return false;
    }
    out->key = slice_of(page + key_at, out->header.key_bytes);
    out->bytes_behind = STORE_PAGE - key_at - out->key.len;
    return true;
}

static uint64_t child_of(const struct node *n)
{
    return n->header.value_bytes | (uint64_t)n->header.flags << 32;
}

/* Binary search from the node `low` on. With `order` 0, it returns the first node whose key is
 * not less than `key`. With 1, it returns the first whose key is greater. */
static uint32_t search(const uint8_t *page, uint32_t low, struct slice key, int order)
{
    uint32_t high = page != NULL ? node_count(page) : low;

    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        struct node n;

        if (node_of(page, middle, &n) && key_order(n.key, key) < order) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

/* Whether the page number in this page's header is right. The start of the map is derived from
 * that number, and LMDB does not check it. */
static bool has_true_number(int fd, const uint8_t *page)
{
    uint8_t copy[STORE_PAGE];

    return pread(fd, copy, sizeof copy, (off_t)(header_of(page).number * STORE_PAGE)) ==
               (ssize_t)sizeof copy &&
           memcmp(copy, page, sizeof copy) == 0;
}

bool page_tree_open(struct page_tree *t, int fd, struct slice record)
{
    const uint8_t *page = record.data - (uintptr_t)record.data % STORE_PAGE;
    struct tree_record r;
    struct stat st;
    uint64_t pages;

    if (record.len != sizeof r || fstat(fd, &st) != 0) {
        return false;
    }
    memcpy(&r, record.data, sizeof r);
    pages = (uint64_t)st.st_size / STORE_PAGE;
    if (header_of(page).number >= pages || !has_true_number(fd, page)) {
        return false;
    }
    *t = (struct page_tree){
        .file = {.map = page - header_of(page).number * STORE_PAGE,
                 .pages = pages,
                 .fd = fd},
        .root = r.root,
        .depth = r.depth,
        .leaf_pages = r.leaf_pages,
        .overflow_pages = r.overflow_pages,
    };
    return r.depth > 0 && r.depth <= PAGE_TREE_LEVELS;
}

bool value_has_pages(struct slice value)
{
    /* A value with its own pages begins right after the page header. No value in a leaf can begin
     * there, because the offsets of the nodes do. */
    return (uintptr_t)value.data % STORE_PAGE == sizeof(struct page_header);
}

/* Descend from the page `number` at `level` to the leaf for `key`. The search skips the first
 * node of a branch, whose key LMDB does not use. */
static bool descend(struct leaf_cursor *c, uint32_t level, uint64_t number,
                    struct slice key)
{
    for (; level + 1 < c->tree->depth; level++) {
        const uint8_t *page = page_of(c->tree, number, PAGE_BRANCH);
        struct node n;

        c->path[level].page = page;
        c->path[level].index = search(page, 1, key, 1) - 1;
        if (!node_of(page, c->path[level].index, &n)) {
            return false;
        }
        number = child_of(&n);
    }
    c->leaf = number;
    return number < c->tree->file.pages;
}

bool leaf_seek(struct leaf_cursor *c, const struct page_tree *t, struct slice key)
{
    c->tree = t;
    c->low = key;
    return descend(c, 0, t->root, key);
}

bool leaf_next(struct leaf_cursor *c)
{
    for (uint32_t level = c->tree->depth - 1; level > 0; level--) {
        struct node n;

        if (node_of(c->path[level - 1].page, c->path[level - 1].index + 1, &n)) {
            c->path[level - 1].index++;
            c->low = n.key;
            return descend(c, level, child_of(&n), slice_text(""));
        }
    }
    return false;
}

uint64_t leaf_neighbour(const struct leaf_cursor *c)
{
    struct node n;
    uint32_t index;

    if (c->tree->depth < 2) {
        return 0;
    }
    index = c->path[c->tree->depth - 2].index;
    return node_of(c->path[c->tree->depth - 2].page, index > 0 ? index - 1 : 1, &n)
               ? child_of(&n)
               : 0;
}

uint32_t leaf_find(const struct page_tree *t, uint64_t leaf, struct slice key)
{
    return search(page_of(t, leaf, PAGE_LEAF), 0, key, 0);
}

/* LMDB does so below a quarter. */
bool leaf_is_sparse(const struct page_tree *t, uint64_t leaf)
{
    const uint8_t *page = page_of(t, leaf, PAGE_LEAF);

    return page != NULL && header_of(page).nodes_begin >
                               header_of(page).offsets_end + STORE_PAGE / 3 * 2;
}

bool leaf_record(const struct page_tree *t, uint64_t leaf, uint32_t index,
                 struct leaf_record *out)
{
    struct node n;

    if (!node_of(page_of(t, leaf, PAGE_LEAF), index, &n)) {
        return false;
    }
    *out = (struct leaf_record){.key = n.key};
    if ((n.header.flags & NODE_OVERFLOWS) != 0 &&
        n.bytes_behind >= sizeof out->value_page) {
        memcpy(&out->value_page, n.key.data + n.key.len, sizeof out->value_page);
        out->value_pages = (uint32_t)((sizeof(struct page_header) +
                                       n.header.value_bytes + STORE_PAGE - 1) /
                                      STORE_PAGE);
    }
    return true;
}
