/* page.c: pages of docs/ whose tables are written from the code. */
#include "tests/lib/page.h"

#include "proto/check.h"
#include "tests/lib/test.h"

#include <stdbool.h>

static char *read_all(const char *path)
{
    FILE *file = fopen(path, "rb");
    char *text;
    long len;

    if (file == NULL) {
        fail_msg("cannot open %s", path);
        return NULL;
    }
    CHECK(fseek(file, 0, SEEK_END) == 0);
    len = ftell(file);
    CHECK(len >= 0);
    rewind(file);
    text = calloc(1, (size_t)len + 1);
    CHECK(text != NULL);
    CHECK(fread(text, 1, (size_t)len, file) == (size_t)len);
    (void)fclose(file); /* read only */
    return text;
}

void page_open(struct page *p, const char *root, const char *name)
{
    CHECK(asprintf(&p->path, "%s/%s", root, name) > 0);
    p->name = p->path + strlen(root) + 1;
    p->text = read_all(p->path);
}

void page_close(struct page *p)
{
    char *before = read_all(p->path);

    if (strcmp(before, p->text) != 0) {
        FILE *file = fopen(p->path, "wb");

        CHECK(file != NULL);
        CHECK(fputs(p->text, file) >= 0);
        CHECK(fclose(file) == 0);
    }
    free(before);
    free(p->text);
    free(p->path);
}

const char *page_behind(const struct page *p, const char *line)
{
    const char *found = NULL;
    size_t len = strlen(line);

    for (const char *at = p->text; (at = strstr(at, line)) != NULL; at += len) {
        if ((at > p->text && at[-1] != '\n') || at[len] != '\n') {
            continue;
        }
        if (found != NULL) {
            fail_msg("%s has this line twice: %s", p->name, line);
        }
        found = at + len + 1;
    }
    if (found == NULL) {
        fail_msg("%s has no line: %s", p->name, line);
    }
    return found;
}

/* Bytes of the row that begins here, with the end of its line; 0: the table is over. */
static size_t row_len(const char *at)
{
    return *at == '|' ? (size_t)(strchrnul(at, '\n') - at) + 1 : 0;
}

static bool same_row(const char *a, const char *b)
{
    return row_len(a) == row_len(b) && memcmp(a, b, row_len(a)) == 0;
}

/* What is wrong with the first row that differs. */
static void describe(const char *is, const char *must, char *out, size_t size)
{
    while (row_len(is) > 0 && same_row(is, must)) {
        is += row_len(is);
        must += row_len(must);
    }
    if (row_len(is) == 0 || same_row(is, must + row_len(must))) {
        (void)snprintf(out, size, "lacks the row\n%.*s", (int)row_len(must), must);
    } else if (row_len(must) == 0 || same_row(is + row_len(is), must)) {
        (void)snprintf(out, size, "has a row that the code does not know\n%.*s",
                       (int)row_len(is), is);
    } else {
        (void)snprintf(out, size, "says\n%.*sand the code\n%.*s", (int)row_len(is), is,
                       (int)row_len(must), must);
    }
}

static void replace(struct page *p, const char *from, size_t len, const char *rows)
{
    char *text;

    CHECK(asprintf(&text, "%.*s%s%s", (int)(from - p->text), p->text, rows,
                   from + len) >= 0);
    free(p->text);
    p->text = text;
}

void page_table(struct page *p, const char *line, const char *rows, const char *source)
{
    const char *first = strstr(page_behind(p, line) - 1, "\n|---");
    size_t len = 0;

    if (first == NULL) {
        fail_msg("%s has no table behind the line: %s", p->name, line);
        return;
    }
    first += 1 + row_len(first + 1);
    while (row_len(first + len) > 0) {
        len += row_len(first + len);
    }
    if (len == strlen(rows) && memcmp(first, rows, len) == 0) {
        return;
    }
    if (getenv("HOLDFAST_WRITE_DOCS") != NULL) {
        replace(p, first, len, rows);
    } else {
        char wrong[4096];

        describe(first, rows, wrong, sizeof wrong);
        fail_msg("the table of %s behind the line %s\n%s"
                 "The rows come from %s. To write them: tests/regenerate",
                 p->name, line, wrong, source);
    }
}

void page_whole(struct page *p, const char *text)
{
    const char *is = p->text;
    unsigned line = 1;

    if (getenv("HOLDFAST_WRITE_DOCS") != NULL) {
        replace(p, p->text, strlen(p->text), text);
        return;
    }
    while (*is != '\0' && *is == *text) {
        line += *is == '\n';
        is++;
        text++;
    }
    if (*is == *text) {
        return;
    }
    while (is > p->text && is[-1] != '\n') {
        is--;
        text--;
    }
    fail_msg("line %u of %s is\n%.*s\nand must be\n%.*s\n"
             "To write the page: tests/regenerate",
             line, p->name, (int)strcspn(is, "\n"), is, (int)strcspn(text, "\n"), text);
}

void page_metrics(const char *root, const char *heading, const char *exposition,
                  const char *source)
{
    struct page page;
    char *rows = NULL;
    size_t size = 0;
    FILE *out = open_memstream(&rows, &size);

    assert_non_null(out);
    for (const char *line = strstr(exposition, "# HELP "); line != NULL;
         line = strstr(line + 1, "# HELP ")) {
        char name[96];
        char help[256];

        assert_int_equal(sscanf(line, "# HELP %95s %255[^\n]", name, help), 2);
        help[strlen(help) - 1] = '\0'; /* its full stop */
        assert_true(fprintf(out, "| `%s` | %s |\n", name, help) > 0);
    }
    assert_int_equal(fclose(out), 0);
    page_open(&page, root, "docs/metrics.md");
    page_table(&page, heading, rows, source);
    page_close(&page);
    free(rows);
}
