/* monitor_access.c: see monitor_access.h. */
#include "broker/daemon/request/monitor_access.h"

#include "broker/base/metrics_access.h"
#include "broker/daemon/request/dispatch_inside.h"

static bool has_state(const struct dispatch *d)
{
    struct raftlog_status status;

    raftlog_status(d->log, &status);
    return status.applied > 0;
}

enum monitor_access monitor_access_of(struct dispatch *d, struct slice token,
                                      bool is_local)
{
    const struct op_auth_token login = {.token = token};
    struct machine *m = raftlog_machine(d->log);
    enum monitor_access access = MONITOR_NO_LOGIN;
    struct op_reply ignored = {0};
    struct auth a = {0};

    if (!d->rules.config.required) {
        return MONITOR_ALLOWED;
    }
    if (token.len == 0) {
        return MONITOR_NO_LOGIN;
    }
    if (m == NULL) {
        return MONITOR_UNCHECKED;
    }
    if (auth_token(&d->rules, &a, m, &login, true, raftlog_now_ms(d->log), &ignored) !=
        HF_OK) {
        access = has_state(d) ? MONITOR_NO_LOGIN : MONITOR_UNCHECKED;
    } else if (is_local || !a.root) {
        const uint32_t rights = auth_rights(&a, m, slice_text(METRICS_SCOPE), false);

        access = (rights & RIGHT_VIEW) != 0 ? MONITOR_ALLOWED : MONITOR_DENIED;
    }
    auth_done(&a);
    return access;
}
