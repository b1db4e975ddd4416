package main

import (
	"context"

	holdfast "holdfast.example/proto/go"
	"holdfast.example/proto/go/wire"
)

// By the numbers of wire.BundleState.
var bundleStates = []string{"", "open", "closed", "finished", "cancelled", "abandoned"}

// bundleClient makes the handles of the bundles that messages name.
var bundleClient *holdfast.Client

func describeBundle(b *wire.BundleInfo) object {
	counts := []uint64{b.Total, b.Pending, b.Succeeded, b.Dead, b.Removed}
	return object{"name": b.Bundle, "state": bundleStates[b.State], "counts": counts}
}

func runBundle(ctx context.Context, queue *holdfast.Queue, c command) (object, error) {
	bundle, list := queue.Bundle(c.Name), []any{}
	switch c.Action {
	case "open":
		options := holdfast.BundleOptions{CloseWithin: c.CloseWithin.duration()}
		if c.OnDead == "require_success" {
			options.OnDead = wire.OnDeadRequireSuccess
		} else if c.OnDead != "" {
			options.OnDead = wire.OnDeadContinue
		}
		created, err := bundle.Open(ctx, options)
		return object{"created": created}, err
	case "close":
		if c.Message.Body == "" {
			return nil, bundle.CloseWithoutJob(ctx)
		}
		return nil, bundle.Close(ctx, c.Message.body(), c.Message.options()...)
	case "cancel":
		return nil, bundle.Cancel(ctx)
	case "release":
		return nil, bundle.Release(ctx)
	case "parts":
		parts, err := bundle.Parts(ctx, uint32(c.Limit))
		for _, part := range parts {
			list = append(list, []any{part.ID.String(), part.Queue, part.IsDead})
		}
		return object{"parts": list}, err
	case "list":
		bundles, err := queue.Bundles(ctx, c.Name, uint32(c.Limit))
		for i := range bundles {
			list = append(list, describeBundle(&bundles[i]))
		}
		return object{"bundles": list}, err
	}
	info, err := bundle.Status(ctx)
	if err != nil {
		return nil, err
	}
	return describeBundle(info), nil
}
