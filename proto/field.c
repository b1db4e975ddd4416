/* field.c: names, types and units of fields. */
#include "proto/field.h"
#include "proto/limits.h"

const char *field_name(unsigned number)
{
    switch (number) {
#define X(name, value, printed, type)                                                  \
    case value:                                                                        \
        return printed;
        FIELD_MAP(X)
#undef X
    default:
        return NULL;
    }
}

const char *field_type(unsigned number)
{
    switch (number) {
#define X(name, value, printed, type)                                                  \
    case value:                                                                        \
        return type;
        FIELD_MAP(X)
#undef X
    default:
        return NULL;
    }
}

/* Only times may be as large as this: the last millisecond of the year 9999. */
bool field_is_time(const struct field *f)
{
    return f->kind == KIND_OPTIONAL_MS && f->high == LIMIT_TIME_MAX_MS;
}

bool field_is_duration(const struct field *f)
{
    return (f->kind == KIND_OPTIONAL_MS || f->kind == KIND_I64) && !field_is_time(f);
}
