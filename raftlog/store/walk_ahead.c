/* walk_ahead.c: see walk_ahead.h. */
#include "raftlog/store/walk_ahead.h"

/* A tree with fewer pages is read as it is needed, and stays cached. */
#define SMALL_TREE_PAGES 16U

static void request(struct walk_ahead *w, struct walk_piece *piece)
{
    page_set_find_missing(&w->wanted, &w->tree.file, &piece->missing);
    page_set_request(&w->wanted, &w->tree.file);
    page_set_clear(&w->wanted);
}

/* Request the next piece, which consists of whole leaves and their large values. */
static void read_piece(struct walk_ahead *w, struct walk_piece *piece)
{
    const struct page_tree *t = &w->tree;
    const uint64_t leaves =
        1 + w->piece_pages * t->leaf_pages / (t->leaf_pages + t->overflow_pages);
    struct leaf_cursor ahead = w->cursor;
    bool more = w->more;

    for (uint64_t i = 0; more && i < leaves; i++) {
        page_set_add(&w->wanted, &t->file, ahead.leaf, 1);
        more = leaf_next(&ahead);
    }
    request(w, piece);
    /* The values of these leaves can be far larger than the tree's average. */
    for (uint64_t i = 0; w->more && i < leaves && w->wanted.pages < 2 * w->piece_pages;
         i++) {
        struct leaf_record r;

        for (uint32_t n = 0; leaf_record(t, w->cursor.leaf, n, &r); n++) {
            page_set_add(&w->wanted, &t->file, r.value_page, r.value_pages);
            piece->records++;
        }
        w->more = leaf_next(&w->cursor);
    }
    request(w, piece);
}

static void drop_piece(struct walk_ahead *w, struct walk_piece *piece)
{
    page_set_evict(&piece->missing, &w->tree.file);
    page_set_done(&piece->missing);
    *piece = (struct walk_piece){.records = 0};
}

void walk_ahead_begin(struct walk_ahead *w, const struct page_tree *tree,
                      uint64_t piece_pages)
{
    *w = (struct walk_ahead){.tree = *tree, .piece_pages = piece_pages};
    if (tree->leaf_pages + tree->overflow_pages >= SMALL_TREE_PAGES) {
        w->more = leaf_seek(&w->cursor, &w->tree, slice_text(""));
        read_piece(w, &w->next);
    }
}

void walk_ahead_step(struct walk_ahead *w)
{
    if (w->current.records == 0 && w->next.records > 0) {
        drop_piece(w, &w->current);
        w->current = w->next;
        w->next = (struct walk_piece){.records = 0};
        read_piece(w, &w->next);
    }
    w->current.records -= w->current.records > 0;
}

void walk_ahead_end(struct walk_ahead *w)
{
    drop_piece(w, &w->current);
    drop_piece(w, &w->next);
    page_set_done(&w->wanted);
}
