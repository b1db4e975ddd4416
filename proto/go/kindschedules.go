package holdfast

import (
	"context"
	"regexp"
	"strings"

	"holdfast.example/proto/go/wire"
)

var applicationName = regexp.MustCompile(`^[\w.-]{1,48}$`)

type rulePlace struct{ queue, key string }

// SetSchedules sets the declared schedules, and removes the others that this call has set for the same application.
func (j *Jobs) SetSchedules(ctx context.Context, application string) error {
	if !applicationName.MatchString(application) {
		return errorf(wire.StatusInvalidArgument, "the name of an application has 1 to 48 letters, digits and . _ -, not %q", application)
	}
	client, err := j.Client()
	if err != nil {
		return err
	}
	prefix := "kind:" + application + "/"
	obsolete, err := client.rulesWith(ctx, prefix)
	if err != nil {
		return err
	}
	for _, kind := range j.kinds {
		if kind.Schedule == (Schedule{}) {
			continue
		}
		job, err := kind.scheduledJob()
		if err != nil {
			return err
		}
		err = client.withQueuesOfKinds(ctx, []string{kind.Queue}, func() error {
			return client.Queue(kind.Queue).Recur(ctx, prefix+kind.name, kind.Schedule, job.Body, job.Options...)
		})
		if err != nil {
			return err
		}
		delete(obsolete, rulePlace{kind.Queue, prefix + kind.name})
	}
	for rule := range obsolete {
		if err := client.Queue(rule.queue).RemoveRecurring(ctx, rule.key); err != nil {
			return err
		}
	}
	return nil
}

// rulesWith returns the rules of all visible queues whose keys begin with prefix.
func (c *Client) rulesWith(ctx context.Context, prefix string) (map[rulePlace]bool, error) {
	rules := map[rulePlace]bool{}
	for request := (wire.QueueListRequest{}); ; {
		page, err := c.Ops.QueueList(ctx, request)
		if err != nil {
			return nil, err
		}
		for _, queue := range page.QueueInfos {
			request.After = queue.Name
			if queue.Recurring == 0 {
				continue
			}
			err := c.addRules(ctx, rules, queue.Name, prefix)
			if err != nil && !hasStatus(err, wire.StatusAccessDenied, wire.StatusQueueNotFound) {
				return nil, err
			}
		}
		if !page.More {
			return rules, nil
		}
	}
}

func (c *Client) addRules(ctx context.Context, rules map[rulePlace]bool, queue, prefix string) error {
	for request := (wire.RecurListRequest{Queue: queue, After: prefix}); ; {
		page, err := c.Ops.RecurList(ctx, request)
		if err != nil {
			return err
		}
		for _, rule := range page.Recurs {
			if !strings.HasPrefix(rule.Key, prefix) {
				return nil
			}
			rules[rulePlace{queue, rule.Key}], request.After = true, rule.Key
		}
		if !page.More {
			return nil
		}
	}
}
