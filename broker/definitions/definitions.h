/* definitions.h: export and apply a file of definitions, for the CLI and the console.
 *
 *     cluster --fetch--> have --------------------------> export
 *                          \
 *     file --> entries --read--> want --compare--> changes --> requests
 *
 * An object is a JSON value in one canonical form, whether it comes from the cluster or
 * from the file, so two objects are the same exactly when their JSON is equal. All that
 * is special about a kind of object is in its struct kind; README.md says how to add one.
 *
 * JSON results are borrowed until definitions_done unless a function says that it gives
 * them. A failed JSON allocation loses an entry, which could then look like one to delete.
 * So the program must watch jansson's allocator, and send no request after a failure.
 *
 * Every call blocks. Nothing is printed, and there is no state outside struct definitions. */
#ifndef HF_BROKER_DEFINITIONS_H
#define HF_BROKER_DEFINITIONS_H

#include "proto/op.h" /* before holdfast.h, which then takes its statuses */

#include "broker/definitions/source.h"
#include "proto/holdfast.h"
#include "proto/limits.h"

#define DEFINITIONS_FORMAT     1
#define DEFINITIONS_FORMAT_KEY "holdfast_definitions"
#define REMOTE_ARENA_BYTES     (64u << 20) /* for one request and its reply */

/* A kind comes after those that it needs for reading. Exports have this order. */
enum kind_number {
    KIND_POLICY,
    KIND_QUEUE,
    KIND_TOPIC,
    KIND_SUBSCRIPTION,
    KIND_RULE,
    KIND_PUSH,
    KIND_USER,
    KIND_GRANT,
    KINDS
};

/* The order in which changes are made. */
enum step {
    STEP_POLICY_EARLY, /* it may raise a limit or stop overriding */
    STEP_QUEUE_CREATE,
    STEP_POLICY_LATE, /* it may name a new queue, or allow fewer queues than exist */
    STEP_QUEUE_UPDATE,
    STEP_TOPIC,
    STEP_SUBSCRIPTION,
    STEP_RULE,
    STEP_PUSH,
    STEP_DETACH, /* delete what belongs to a queue or topic */
    STEP_DELETE,
    STEP_USER, /* last, because they may reduce the caller's own permissions */
    STEP_GRANT,
    STEP_USER_DELETE
};

/* One object. Its id is its name; that of a nested object is "PARENT NAME". */
struct object {
    const struct kind *kind;
    const char *id;
    const char *parent; /* the id of the object that it is nested in, or NULL */
    json_t *entry;      /* as the file has it, or NULL */
};

struct change {
    struct object object;
    json_t *before; /* NULL: it is created */
    json_t *after;  /* NULL: it is deleted */
    enum step step;
    int rank;         /* the order within the step */
    size_t number;    /* the order within the rank */
    json_t *requests; /* [[operation, fields], ...] */
    bool is_made;
};

struct definitions;
/* Send a request to the cluster, append its encoded reply to `reply`, and set d->login.
 * False: d->error says why. */
typedef bool (*definitions_ask_fn)(struct definitions *d,
                                   const struct op_request *request,
                                   struct op_buffer *reply);
/* Send independent requests without waiting in between, and give the outcome of each. */
typedef void (*definitions_ask_all_fn)(struct definitions *d,
                                       const struct op_request *requests,
                                       struct hf_error *outcomes, size_t count);

struct definitions {
    definitions_ask_fn ask;
    definitions_ask_all_fn ask_all; /* NULL: changes are made one at a time */
    void *ctx;
    struct arena arena;
    json_t *kept; /* owns what is borrowed until the end */

    /* The cluster. */
    uint32_t level;
    char login[LIMIT_USER + 1]; /* the name under which requests are sent; may be "" */
    const char *user;           /* the caller, or NULL if it may do everything */
    json_t *grants;             /* of that user */
    json_t *have[KINDS];
    json_t *counts;         /* by queue: its numbers of messages and rules */
    json_t *held;           /* by topic: its timers and undecided messages */
    json_t *gateway_topics; /* those to which a queue of the gateway subscribes */
    json_t *may_rest;       /* by topic, then by queue: consumer groups that may rest */
    json_t *referenced;     /* queues that other objects name; NULL until needed */
    bool policies_hidden;   /* the caller cannot read the policies of its queues */
    const struct policies *before; /* see settings.h */
    const struct policies *after;

    /* The file. */
    struct source source;
    const char *prefix; /* of the names that it covers; may be "" */
    size_t values_max;  /* of its JSON; 0 = no limit */
    bool prune;
    bool force;
    enum on_dependents on_dependents; /* of users that lose access; 0 = no choice */
    bool keep_existing; /* only create: leave existing objects and what they hold */
    bool with_users;    /* an export includes the users */
    json_t *entries[KINDS];
    json_t *want[KINDS];

    /* The result. */
    struct change *changes;
    size_t change_count;
    json_t *problems; /* [[line, text], ...], by line: nothing is applied */
    json_t *warnings;
    json_t *unlisted;      /* [{"kind", "name"}, ...]: --prune would delete them */
    struct hf_error error; /* of the last call to the cluster */
};

struct kind {
    const char *name;
    const char *section;       /* the array that holds its entries */
    const struct kind *parent; /* whose entries have that array; NULL: the file */
    const char *keys[2];       /* the string fields that make up its name */
    const char *flag;          /* a boolean field that is part of its name, or NULL */
    const char *fields;        /* all of them, as "name, labels" */

    /* Fill d->have. False: d->error says why. NULL: its parent does it. */
    bool (*fetch)(struct definitions *d);
    /* The canonical form of o->entry, or NULL after a problem. */
    json_t *(*read)(struct definitions *d, const struct object *o);
    /* Called after all its entries are read. May be NULL. */
    void (*finish)(struct definitions *d);
    /* Set the step, add the requests, and report what would fail. */
    void (*plan)(struct definitions *d, struct change *c);
    /* The exported form of an object, or NULL to leave it out. NULL: as it is. */
    json_t *(*write)(struct definitions *d, const char *id, json_t *value);
    /* May --prune delete this object, if the file lacks it? NULL: yes. */
    bool (*covers)(struct definitions *d, const char *id, json_t *value);
};

extern const struct kind kind_policy, kind_queue, kind_topic, kind_subscription,
    kind_rule, kind_push, kind_user, kind_grant;
extern const struct kind *const kinds[KINDS];

/* ---- for the programs; after a failure d->problems says why, or else d->error ---- */

void definitions_init(struct definitions *d, definitions_ask_fn ask, void *ctx);
void definitions_done(struct definitions *d);
/* Gives the text of the file, written with these flags of json_dumps: free. NULL: failed. */
char *definitions_export(struct definitions *d, size_t flags);
/* Read and check a file, compare it with the cluster, and fill d->changes. */
bool definitions_prepare(struct definitions *d, FILE *in);
/* Send the requests of a change. It may add warnings. A user's dependents become problems, even if
 * the change is made: the file has then failed, but the remaining changes should be made too. */
bool change_make(struct definitions *d, struct change *c);
/* Make the change with the index *next, and perhaps some that follow, and advance *next past them.
 * False: not all of them are made, and d->error is that of the first. */
bool changes_make(struct definitions *d, size_t *next);

/* ---- objects and messages (definitions.c) ---- */

/* Takes the value, which may be NULL, and returns it borrowed; NULL without memory. */
json_t *definitions_keep(struct definitions *d, json_t *value);
/* A string field, or "". */
const char *definitions_text(const json_t *object, const char *key);
/* Gives a copy of an object with its fields sorted by name, or NULL if it is empty. */
json_t *definitions_sorted(json_t *object);
/* Gives "90s" or "64KiB" for a whole number of units, or else the number. */
json_t *definitions_duration(int64_t ms);
json_t *definitions_size(int64_t bytes);

enum kind_number kind_number(const struct kind *kind);
const char *object_id(struct definitions *d, const struct kind *kind,
                      const char *parent, const json_t *value);
struct object object_of(struct definitions *d, enum kind_number k, const char *id);
/* Add an object of the cluster; takes the value. */
void definitions_have(struct definitions *d, enum kind_number k, const char *parent,
                      json_t *value);
/* Does the name begin with the file's prefix? */
bool definitions_in_prefix(const struct definitions *d, const char *name);

/* Report a problem at the field `field` of the object's entry, or of an object in it. Without
 * such a field, at its name. Returns NULL. */
json_t *object_problem(struct definitions *d, const struct object *o, const char *field,
                       const char *format, ...) __attribute__((format(printf, 4, 5)));
/* The same for what one of the cluster's checks said. */
json_t *object_rejected(struct definitions *d, const struct object *o,
                        const struct op_error *error);
/* The same at a place in the file's tree; see source_line. */
void definitions_problem(struct definitions *d, const json_t *container,
                         const char *key, const char *text);
void definitions_warn(struct definitions *d, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* ---- the file and the plan (plan.c) ---- */

/* Check the structure of d->source and fill d->entries. */
void definitions_index(struct definitions *d);
/* Report each field of an object of the file that is not among `fields`. */
void definitions_check_fields(struct definitions *d, json_t *object, const char *what,
                              const char *fields);
/* Fill d->want and the results. */
void definitions_plan(struct definitions *d);

/* Do the objects of this kind matter even if the file does not name them? For an export they do. */
bool definitions_covers_section(const struct definitions *d, const struct kind *kind);
/* Is the object in the cluster and covered by the file, but not in it? */
bool definitions_lacks(struct definitions *d, enum kind_number k, const char *id);
/* Is it in the cluster once the file is applied? */
bool definitions_will_have(struct definitions *d, enum kind_number k, const char *id);

/* Check the fields of a request as a node would; takes them. False: a problem is reported. */
bool object_check(struct definitions *d, const struct object *o, enum op_code op,
                  json_t *fields, struct op_request *out);
/* Check a request and add it to the change; takes the fields. */
void change_add(struct definitions *d, struct change *c, enum op_code op,
                json_t *fields);
/* Report a problem if the nodes would reject this request for the data that it deletes; takes the
 * fields. `setting` is one that the request reduces. Nodes below LEVEL_FORCE cannot be asked, so there
 * `has_data` decides. */
void change_check_loss(struct definitions *d, const struct change *c, enum op_code op,
                       json_t *fields, const char *setting, bool has_data);
/* Report a problem unless the caller has this permission on the name. */
void object_needs(struct definitions *d, const struct object *o, uint32_t right,
                  const char *name);

/* ---- push targets (kind_push.c) ---- */

/* Report a problem if the URL is one that was shortened for display, unless the cluster has exactly
 * that one as `stored`. Such a URL is valid, so messages would go to the wrong place. */
bool push_check_url_is_whole(struct definitions *d, const struct object *o,
                             const char *field, const char *url, const char *stored);

/* ---- users (kind_user.c) ---- */

/* Report each dependent as a problem, after the nodes have rejected this request for them. It
 * borrows the fields. */
void user_report_dependents(struct definitions *d, const struct object *o,
                            enum op_code op, json_t *fields);
/* If a request would remove dependents that the file declares, add problems, and take that choice
 * out of its fields. False: d->error says why they could not be listed. */
bool user_check_removal(struct definitions *d, const struct object *o, enum op_code op,
                        json_t *fields);

/* ---- calls (remote.c); after a failure d->error says why ---- */

/* These take the fields. remote_ask fills `reply` from the arena; remote_call gives JSON, or
 * NULL after a failure. */
bool remote_ask(struct definitions *d, enum op_code op, json_t *fields,
                struct arena *arena, struct op_reply *reply);
json_t *remote_call(struct definitions *d, enum op_code op, json_t *fields);

typedef bool (*remote_item_fn)(struct definitions *d, json_t *item, void *ctx);
/* Visit the items of `list` in every page. `key` is the field that pages continue after. */
bool remote_each(struct definitions *d, enum op_code op, json_t *fields,
                 const char *list, const char *key, remote_item_fn visit, void *ctx);
/* Visit the queues, or the topics, that the caller manages; some perhaps twice. */
bool remote_each_managed(struct definitions *d, bool topics, remote_item_fn visit);

/* Learn the caller's permissions. It fails if the caller can manage nothing. */
bool remote_learn_caller(struct definitions *d);
/* Do that unless it is done, learn the cluster level, and fill d->have. */
bool remote_fetch(struct definitions *d);
bool remote_may(const struct definitions *d, uint32_t right, const char *name);

#endif
