/* test_saved_text.c: text as people and editors save it: `send --lines`, `tx`, passwords and
 * tokens, the configuration and its secrets. The calls of the client library end here, in a
 * cluster that keeps what it was given. */
#include "broker/daemon/config.h"
#include "broker/tool/tool_command.h"
#include "tests/lib/folder.h"
#include "tests/lib/probe.h"
#include "tests/lib/test.h"

#include <iconv.h>
#include <poll.h>
#include <sys/stat.h>
#include <unistd.h>

/* ---- the cluster ---- */

#define KEPT_MAX    4096u
#define BATCHES_MAX 64u

struct kept {
    char *body;
    size_t len;
    char dedup_id[200];
    int64_t delay_ms;
    int64_t ttl_ms;
    int64_t deliver_at_ms;
    unsigned priority;
};

struct batch {
    hf_send_fn done;
    void *ctx;
    size_t first;
    size_t count;
};

static struct cluster {
    struct kept kept[KEPT_MAX];
    size_t count;
    struct batch batches[BATCHES_MAX]; /* not yet answered */
    size_t batch_count;
    struct hf_tx_item items[HF_BATCH_MAX];
    char texts[HF_BATCH_MAX][2][100]; /* queue and body of the items */
    size_t item_count;
    char password[300];
    char token[300];
} cluster;

#define ROUNDS 500u /* of the random test */

static uint64_t seed;
static int refusal;              /* of every message; HF_OK = none */
#define MESSAGE_MAX (256u << 10) /* longer ones are refused */

static void forget(void)
{
    for (size_t i = 0; i < cluster.count; i++) {
        free(cluster.kept[i].body);
    }
    memset(&cluster, 0, sizeof cluster);
}

/* clang-format off */
int __wrap_hf_client_open(const char *nodes, const struct hf_options *options,
                          struct hf_client **out, struct hf_error *error);
int __wrap_hf_client_set_token_file(struct hf_client *client, const char *path,
                                    struct hf_error *error);
void __wrap_hf_client_close(struct hf_client *client);
size_t __wrap_hf_pending(const struct hf_client *client);
int __wrap_hf_poll(struct hf_client *client, struct pollfd *fds, size_t count,
                   int64_t timeout_ms);
int __wrap_hf_send_parts_begin(struct hf_client *client, const char *queue,
                               const struct hf_part_of *part_of,
                               const struct hf_send_entry *entries, size_t count,
                               hf_send_fn done, void *ctx, struct hf_error *error);
int __wrap_hf_tx_parts(struct hf_client *client, const struct hf_tx_item *items,
                       const struct hf_part_of *part_of, size_t count,
                       struct hf_tx_result *results, struct hf_error *error);
int __wrap_hf_recur_remove(struct hf_client *client, const char *queue, const char *key,
                           struct hf_error *error);
/* clang-format on */

int __wrap_hf_client_open(const char *nodes, const struct hf_options *options,
                          struct hf_client **out, struct hf_error *error)
{
    (void)nodes;
    (void)error;
    snprintf(cluster.password, sizeof cluster.password, "%s",
             options->password != NULL ? options->password : "");
    snprintf(cluster.token, sizeof cluster.token, "%s",
             options->token != NULL ? options->token : "");
    *out = (struct hf_client *)&cluster;
    return HF_OK;
}

int __wrap_hf_client_set_token_file(struct hf_client *client, const char *path,
                                    struct hf_error *error)
{
    (void)client;
    (void)path;
    (void)error;
    return HF_OK;
}

void __wrap_hf_client_close(struct hf_client *client)
{
    (void)client;
}

size_t __wrap_hf_pending(const struct hf_client *client)
{
    (void)client;
    return cluster.batch_count;
}

static void answer(const struct batch *b)
{
    struct hf_send_result results[HF_BATCH_MAX];
    struct hf_error fine = {.status = HF_OK};

    memset(results, 0, sizeof results);
    for (size_t i = 0; i < b->count; i++) {
        struct hf_error *error = &results[i].error;

        error->status =
            cluster.kept[b->first + i].len > MESSAGE_MAX ? HF_E_TOO_LARGE : refusal;
        snprintf(error->sentence, sizeof error->sentence, "it is refused");
    }
    b->done(b->ctx, &fine, results, b->count);
}

int __wrap_hf_poll(struct hf_client *client, struct pollfd *fds, size_t count,
                   int64_t timeout_ms)
{
    (void)client;
    if (count > 0) {
        (void)poll(fds, count, cluster.batch_count > 0 ? 0 : (int)timeout_ms);
    }
    if (cluster.batch_count > 0) {
        struct batch b = cluster.batches[0];

        memmove(cluster.batches, cluster.batches + 1,
                --cluster.batch_count * sizeof cluster.batches[0]);
        answer(&b);
    }
    return HF_OK;
}

int __wrap_hf_send_parts_begin(struct hf_client *client, const char *queue,
                               const struct hf_part_of *part_of,
                               const struct hf_send_entry *entries, size_t count,
                               hf_send_fn done, void *ctx, struct hf_error *error)
{
    (void)client;
    (void)queue;
    (void)part_of;
    (void)error;
    assert_true(cluster.batch_count < BATCHES_MAX);
    assert_true(cluster.count + count <= KEPT_MAX);
    cluster.batches[cluster.batch_count++] =
        (struct batch){done, ctx, cluster.count, count};
    for (size_t i = 0; i < count; i++) {
        struct kept *k = &cluster.kept[cluster.count++];

        k->delay_ms = entries[i].delay_ms;
        k->ttl_ms = entries[i].ttl_ms;
        k->deliver_at_ms = entries[i].deliver_at_ms;
        k->priority = entries[i].priority;
        k->len = entries[i].body.len;
        k->body = malloc(k->len + 1);
        assert_non_null(k->body);
        memcpy(k->body, entries[i].body.data, k->len);
        k->body[k->len] = '\0';
        snprintf(k->dedup_id, sizeof k->dedup_id, "%.*s", (int)entries[i].dedup_id.len,
                 entries[i].dedup_id.data != NULL
                     ? (const char *)entries[i].dedup_id.data
                     : "");
    }
    return HF_OK;
}

int __wrap_hf_tx_parts(struct hf_client *client, const struct hf_tx_item *items,
                       const struct hf_part_of *part_of, size_t count,
                       struct hf_tx_result *results, struct hf_error *error)
{
    (void)client;
    (void)part_of;
    (void)error;
    memcpy(cluster.items, items, count * sizeof *items);
    memset(results, 0, count * sizeof *results);
    for (size_t i = 0; i < count; i++) {
        snprintf(cluster.texts[i][0], sizeof cluster.texts[i][0], "%s", items[i].queue);
        snprintf(cluster.texts[i][1], sizeof cluster.texts[i][1], "%.*s",
                 (int)items[i].send.body.len, (const char *)items[i].send.body.data);
    }
    cluster.item_count = count;
    return HF_OK;
}

#define SECRET "0123456789abcdef-S3cret"

/* Who has not the right password or token is refused. */
int __wrap_hf_recur_remove(struct hf_client *client, const char *queue, const char *key,
                           struct hf_error *error)
{
    (void)client;
    (void)queue;
    (void)key;
    memset(error, 0, sizeof *error);
    if (strcmp(cluster.password, SECRET) == 0 || strcmp(cluster.token, SECRET) == 0) {
        return HF_OK;
    }
    error->status = HF_E_AUTH_FAILED;
    snprintf(error->sentence, sizeof error->sentence, "the login was refused");
    return error->status;
}

/* ---- a run of the tool ---- */

static char said[65536]; /* stdout and stderr of the last run */

#define BLANK '\x01' /* one inside a word */

static int run(const char *line, const char *input, size_t len)
{
    char copy[512];
    char *argv[32] = {"holdfast"};
    int argc = 1;
    char *save = NULL;
    FILE *in = tmpfile();
    FILE *out = tmpfile();
    int kept[3];
    int code;

    forget();
    assert_true(in != NULL && out != NULL);
    assert_int_equal(fwrite(input, 1, len, in), len);
    assert_int_equal(fflush(in), 0);
    assert_int_equal(lseek(fileno(in), 0, SEEK_SET), 0);
    snprintf(copy, sizeof copy, "%s", line);
    for (char *word = strtok_r(copy, " ", &save); word != NULL;
         word = strtok_r(NULL, " ", &save)) {
        for (char *at = word; (at = strchr(at, BLANK)) != NULL;) {
            *at = ' ';
        }
        argv[argc++] = word;
    }
    fflush(stdout);
    for (int fd = 0; fd < 3; fd++) {
        kept[fd] = dup(fd);
        dup2(fileno(fd == 0 ? in : out), fd);
    }
    clearerr(stdin);
    code = tool_main(argc, argv);
    fflush(stdout);
    fflush(stderr);
    for (int fd = 0; fd < 3; fd++) {
        dup2(kept[fd], fd);
        close(kept[fd]);
    }
    rewind(out);
    said[fread(said, 1, sizeof said - 1, out)] = '\0';
    fclose(in);
    fclose(out);
    return code;
}

static void expect_said(const char *part)
{
    if (strstr(said, part) == NULL) {
        fail_msg("'%s' is not in: %s", part, said);
    }
}

static void expect_bodies(const char *const *bodies, size_t count)
{
    if (cluster.count != count) {
        fail_msg("%zu messages, not %zu: %s", cluster.count, count, said);
    }
    for (size_t i = 0; i < count; i++) {
        assert_string_equal(cluster.kept[i].body, bodies[i]);
    }
}

#define SEND(line, input) run("send q --lines" line, input, sizeof input - 1)

/* ---- send --lines ---- */

static const char *const two[] = {"ann", "bob"};

/* Windows line ends and a byte order mark are no part of a message, unless --raw asks
 * for it. */
static void lines_of_windows_are_lines(void **state)
{
    static const char *const raw[] = {"\xef\xbb\xbf"
                                      "ann\r",
                                      "bob\r"};

    (void)state;
    assert_int_equal(SEND("", "ann\r\nbob\r\n"), TOOL_DONE);
    expect_bodies(two, 2);
    assert_int_equal(SEND("", "\xef\xbb\xbf"
                              "ann\nbob"),
                     TOOL_DONE);
    expect_bodies(two, 2);
    assert_int_equal(SEND(" --raw", "\xef\xbb\xbf"
                                    "ann\r\nbob\r\n"),
                     TOOL_DONE);
    expect_bodies(raw, 2);
}

/* UTF-16 is refused, with and without its mark, and nothing of it is sent. */
static void utf16_is_refused_by_name(void **state)
{
    (void)state;
    assert_int_equal(SEND("", "\xff\xfe"
                              "a\0\n\0b\0\n\0"),
                     TOOL_REFUSED);
    expect_said("the text is UTF-16: save it as UTF-8");
    assert_int_equal(SEND("", "\xfe\xff\0a\0\n"), TOOL_REFUSED);
    expect_said("the text is UTF-16");
    assert_int_equal(SEND("", "a\0\n\0b\0\n\0"), TOOL_REFUSED);
    expect_said("the text is UTF-16");
    assert_int_equal(cluster.count, 0);
}

/* A text without any LF is one line only if it has no CR inside. Where it has both, the CR
 * belongs to the message: HL7 parts its segments with it. */
static void lines_of_old_macs_are_refused(void **state)
{
    static const char *const segments[] = {"MSH|a\rPID|b"};

    (void)state;
    assert_int_equal(SEND("", "ann\rbob\r"), TOOL_REFUSED);
    expect_said("its lines end with CR only");
    assert_int_equal(SEND("", "MSH|a\rPID|b\n"), TOOL_DONE);
    expect_bodies(segments, 1);
    assert_int_equal(SEND(" --raw", "MSH|a\rPID|b"), TOOL_DONE);
    expect_bodies(segments, 1);
}

/* Each line is a message, also an empty one: that is what --lines says, and programs send
 * empty messages with it. */
static void empty_lines_are_messages(void **state)
{
    static const char *const bodies[] = {"", " ", "a"};

    (void)state;
    assert_int_equal(SEND("", "\n \na"), TOOL_DONE);
    expect_bodies(bodies, 3);
    assert_int_equal(SEND("", ""), TOOL_DONE);
    assert_int_equal(cluster.count, 0);
}

/* With one dedup id for a file each line has its own; the same file has the same ones,
 * and a line that was put in takes none of another. */
static void a_dedup_id_of_a_file_keeps_every_line(void **state)
{
    char ids[3][200];

    (void)state;
    assert_int_equal(SEND(" --dedup-id import-1", "ann\nbob\nbob\n"), TOOL_DONE);
    assert_int_equal(cluster.count, 3);
    for (size_t i = 0; i < 3; i++) {
        snprintf(ids[i], sizeof ids[i], "%s", cluster.kept[i].dedup_id);
        assert_int_equal(strncmp(ids[i], "import-1:", 9), 0);
        assert_string_not_equal(ids[i], ids[(i + 1) % 3]);
    }
    assert_int_equal(SEND(" --dedup-id import-1", "ann\r\nbob\r\nbob\r\n"), TOOL_DONE);
    for (size_t i = 0; i < 3; i++) {
        assert_string_equal(ids[i], cluster.kept[i].dedup_id);
    }
    assert_int_equal(SEND(" --dedup-id import-1", "zoe\nann\nbob\n"), TOOL_DONE);
    for (size_t i = 0; i < 2; i++) { /* the third line is bob, as it was */
        assert_string_not_equal(ids[i], cluster.kept[i].dedup_id);
    }
    assert_string_equal(ids[2], cluster.kept[2].dedup_id);
}

/* A single line has the id as it was given, as with `send Q BODY`. */
static void a_single_line_has_the_id_as_given(void **state)
{
    (void)state;
    assert_int_equal(SEND(" --dedup-id job-7", "ann\n"), TOOL_DONE);
    assert_int_equal(cluster.count, 1);
    assert_string_equal(cluster.kept[0].dedup_id, "job-7");
    assert_int_equal(SEND(" --dedup-id job-7", "ann"), TOOL_DONE);
    assert_string_equal(cluster.kept[0].dedup_id, "job-7");
}

/* A line that is too long is named and left out, and all others are sent. */
static void a_long_line_does_not_end_the_import(void **state)
{
    static const size_t lengths[] = {300000, 5u << 20, 13u << 20};
    size_t size = (14u << 20) + 100000;
    char *input = malloc(size);

    (void)state;
    assert_non_null(input);
    for (size_t n = 0; n < sizeof lengths / sizeof lengths[0]; n++) {
        size_t len = 0;
        size_t got = 0;

        for (unsigned i = 1; i <= 2000; i++) {
            if (i == 1001) {
                memset(input + len, 'x', lengths[n]);
                len += lengths[n];
                input[len++] = '\n';
            } else {
                len += (size_t)snprintf(input + len, size - len, "%u\n", i);
            }
        }
        assert_int_equal(run("send q --lines", input, len), TOOL_REFUSED);
        expect_said("q line 1001: TooLarge");
        expect_said("1999 sent");
        expect_said("1 refused, 0 not known");
        assert_null(strstr(said, "stopped"));
        for (size_t i = 0; i < cluster.count; i++) {
            got += cluster.kept[i].len <= MESSAGE_MAX;
        }
        assert_int_equal(got, 1999);
        assert_string_equal(cluster.kept[cluster.count - 1].body, "2000");
    }
    free(input);
}

/* Any other refusal would come line after line: it ends the import, which says where. */
static void another_refusal_says_where_it_stopped(void **state)
{
    char input[40000];
    size_t len = 0;
    const char *at;

    (void)state;
    for (unsigned i = 1; i <= 4000; i++) {
        len += (size_t)snprintf(input + len, sizeof input - len, "%u\n", i);
    }
    refusal = HF_E_PAUSED;
    assert_int_equal(run("send q --lines", input, len), TOOL_REFUSED);
    refusal = HF_OK;
    expect_said("q line 1: Paused");
    expect_said("the failures begin at line 1\n");
    at = strstr(said, "stopped: nothing after line ");
    assert_non_null(at);
    assert_int_equal(strtoul(at + strlen("stopped: nothing after line "), NULL, 10),
                     cluster.count);
}

/* ---- tx ---- */

#define TX(input) run("tx", input, sizeof input - 1)

/* A number is one of ms, as programs write it; people mean seconds, and are told. */
static void a_number_in_tx_is_told_to_be_ms(void **state)
{
    (void)state;
    assert_int_equal(
        TX("\n{\"do\":\"send\",\"queue\":\"q\",\"body\":\"b\",\"delay\":300}\n"),
        TOOL_DONE);
    expect_said("line 2: \"delay\" is read as 300 ms: for seconds, write \"300s\"");
    assert_int_equal(cluster.items[0].send.delay_ms, 300);
    assert_int_equal(TX("{\"do\":\"send\",\"queue\":\"q\",\"delay_ms\":300}\n"),
                     TOOL_USAGE);
    expect_said("line 1: \"delay_ms\" is called \"delay\" here");
    assert_int_equal(TX("{\"do\":\"send\",\"queue\":\"q\",\"body\":\"\",\"delay\":0,"
                        "\"ttl\":\"5m\"}\n"),
                     TOOL_DONE);
    assert_null(strstr(said, "is read as"));
    assert_int_equal(cluster.items[0].send.ttl_ms, 300000);
}

/* What `receive --json` prints may be made into an item: names of others are no mistakes.
 */
static void a_received_message_can_be_made_an_item(void **state)
{
    (void)state;
    assert_int_equal(
        TX("{\"do\":\"ack\",\"queue\":\"q\",\"receipt\":"
           "\"01000000010000000000000000000000000000000000000000000000000000\","
           "\"body\":\"x\",\"deliveries\":1,\"sent_at\":5,\"keys\":[],\"version\":1}"
           "\n"),
        TOOL_DONE);
    assert_int_equal(cluster.item_count, 1);
}

#define ITEM(fields) "{\"do\":\"send\",\"queue\":\"q\"," fields "}\n"

static void tx_rejects_what_it_would_leave_out(void **state)
{
    static const char *const cases[][2] = {
        {ITEM("\"body\":\"x\",\"dealy\":\"1h\""), "\"dealy\" is not a known field"},
        {ITEM("\"body\":\"x\",\"key\":\"k\""), "\"key\" is not a known field"},
        {ITEM("\"body\":\"x\",\"lease\":\"1h\""), "\"lease\" is not a known field"},
        {ITEM("\"body\":\"x\",\"retry\":\"fixed\""), "\"retry\" is not a known field"},
        {ITEM("\"body\":\"x\",\"deliverAt\":0"), "is called \"deliver_at\""},
        {ITEM("\"body\":\"x\",\"at\":0,\"deliver_at\":0"), "use only one of them"},
        {ITEM("\"body\":\"x\",\"deliver_at\":1924992000.5"), "looks like Unix seconds"},
        {ITEM("\"body\":\"x\",\"delay\":\"3651d\""), "3650d"},
        {ITEM("\"body\":\"x\",\"priority\":3.5"), "priority must be a whole number"},
        {ITEM("\"body\":\"x\",\"priority\":17"),
         "line 1: priority is 17 but must be 1 to 16"},
        {ITEM("\"body\":\"x\",\"attributes\":{\"a\":1,\"b\":2},"
              "\"encoded\":{\"names\":{\"b\":\"YQ==\"}}"),
         "\"b\" is given twice"},
        {ITEM("\"body\":\"x\",\"attributes\":{\"a\":[]}"),
         "attributes.a must be a string"},
        {ITEM("\"body\":null"), "line 1: body is missing"},
        {ITEM("\"body_base64\":\"abc\""), "must be base64 with padding"},
        {"{\"do\":\"send\",\"queue\":\"q\\u0000x\",\"body\":\"\"}",
         "line 1: queue is not a name"},
        {"{\"do\":\"cancel\",\"queue\":\"q\",\"key\":\"k\",\"ttl\":1}",
         "\"ttl\" is not"},
        {"{\"items\":[{\"kind\":\"send\",\"queue\":\"q\",\"body\":\"x\"}]}",
         "item 1: \"body\" is not a known field"},
        {"{\"items\":[],\"sequence\":1}", "\"sequence\" is not a known field"},
        {"{\n\"items\": [\n{},]}", "line 3 is not JSON"}};

    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        assert_int_equal(run("tx", cases[i][0], strlen(cases[i][0])), TOOL_USAGE);
        expect_said(cases[i][1]);
        assert_int_equal(cluster.item_count, 0);
    }
}

static void tx_takes_what_the_http_api_takes(void **state)
{
    (void)state;
    assert_int_equal(
        TX(ITEM("\"body\":\"x\",\"deliver_at\":\"2031-01-01T00:00:00Z\","
                "\"priority\":3.0,\"ttl\":1500.5,\"tag\":null,\"delay\":null,"
                "\"attributes\":{\"a\":1,\"b\":{\"base64\":\"/w==\"}}")),
        TOOL_DONE);
    assert_int_equal(cluster.items[0].send.deliver_at_ms, 1924992000000);
    assert_int_equal(cluster.items[0].send.priority, 3);
    assert_int_equal(cluster.items[0].send.ttl_ms, 1501);
    assert_int_equal(cluster.items[0].send.attribute_count, 2);
    assert_false(cluster.items[0].send.has_delay);
    assert_int_equal(TX("\xef\xbb\xbf{\r\n \"items\": [\r\n  {\"kind\": \"send\", "
                        "\"queue\": \"out\", "
                        "\"cancel\": null,\r\n   \"send\": {\"body_base64\": \"aGk=\", "
                        "\"delay\": \"1m30s\"}},"
                        "\r\n  {\"kind\": 8, \"queue\": \"in\", \"cancel\": {\"key\": "
                        "\"k\", \"if_version\": 2}}"
                        "]}"),
                     TOOL_DONE);
    assert_int_equal(cluster.item_count, 2);
    assert_string_equal(cluster.texts[0][1], "hi");
    assert_int_equal(cluster.items[0].send.delay_ms, 90000);
    assert_int_equal(cluster.items[1].kind, HF_TX_CANCEL);
    assert_int_equal(cluster.items[1].if_version, 2);
    /* Unlike the HTTP API, it takes the decimal form of an ID too. */
    assert_int_equal(TX("{\"do\":\"cancel\",\"queue\":\"q\",\"id\":\" 42 \"}"),
                     TOOL_DONE);
    assert_int_equal(cluster.items[0].id.low, 42);
}

static void empty_lines_are_counted(void **state)
{
    (void)state;
    assert_int_equal(run("send q --lines", "a\r\n\r\nb\n\n", 8), TOOL_DONE);
    assert_int_equal(cluster.count, 4);
    expect_said("2 empty lines");
    assert_int_equal(run("send q --lines", "a\n", 2), TOOL_DONE);
    assert_null(strstr(said, "empty"));
}

/* ---- the configuration ---- */

static char folder[FOLDER_BYTES];
static struct config config;

/* Write the bytes to a file of the folder and give its path. */
static const char *save(const char *name, const char *data, size_t len)
{
    static char paths[4][FOLDER_BYTES + 20];
    static unsigned next;
    char *path = paths[next++ % 4];
    FILE *file;

    snprintf(path, sizeof paths[0], "%s/%s", folder, name);
    file = fopen(path, "w");
    assert_non_null(file);
    assert_int_equal(fwrite(data, 1, len, file), len);
    assert_int_equal(fclose(file), 0);
    assert_int_equal(chmod(path, 0600), 0);
    return path;
}

/* Read a configuration as holdfastd does; what it says goes to `said`. */
static int configure(const char *data, size_t len)
{
    struct config_error error = {.what = ""};
    int rc;

    config_init(&config);
    rc = config_load(&config, save("conf", data, len), &error);
    if (rc == HF_OK) {
        rc = config_finish(&config, &error);
    }
    snprintf(said, sizeof said, "%s: %s: %s", error.what, error.why, error.remedy);
    return rc;
}

#define NODE            "node-id = 1\npeers = 1@127.0.0.1:7401\n"
#define CONFIGURE(text) configure(NODE text, sizeof(NODE text) - 1)

static void expect_data(const char *name)
{
    if (strcmp(config.data, name) != 0) {
        fail_msg("data is '%s', not '%s': %s", config.data, name, said);
    }
}

/* Quotes and comments are no part of the directory's name. */
static void quotes_and_comments_are_no_part_of_a_value(void **state)
{
    static const char *const lines[] = {"data = jobs-data ; the fast disk",
                                        "data = jobs-data // the fast disk",
                                        "data = \"jobs-data\"",
                                        "data = 'jobs-data' # the fast disk",
                                        "data = \xc2\xa0jobs-data\xc2\xa0",
                                        "\357\273\277data = jobs-data"};
    char text[600];

    (void)state;
    for (size_t i = 0; i < sizeof lines / sizeof lines[0]; i++) {
        int len = snprintf(text, sizeof text, NODE "%s\n", lines[i]);

        assert_int_equal(configure(text, (size_t)len), HF_OK);
        expect_data("jobs-data");
    }
    assert_int_equal(CONFIGURE("data = \"a # b\"\n"), HF_OK);
    expect_data("a # b");
    assert_int_equal(CONFIGURE("data = //srv/jobs;1\n"), HF_OK);
    expect_data("//srv/jobs;1");
    assert_int_equal(CONFIGURE("data = \xe2\x80\x9cjobs-data\xe2\x80\x9d\n"),
                     HF_E_INVALID_ARGUMENT);
    expect_said("the directory name contains a quote");
}

/* A node of release 0.1.0 may have its data in a directory with the odd name: it is not to
 * begin anew beside it. */
static void no_node_starts_beside_a_directory_with_the_literal_name(void **state)
{
    char text[600];
    char odd[FOLDER_BYTES + 20];
    int len;

    (void)state;
    snprintf(odd, sizeof odd, "%s/jobs ; fast", folder);
    assert_int_equal(mkdir(odd, 0700), 0);
    len = snprintf(text, sizeof text, NODE "data = %s\n", odd);
    assert_int_equal(configure(text, (size_t)len), HF_E_INVALID_ARGUMENT);
    expect_said(
        "jobs ; fast': a directory has this name including its quotes, comment");
    expect_said("rename that directory");
    assert_int_equal(rmdir(odd), 0);
    assert_int_equal(configure(text, (size_t)len), HF_OK);
}

/* Nodes whose cluster names or secrets differ refuse each other, so a node is told at its start. */
static void odd_cluster_names_and_secrets_are_refused(void **state)
{
    static const char *const secrets[] = {"abc ; ours", "abc // ours", "\"abc\"",
                                          "\u201cabc\u201d", "abc\u00a0"};
    char text[600];

    (void)state;
    assert_int_equal(CONFIGURE("data = nowhere\ncluster = \"prod\" ; ours\n"), HF_OK);
    assert_string_equal(config.cluster, "prod");
    assert_int_equal(CONFIGURE("data = nowhere\ncluster = \u201cprod\u201d\n"),
                     HF_E_INVALID_ARGUMENT);
    expect_said("the cluster name contains a quote");
    for (size_t i = 0; i < sizeof secrets / sizeof secrets[0]; i++) {
        int len =
            snprintf(text, sizeof text, NODE "data = a\nsecret = %s\n", secrets[i]);

        assert_int_equal(configure(text, (size_t)len), HF_E_INVALID_ARGUMENT);
        expect_said("conf:4: 'secret': the value is taken literally");
        assert_null(strstr(said, "abc"));
    }
    assert_int_equal(CONFIGURE("data = nowhere\nsecret = a#b;c= # ours\n"), HF_OK);
    assert_string_equal(config.secret, "a#b;c=");
}

/* The last line counts, so that lines can be added at the end of a file; it is told. */
static void a_name_given_twice_is_told(void **state)
{
    (void)state;
    assert_int_equal(CONFIGURE("data = a\n\ndata = b\n"), HF_OK);
    expect_data("b");
    assert_non_null(
        strstr(config.notes, "conf:5: data is set again, which overrides line 3"));
}

/* The encoding is named, and what cannot be seen is shown. */
static void other_encodings_are_named(void **state)
{
    (void)state;
    assert_int_equal(configure("\xff\xfe"
                               "d\0a\0",
                               6),
                     HF_E_INVALID_ARGUMENT);
    expect_said("the text is UTF-16: save it as UTF-8");
    assert_int_equal(configure("d\0a\0t\0a\0=\0b\0\n\0", 14), HF_E_INVALID_ARGUMENT);
    expect_said("the text is UTF-16");
    assert_int_equal(CONFIGURE("log_level = info\n"), HF_E_INVALID_ARGUMENT);
    expect_said("option log_level: unknown option: use log-level");
    assert_int_equal(run("send q a --delay 5\xc2\xa0m\r", "", 0), TOOL_USAGE);
    expect_said("--delay 5\\u00a0m\\r is not a duration");
}

/* ---- any of them, written again ---- */

enum kind { LINES, CONF, TX_ITEMS, PASSWORD, TOKEN, SECRET_FILE, ROOT_TOKEN, KINDS };

#define SECRETS (1u << PASSWORD | 1u << TOKEN | 1u << SECRET_FILE | 1u << ROOT_TOKEN)
#define FILES   (1u << LINES | 1u << CONF | 1u << TX_ITEMS)
#define LAST    (1u << KINDS) /* no change fits behind this one */

struct text {
    char data[8192];
    size_t len;
};

static const char *const clean[KINDS] = {
    [LINES] = "ann@example.org\nGr\xc3\xbc\xc3\x9f"
              "e; \"x\" # no comment\n{\"id\": 7}\nzoe\n",
    [CONF] =
        "node-id = 2\npeers = 1@127.0.0.1:1,2@127.0.0.1:2\ndata = no/jobs-data\n"
        "cluster = prod\ncache-bytes = 256MiB\nelection-ms = 2s\nlog-level = warn\n"
        "bootstrap = yes\n",
    [TX_ITEMS] =
        "{\"do\": \"send\", \"queue\": \"in\", \"body\": \"one\", \"delay\": \"10s\"}\n"
        "{\"do\": \"send\", \"queue\": \"out\", \"body\": \"two\", \"ttl\": \"5m\"}\n",
    [PASSWORD] = SECRET "\n",
    [TOKEN] = SECRET "\n",
    [SECRET_FILE] = SECRET "\n",
    [ROOT_TOKEN] = SECRET "\n",
};

static unsigned draw(size_t below)
{
    static uint64_t state;

    state = state == 0 ? seed : state;
    state = state * 6364136223846793005ull + 1442695040888963407ull;
    return (unsigned)((state >> 33) % below);
}

/* Put `with` in the place of some bytes. */
static void splice(struct text *t, size_t at, size_t old, const char *with)
{
    size_t len = strlen(with);

    assert_true(t->len - old + len < sizeof t->data);
    memmove(t->data + at + len, t->data + at + old, t->len - at - old);
    memcpy(t->data + at, with, len);
    t->len += len - old;
    t->data[t->len] = '\0';
}

static void replace_all(struct text *t, const char *what, const char *with)
{
    for (size_t at = 0; at + strlen(what) <= t->len;) {
        if (memcmp(t->data + at, what, strlen(what)) == 0) {
            splice(t, at, strlen(what), with);
            at += strlen(with);
        } else {
            at++;
        }
    }
}

static void encode(struct text *t, const char *name)
{
    iconv_t to = iconv_open(name, "UTF-8");
    char in[sizeof t->data];
    char *from = in;
    char *out = t->data;
    size_t left = t->len;
    size_t room = sizeof t->data - 1;

    assert_true(to != (iconv_t)-1);
    memcpy(in, t->data, t->len);
    assert_int_equal(iconv(to, &from, &left, &out, &room), 0);
    iconv_close(to);
    t->len = (size_t)(out - t->data);
}

/* The place of any line that is not blank: its first byte, and the end without its CR. */
static size_t any_line(const struct text *t, size_t *end)
{
    size_t begin = draw(t->len);
    const char *found;

    while ((unsigned char)t->data[begin] <= ' ') {
        begin = draw(t->len);
    }
    while (begin > 0 && t->data[begin - 1] != '\n') {
        begin--;
    }
    found = memchr(t->data + begin, '\n', t->len - begin);
    *end = found != NULL ? (size_t)(found - t->data) : t->len;
    *end -= *end > begin && t->data[*end - 1] == '\r';
    return begin;
}

/* Around the value of any line of a configuration, or around a secret. */
static void put_around(struct text *t, const char *open, const char *close)
{
    size_t end;
    size_t begin = any_line(t, &end);
    const char *equals = memchr(t->data + begin, '=', end - begin);

    begin = equals != NULL ? (size_t)(equals - t->data) + 1 : begin;
    while (begin < end && t->data[begin] == ' ') {
        begin++;
    }
    splice(t, end, 0, close);
    splice(t, begin, 0, open);
}

/* What is done to a text. When that may be refused, `cause` is what the refusal names;
 * NULL: it must be taken, and mean the same. */
static const struct change {
    enum { REPLACE, ENCODE, BEGIN, BEHIND, BEFORE, AROUND, CUT_END } how;
    const char *what;
    const char *with;
    const char *cause;
    unsigned kinds;
} changes[] = {
    {REPLACE, "\n", "\r\n", NULL, FILES | SECRETS},
    {REPLACE, "\n", "\r", "CR only", FILES | SECRETS | LAST},
    {BEGIN, "\xef\xbb\xbf", NULL, NULL, FILES | LAST},
    {BEGIN, "\xef\xbb\xbf", NULL, "byte order mark", SECRETS},
    {ENCODE, "UTF-16", NULL, "UTF-16", FILES | SECRETS | LAST},
    {ENCODE, "UTF-16LE", NULL, "UTF-16", FILES | SECRETS | LAST},
    {ENCODE, "UTF-16BE", NULL, "UTF-16", FILES | SECRETS | LAST},
    {ENCODE, "UTF-32", NULL, "UTF-32", FILES | SECRETS | LAST},
    {CUT_END, NULL, NULL, NULL, FILES | SECRETS},
    /* A space, a quote or a # in a line of `send --lines` is what the message says. */
    {BEHIND, " \t", NULL, NULL, 1u << CONF | 1u << TX_ITEMS},
    {BEHIND, "\xc2\xa0", NULL, "\\u00a0", 1u << TX_ITEMS},
    {BEHIND, "\xc2\xa0", NULL, "an invisible character", 1u << CONF},
    {BEFORE, "  ", NULL, NULL, 1u << CONF | 1u << TX_ITEMS},
    {BEFORE, "\xc2\xa0", NULL, NULL, 1u << CONF},
    {BEFORE, "\n \n", NULL, NULL, 1u << CONF | 1u << TX_ITEMS},
    {BEHIND, " ", NULL, "a space or an invisible character", SECRETS},
    {BEHIND, "\xc2\xa0", NULL, "a space or an invisible character", SECRETS},
    {BEFORE, " ", NULL, "a space or an invisible character", SECRETS},
    {BEHIND, " # ours", NULL, "a comment", SECRETS},
    {AROUND, "\"", "\"", "quotes", SECRETS},
    {AROUND, "'", "'", "quotes", SECRETS},
    {BEHIND, "\n\n", NULL, NULL, SECRETS | LAST},
    {BEHIND, " # a comment", NULL, NULL, 1u << CONF | LAST},
    {BEHIND, " ; a comment", NULL, "a comment", 1u << CONF | LAST},
    {BEHIND, " // a comment", NULL, "a comment", 1u << CONF | LAST},
    {BEFORE, "# a comment = \"x\n", NULL, NULL, 1u << CONF},
    {BEFORE, "; a comment\n", NULL, "or begin a comment with #", 1u << CONF},
    {BEFORE, "[holdfast]\n", NULL, "name = value", 1u << CONF},
    {AROUND, "\"", "\"", NULL, 1u << CONF},
    {AROUND, "'", "'", NULL, 1u << CONF},
    {AROUND, "\xe2\x80\x9c", "\xe2\x80\x9d", "quote", 1u << CONF},
    {REPLACE, " = ", "=", NULL, 1u << CONF},
    {REPLACE, " = ", ": ", "name = value", 1u << CONF},
    {REPLACE, ",", ", ", NULL, 1u << CONF},
    {REPLACE, "log-level", "log_level", "use log-level", 1u << CONF},
    {REPLACE, "node-id", "Node-ID", "use node-id", 1u << CONF},
    {REPLACE, "warn", "WARN", "debug, info, warn, error", 1u << CONF},
    {REPLACE, "yes", "Yes", "yes or no", 1u << CONF},
    {REPLACE, "256MiB", "256mib", NULL, 1u << CONF},
    {REPLACE, "256MiB", "256 MiB", NULL, 1u << CONF},
    {REPLACE, "256MiB", "0.25GiB", NULL, 1u << CONF},
    {REPLACE, "256MiB", "268435456", NULL, 1u << CONF},
    {REPLACE, "256MiB", "256 megabytes", "a size like", 1u << CONF},
    {REPLACE, "2s", "2 S", NULL, 1u << CONF},
    {REPLACE, "2s", "2000", NULL, 1u << CONF},
    {REPLACE, "2s", "2 seconds", "a duration like", 1u << CONF},
    {REPLACE, "\"10s\"", "10000", NULL, 1u << TX_ITEMS},
    {REPLACE, "\"10s\"", "\"10\"", "is not a duration", 1u << TX_ITEMS},
    {REPLACE, "\"10s\"", "\"10 S\"", NULL, 1u << TX_ITEMS},
    {REPLACE, "\"10s\"", "\"10 sec\"", "is not a duration", 1u << TX_ITEMS},
    {REPLACE, "\"delay\"", "\"Delay\"", "is called \"delay\"", 1u << TX_ITEMS},
    {REPLACE, "\"send\"", "\"Send\"", "\"do\" is not", 1u << TX_ITEMS},
    {REPLACE, "\"", "'", "is not a JSON object", 1u << TX_ITEMS},
    {REPLACE, "\"", "\xe2\x80\x9d", "is not a JSON object", 1u << TX_ITEMS},
    {REPLACE, "\"}", "\",}", "is not a JSON object", 1u << TX_ITEMS},
    {BEHIND, " // a comment", NULL, "is not a JSON object", 1u << TX_ITEMS},
    {BEFORE, "# a comment\n", NULL, "is not a JSON object", 1u << TX_ITEMS},
};

#define CHANGES (sizeof changes / sizeof changes[0])

static void apply(const struct change *c, struct text *t)
{
    size_t end = 0;

    switch (c->how) {
    case REPLACE:
        replace_all(t, c->what, c->with);
        break;
    case ENCODE:
        encode(t, c->what);
        break;
    case BEGIN:
        splice(t, 0, 0, c->what);
        break;
    case BEHIND:
        (void)any_line(t, &end);
        splice(t, end, 0, c->what);
        break;
    case BEFORE:
        splice(t, any_line(t, &end), 0, c->what);
        break;
    case AROUND:
        put_around(t, c->what, c->with);
        break;
    case CUT_END:
        t->len -= t->data[t->len - 1] == '\n';
        break;
    }
}

enum verdict { REFUSED, SAME, OTHER };

static enum verdict take_lines(const struct text *t)
{
    static const char *const bodies[] = {"ann@example.org",
                                         "Gr\xc3\xbc\xc3\x9f"
                                         "e; \"x\" # no comment",
                                         "{\"id\": 7}", "zoe"};

    if (run("send q --lines", t->data, t->len) != TOOL_DONE) {
        return cluster.count == 0 ? REFUSED : OTHER;
    }
    for (size_t i = 0; i < 4 && cluster.count == 4; i++) {
        if (strcmp(cluster.kept[i].body, bodies[i]) != 0) {
            return OTHER;
        }
    }
    return cluster.count == 4 ? SAME : OTHER;
}

static enum verdict take_configuration(const struct text *t)
{
    if (configure(t->data, t->len) != HF_OK) {
        return REFUSED;
    }
    return strcmp(config.data, "no/jobs-data") == 0 &&
                   strcmp(config.cluster, "prod") == 0 &&
                   strcmp(config.log_level, "warn") == 0 && config.node_id == 2 &&
                   config.peer_count == 2 && config.cache_bytes == 256 * CONFIG_MIB &&
                   config.election_ms == 2000 && config.bootstrap
               ? SAME
               : OTHER;
}

static enum verdict take_items(const struct text *t)
{
    if (run("tx", t->data, t->len) != TOOL_DONE) {
        return cluster.item_count == 0 ? REFUSED : OTHER;
    }
    return cluster.item_count == 2 && strcmp(cluster.texts[0][0], "in") == 0 &&
                   strcmp(cluster.texts[0][1], "one") == 0 &&
                   cluster.items[0].send.delay_ms == 10000 &&
                   strcmp(cluster.texts[1][0], "out") == 0 &&
                   strcmp(cluster.texts[1][1], "two") == 0 &&
                   cluster.items[1].send.ttl_ms == 300000
               ? SAME
               : OTHER;
}

/* The cluster takes nothing but SECRET: a login that it refuses names the cause, too. */
static enum verdict take_login(const struct text *t, const char *flag)
{
    char line[FOLDER_BYTES + 100];

    snprintf(line, sizeof line, "recur remove q k %s %s", flag,
             save("login", t->data, t->len));
    return run(line, "", 0) == TOOL_DONE ? SAME : REFUSED;
}

static enum verdict take_secret(const struct text *t, const char *option)
{
    char text[FOLDER_BYTES + 200];
    int len = snprintf(text, sizeof text, NODE "data = nowhere\n%s = %s\n", option,
                       save("secret", t->data, t->len));

    if (configure(text, (size_t)len) != HF_OK) {
        return REFUSED;
    }
    return strcmp(strcmp(option, "secret-file") == 0 ? config.secret
                                                     : config.root_token,
                  SECRET) == 0
               ? SAME
               : OTHER;
}

static enum verdict take(enum kind kind, const struct text *t)
{
    switch (kind) {
    case LINES:
        return take_lines(t);
    case CONF:
        return take_configuration(t);
    case TX_ITEMS:
        return take_items(t);
    case PASSWORD:
        return take_login(t, "--user ann --password-file");
    case TOKEN:
        return take_login(t, "--token-file");
    case SECRET_FILE:
        return take_secret(t, "secret-file");
    default:
        return take_secret(t, "root-token-file");
    }
}

/* One change, or two after each other. What is taken means what the clean text does; what
 * is refused names one of the causes. */
static void saved_again_it_means_the_same_or_is_refused(void **state)
{
    (void)state;
    for (unsigned round = 0; round < ROUNDS; round++) {
        enum kind kind = (enum kind)draw(KINDS);
        struct text t = {.len = strlen(clean[kind])};
        unsigned done[2] = {0, 0};
        unsigned count = 0;
        enum verdict verdict;
        bool named = false;

        memcpy(t.data, clean[kind], t.len + 1);
        while (count < 2 && draw(4) != 0) {
            unsigned i = draw(CHANGES);

            if ((changes[i].kinds >> kind & 1) != 0 &&
                !(count == 1 && changes[i].how == AROUND &&
                  changes[done[0]].how == AROUND)) { /* nobody quotes twice */
                apply(&changes[i], &t);
                done[count++] = i;
                if ((changes[i].kinds & LAST) != 0) {
                    break;
                }
            }
        }
        verdict = take(kind, &t);
        if (verdict == SAME) {
            continue;
        }
        for (unsigned i = 0; i < 2; i++) {
            const char *cause = i < count ? changes[done[i]].cause : NULL;

            named = named || (cause != NULL && strstr(said, cause) != NULL);
        }
        if (verdict == OTHER || !named) {
            fail_msg(
                "HOLDFAST_SEED=%llu, round %u: kind %d, changes %u and %u: %s\n%.*s",
                (unsigned long long)seed, round, (int)kind, done[0], done[1], said,
                (int)t.len, t.data);
        }
    }
}

/* ---- what is typed ---- */

/* Ways to write the values of flags. Those without a cause mean the first one of their flag. */
static const struct typed {
    const char *flag;
    const char *value;
    const char *cause;
} typed[] = {
    {"delay", "10s", NULL},
    {"delay", "10000ms", NULL},
    {"delay", "10.0S", NULL},
    {"delay", "10\x01s", NULL},
    {"delay", "10", "is not a duration like"},
    {"delay", "10sec", "is not a duration like"},
    {"delay", "0:10", "is not a duration like"},
    {"delay", "10,0s", "is not a duration like"},
    {"ttl", "36h", NULL},
    {"ttl", "1.5d", NULL},
    {"ttl", "1d12", "is not a duration like"},
    {"ttl", "P1DT12H", "is not a duration like"},
    {"priority", "3", NULL},
    {"priority", "03", NULL},
    {"priority", "3.0", "is not a number from"},
    {"priority", "high", "is not a number from"},
    {"at", "2031-01-01T00:00:00Z", NULL},
    {"at", "1924992000000", NULL},
    {"at",
     "2031-01-01\x01"
     "01:00+01:00",
     NULL},
    {"at", "2030-12-31t19:00:00.000-0500", NULL},
    {"at", "1924992000", "looks like Unix seconds"},
    {"at", "2031-01-01T00:00:00", "it has no time zone"},
    {"at", "2031-01-01", "is not a time like"},
    {"at",
     "01/01/2031\x01"
     "00:00Z",
     "is not a time like"},
};

/* What a page, a mail or a shell leaves around a value. */
static const char *const around[][2] = {{"", ""},       {"\x01", ""},
                                        {"", "\r"},     {"\"", "\""},
                                        {"'", "'\x01"}, {"\xc2\xa0", "\xe2\x80\x8b"},
                                        {"", "\t\r\n"}, {"\xef\xbb\xbf", ""}};

#define WRAPPINGS (sizeof around / sizeof around[0])

/* Each way, in each wrapping. */
static void typed_again_it_means_the_same_or_is_refused(void **state)
{
    char line[300];

    (void)state;
    for (size_t i = 0; i < WRAPPINGS * (sizeof typed / sizeof typed[0]); i++) {
        const struct typed *t = &typed[i / WRAPPINGS];
        const struct kept *k = &cluster.kept[0];
        bool taken;

        snprintf(line, sizeof line, "send q --lines --%s %s%s%s", t->flag,
                 around[i % WRAPPINGS][0], t->value, around[i % WRAPPINGS][1]);
        taken = run(line, "x\n", 2) == TOOL_DONE;
        if (taken != (t->cause == NULL) ||
            (taken && !(k->delay_ms == 10000 || k->ttl_ms == 129600000 ||
                        k->priority == 3 || k->deliver_at_ms == 1924992000000)) ||
            (!taken && strstr(said, t->cause) == NULL)) {
            fail_msg("%s: %s", line, said);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(lines_of_windows_are_lines),
        cmocka_unit_test(utf16_is_refused_by_name),
        cmocka_unit_test(lines_of_old_macs_are_refused),
        cmocka_unit_test(empty_lines_are_messages),
        cmocka_unit_test(a_dedup_id_of_a_file_keeps_every_line),
        cmocka_unit_test(a_single_line_has_the_id_as_given),
        cmocka_unit_test(a_long_line_does_not_end_the_import),
        cmocka_unit_test(another_refusal_says_where_it_stopped),
        cmocka_unit_test(a_number_in_tx_is_told_to_be_ms),
        cmocka_unit_test(a_received_message_can_be_made_an_item),
        cmocka_unit_test(tx_rejects_what_it_would_leave_out),
        cmocka_unit_test(tx_takes_what_the_http_api_takes),
        cmocka_unit_test(empty_lines_are_counted),
        cmocka_unit_test(quotes_and_comments_are_no_part_of_a_value),
        cmocka_unit_test(no_node_starts_beside_a_directory_with_the_literal_name),
        cmocka_unit_test(odd_cluster_names_and_secrets_are_refused),
        cmocka_unit_test(a_name_given_twice_is_told),
        cmocka_unit_test(other_encodings_are_named),
        cmocka_unit_test(saved_again_it_means_the_same_or_is_refused),
        cmocka_unit_test(typed_again_it_means_the_same_or_is_refused),
    };
    int rc;

    seed = probe_seed();
    folder_make(folder);
    rc = cmocka_run_group_tests(tests, NULL, NULL);
    forget();
    folder_remove(folder);
    return rc;
}
