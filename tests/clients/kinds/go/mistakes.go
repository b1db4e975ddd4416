//go:build mistakes

package main

// go vet must report each of the lines that are marked.

import (
	"context"

	holdfast "holdfast.example/proto/go"
)

func mistakes(ctx context.Context) {
	echo.Send(ctx, order{Order: 17})
	echo.Send(ctx, order{Order: "17"})                               // wrong
	echo.Send(ctx, holding{Name: "a"})                               // wrong
	echoes.Send(ctx, order{})                                        // wrong
	echo.Handle(func(context.Context, holding) error { return nil }) // wrong
	var _ holdfast.Sent[int] = echo.Sent(holdfast.ID{})              // wrong
}
