package holdfast

import (
	"context"
	"net"
	"sync"
	"time"
)

const (
	lookupPatience  = 100 * time.Millisecond // before the last addresses of a name are used
	addressPatience = 250 * time.Millisecond // before its next address is tried
)

var lastAddresses sync.Map // from host to []net.IPAddr

// lookUp returns the last addresses of a host if the name server fails or is slow.
func lookUp(ctx context.Context, host string) ([]net.IPAddr, error) {
	done := make(chan error, 1)
	go func() { // It outlasts the caller, so that a slow answer serves the next one. Equal lookups share a query.
		found, err := net.DefaultResolver.LookupIPAddr(context.Background(), host)
		if err == nil {
			lastAddresses.Store(host, found)
		}
		done <- err
	}()
	var slow <-chan time.Time
	if _, known := lastAddresses.Load(host); known {
		slow = time.After(lookupPatience)
	}
	var err error
	select {
	case err = <-done:
	case <-slow:
	case <-ctx.Done():
		err = &net.DNSError{Err: "the name server does not respond", Name: host, IsTimeout: true}
	}
	if last, known := lastAddresses.Load(host); known {
		return last.([]net.IPAddr), nil
	}
	return nil, err
}

// connect tries every address briefly, and then patiently.
func connect(ctx context.Context, host, port string) (socket net.Conn, err error) {
	if host == "" || net.ParseIP(host) != nil {
		return new(net.Dialer).DialContext(ctx, "tcp", net.JoinHostPort(host, port))
	}
	found, err := lookUp(ctx, host)
	rounds := []net.Dialer{{Timeout: addressPatience}, {}}
	if len(found) == 1 {
		rounds = rounds[1:]
	}
	for _, round := range rounds {
		for _, address := range found {
			if socket, err = round.DialContext(ctx, "tcp", net.JoinHostPort(address.String(), port)); err == nil {
				return socket, nil
			}
		}
	}
	return nil, err
}
