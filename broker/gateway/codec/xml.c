/* xml.c: see xml.h. */
#include "broker/gateway/codec/xml.h"

#include "broker/message/text.h"

#include <expat.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

/* ---- reading ---- */

struct reading {
    XML_Parser parser;
    struct arena *arena;
    struct xml *open[XML_DEPTH]; /* the elements that we are in */
    struct xml *last[XML_DEPTH]; /* the last one that was added to each */
    unsigned depth;
    unsigned count;
    struct xml *root;
    struct op_buffer text; /* of the innermost one */
    bool failed;
};

static void stop(struct reading *r)
{
    r->failed = true;
    (void)XML_StopParser(r->parser, XML_FALSE);
}

static void on_begin(void *ctx, const char *name, const char **attributes)
{
    struct reading *r = ctx;
    const char *colon = strrchr(name, ':');
    struct xml *element = arena_get(r->arena, sizeof *element);

    (void)attributes;
    name = colon != NULL ? colon + 1 : name;
    if (element == NULL || r->depth == XML_DEPTH || ++r->count > XML_ELEMENTS ||
        (element->name = arena_copy(r->arena, name, strlen(name) + 1)) == NULL) {
        stop(r);
        return;
    }
    if (r->depth == 0) {
        r->root = element;
    } else if (r->last[r->depth - 1] == NULL) {
        r->open[r->depth - 1]->first = element;
    } else {
        r->last[r->depth - 1]->next = element;
    }
    if (r->depth > 0) {
        r->open[r->depth - 1]->has_markup = true;
        r->last[r->depth - 1] = element;
    }
    r->open[r->depth] = element;
    r->last[r->depth] = NULL;
    r->depth++;
    r->text.len = 0;
}

static void on_text(void *ctx, const char *text, int len)
{
    struct reading *r = ctx;

    op_buffer_append(&r->text, text, (size_t)len);
}

static void on_end(void *ctx, const char *name)
{
    struct reading *r = ctx;
    struct xml *element;

    (void)name;
    if (r->failed) {
        return; /* expat still ends an empty element whose start has failed */
    }
    element = r->open[--r->depth];
    if (element->first == NULL) {
        /* The zero is for readers of numbers. */
        op_buffer_append(&r->text, "", 1);
        element->text =
            slice_of(arena_copy(r->arena, r->text.data, r->text.len), r->text.len - 1);
        if (r->text.failed || element->text.data == NULL) {
            stop(r);
        }
    }
    r->text.len = 0;
}

static void on_comment(void *ctx, const char *text)
{
    struct reading *r = ctx;

    (void)text;
    if (r->depth > 0) {
        r->open[r->depth - 1]->has_markup = true;
    }
}

static void on_instruction(void *ctx, const char *target, const char *text)
{
    (void)target;
    on_comment(ctx, text);
}

static void on_doctype(void *ctx, const char *name, const char *system_id,
                       const char *public_id, int has_subset)
{
    (void)name;
    (void)system_id;
    (void)public_id;
    (void)has_subset;
    stop(ctx);
}

const struct xml *xml_read(struct slice document, struct arena *arena)
{
    struct reading r = {.parser = XML_ParserCreate(NULL), .arena = arena};
    bool read;

    if (r.parser == NULL) {
        arena->failed = true;
        return NULL;
    }
    XML_SetUserData(r.parser, &r);
    XML_SetElementHandler(r.parser, on_begin, on_end);
    XML_SetCharacterDataHandler(r.parser, on_text);
    XML_SetCommentHandler(r.parser, on_comment);
    XML_SetProcessingInstructionHandler(r.parser, on_instruction);
    XML_SetStartDoctypeDeclHandler(r.parser, on_doctype);
    read = XML_Parse(r.parser, (const char *)document.data, (int)document.len, 1) ==
               XML_STATUS_OK &&
           !r.failed;
    arena->failed |= r.text.failed || XML_GetErrorCode(r.parser) == XML_ERROR_NO_MEMORY;
    XML_ParserFree(r.parser);
    op_buffer_done(&r.text);
    return read ? r.root : NULL;
}

const struct xml *xml_find(const struct xml *in, const char *name)
{
    const struct xml *element = in != NULL ? in->first : NULL;

    while (element != NULL && strcmp(element->name, name) != 0) {
        element = element->next;
    }
    return element;
}

struct slice xml_find_text(const struct xml *in, const char *name)
{
    const struct xml *element = xml_find(in, name);

    return element != NULL && element->text.len > 0 ? element->text : (struct slice){0};
}

/* ---- writing ---- */

bool xml_holds(struct slice bytes)
{
    return text_fits(TEXT_XML, bytes);
}

void xml_mend(char *text)
{
    text_mend(TEXT_XML, text, (uint32_t)strlen(text), '?');
}

void xml_raw(struct op_buffer *out, const char *text)
{
    op_buffer_append(out, text, strlen(text));
}

void xml_open(struct op_buffer *out, const char *name)
{
    xml_raw(out, "<");
    xml_raw(out, name);
    xml_raw(out, ">");
}

void xml_close(struct op_buffer *out, const char *name)
{
    xml_raw(out, "</");
    xml_raw(out, name);
    xml_raw(out, ">");
}

/* Readers make a line feed of a carriage return, unless it is written as a number. */
static const char *escape_of(uint8_t c)
{
    switch (c) {
    case '&':
        return "&amp;";
    case '<':
        return "&lt;";
    case '>':
        return "&gt;";
    case '"':
        return "&quot;";
    case '\r':
        return "&#13;";
    default:
        return NULL;
    }
}

static void write_escaped(struct op_buffer *out, struct slice text)
{
    uint32_t from = 0;

    for (uint32_t i = 0; i < text.len; i++) {
        const char *escape = escape_of(text.data[i]);

        if (escape != NULL) {
            op_buffer_append(out, text.data + from, i - from);
            xml_raw(out, escape);
            from = i + 1;
        }
    }
    op_buffer_append(out, text.data + from, text.len - from);
}

void xml_text(struct op_buffer *out, const char *name, struct slice text)
{
    xml_open(out, name);
    for (uint32_t at = 0; at < text.len; at++) {
        uint32_t len = text_span(TEXT_XML, slice_of(text.data + at, text.len - at));

        write_escaped(out, slice_of(text.data + at, len));
        at += len;
        if (at < text.len) {
            xml_raw(out, TEXT_REPLACEMENT);
        }
    }
    xml_close(out, name);
}

void xml_number(struct op_buffer *out, const char *name, int64_t number)
{
    char text[24];

    (void)snprintf(text, sizeof text, "%" PRId64, number);
    xml_text(out, name, slice_text(text));
}
