/* page.h: pages of docs/ whose tables are written from the code.
 *
 * A test says which rows a table must have. It fails when the page has others: with the
 * first row that differs. tests/regenerate repairs the page: it runs each unit test that
 * includes this file with HOLDFAST_WRITE_DOCS=1, and then rows are written, not compared.
 * People write the rest of a page, also the headings of its tables. */
#ifndef HF_TESTS_PAGE_H
#define HF_TESTS_PAGE_H

struct page {
    char *path;
    const char *name; /* in path, as "docs/protocol.md" */
    char *text;
};

/* Fails the test when there is no such page. */
void page_open(struct page *p, const char *root, const char *name);
/* Writes the page if a row of it has changed. */
void page_close(struct page *p);

/* The text behind the line that is exactly `line`, which must be there once. Borrowed
 * until the next page_table. */
const char *page_behind(const struct page *p, const char *line);

/* The first table behind `line`, or the one whose heading it is, has exactly these rows,
 * each a line from | to |. `source` is the file where they come from. */
void page_table(struct page *p, const char *line, const char *rows, const char *source);

/* The table of docs/metrics.md with this heading has a row for each metric in
 * `exposition`, which is in the Prometheus text format. */
void page_metrics(const char *root, const char *heading, const char *exposition,
                  const char *source);

/* The whole page is this text. */
void page_whole(struct page *p, const char *text);

#endif
