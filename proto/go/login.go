package holdfast

import (
	"context"
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/sha256"
	"crypto/subtle"
	"crypto/tls"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"net"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"holdfast.example/proto/go/internal/testnode"
	"holdfast.example/proto/go/wire"
)

// A dialer opens connections that are ready for requests.
type dialer struct {
	options *Options
	// The program has left these to the environment, which describes a real cluster and not a test node.
	defaultCluster, defaultTLS bool

	files   tlsFiles
	renewed atomic.Pointer[tls.Config]

	mu         sync.Mutex // guards the derived key, which is slow to compute
	salt       string
	iterations int
	key        []byte
}

func (d *dialer) dial(ctx context.Context, address string, relay bool) (*conn, error) {
	ctx, cancel := context.WithTimeout(ctx, d.options.Timeout)
	defer cancel()
	host, port, _ := net.SplitHostPort(address)
	socket, err := connect(ctx, host, port)
	plain := (d.defaultCluster || d.defaultTLS) && testnode.Choose(address) == address
	if err == nil && d.options.TLS != nil && !plain {
		secured := tls.Client(socket, d.tlsConfig(host))
		if err = secured.HandshakeContext(ctx); err != nil {
			socket.Close()
		}
		socket = secured
	}
	if err != nil {
		return nil, explainTLS(err)
	}
	c := newConn(socket)
	c.relay = relay
	var hello wire.HelloReply
	request := wire.HelloRequest{VersionLow: 1, VersionHigh: 1, Actor: d.options.Name, Relay: relay, KnowsFrozen: true}
	err = c.ask(ctx, &request, &hello)
	if err == nil && hello.Auth != "" {
		err = d.login(ctx, c)
	}
	if err != nil {
		c.closeAndWait()
		return nil, explainTLS(err)
	}
	return c, nil
}

// tlsConfig reads the files of the environment again, and keeps their last contents if they are broken.
func (d *dialer) tlsConfig(host string) *tls.Config {
	d.renewed.CompareAndSwap(nil, d.options.TLS)
	config := d.renewed.Load().Clone()
	if d.files.areRegular() {
		if fresh := config.Clone(); d.files.load(fresh) == nil {
			d.renewed.Store(fresh)
			config = fresh.Clone()
		}
	}
	if config.ServerName == "" {
		config.ServerName = host
	}
	return config
}

// inspect asks for the status on a new connection, and closes that unless keep returns true.
func (d *dialer) inspect(ctx context.Context, address string, relay bool, keep func(*conn, *wire.NodeStatusReply) bool) error {
	ctx, cancel := context.WithTimeout(ctx, searchPatience)
	defer cancel()
	c, err := d.dial(ctx, address, relay)
	if err != nil {
		return err
	}
	var status wire.NodeStatusReply
	if err = c.ask(ctx, &wire.NodeStatusRequest{}, &status); err != nil || !keep(c, &status) {
		c.closeAndWait()
	}
	return err
}

// explainTLS gives a status to the TLS failures that a retry will not cure.
func explainTLS(err error) error {
	var op *net.OpError
	switch {
	case errors.As(err, new(tls.RecordHeaderError)):
		return errorf(wire.StatusProtocolError, "the node does not use TLS on this port: %w", err)
	case errors.As(err, new(*tls.CertificateVerificationError)):
		return errorf(wire.StatusAuthFailed, "the node's certificate is not trusted: %w", err)
	case errors.As(err, &op) && op.Op == "remote error":
		return errorf(wire.StatusAuthFailed, "the node rejected the TLS handshake: %w", err)
	}
	return err
}

func (d *dialer) login(ctx context.Context, c *conn) error {
	switch {
	case d.options.Token != "" || d.options.TokenFile != "":
		return d.loginWithToken(ctx, c)
	case d.options.User != "":
		return d.loginWithPassword(ctx, c)
	}
	return nil // a client certificate may be enough; otherwise the next request fails with the reason
}

func (d *dialer) loginWithToken(ctx context.Context, c *conn) error {
	if peer, ok := c.socket.RemoteAddr().(*net.TCPAddr); d.options.TLS == nil && !(ok && peer.IP.IsLoopback()) {
		return errorf(wire.StatusAuthFailed, "a token is only sent over TLS or loopback")
	}
	token := d.options.Token
	if d.options.TokenFile != "" {
		content, err := os.ReadFile(d.options.TokenFile)
		if err != nil {
			return errorf(wire.StatusAuthFailed, "cannot read the token: %w", err)
		}
		token, _, _ = strings.Cut(strings.TrimPrefix(string(content), "\ufeff"), "\n")
	}
	err := c.ask(ctx, &wire.AuthTokenRequest{Token: []byte(strings.TrimSpace(token))}, &wire.AuthReply{})
	c.hasTokenFile.Store(d.options.TokenFile != "")
	return err
}

// loginWithPassword runs SCRAM-SHA-256 (RFC 7677) without channel binding or normalisation.
func (d *dialer) loginWithPassword(ctx context.Context, c *conn) error {
	ownNonce := hex.EncodeToString(randomID())
	first := "n=" + strings.NewReplacer("=", "=3D", ",", "=2C").Replace(d.options.User) + ",r=" + ownNonce
	var challenge, verdict wire.AuthReply
	if err := c.ask(ctx, &wire.AuthStartRequest{Payload: []byte("n,," + first)}, &challenge); err != nil {
		return err
	}
	parts := map[string]string{}
	for part := range strings.SplitSeq(string(challenge.Payload), ",") {
		name, value, _ := strings.Cut(part, "=")
		parts[name] = value
	}
	salt, err := base64.StdEncoding.DecodeString(parts["s"])
	iterations, _ := strconv.Atoi(parts["i"]) // checked by its bounds
	if err != nil || !strings.HasPrefix(parts["r"], ownNonce) ||
		iterations < wire.LimitIterationsMin || iterations > wire.LimitIterations {
		return errorf(wire.StatusAuthFailed, "the node sent an invalid SCRAM challenge")
	}

	key, err := d.derivedKey(string(salt), iterations)
	if err != nil {
		return err
	}
	final := "c=biws,r=" + parts["r"]
	transcript := first + "," + string(challenge.Payload) + "," + final
	proof := sign(key, "Client Key")
	storedKey := sha256.Sum256(proof)
	subtle.XORBytes(proof, proof, sign(storedKey[:], transcript))
	final += ",p=" + base64.StdEncoding.EncodeToString(proof)
	if err := c.ask(ctx, &wire.AuthContinueRequest{Payload: []byte(final)}, &verdict); err != nil {
		return err
	}
	expected := "v=" + base64.StdEncoding.EncodeToString(sign(sign(key, "Server Key"), transcript))
	if !hmac.Equal(verdict.Payload, []byte(expected)) {
		return errorf(wire.StatusAuthFailed, "the node could not prove that it knows the password")
	}
	return nil
}

func (d *dialer) derivedKey(salt string, iterations int) ([]byte, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if salt != d.salt || iterations != d.iterations {
		key, err := pbkdf2.Key(sha256.New, d.options.Password, []byte(salt), iterations, sha256.Size)
		if err != nil {
			return nil, errorf(wire.StatusAuthFailed, "cannot derive a key from the password: %w", err)
		}
		d.salt, d.iterations, d.key = salt, iterations, key
	}
	return d.key, nil
}

func sign(key []byte, text string) []byte {
	mac := hmac.New(sha256.New, key)
	mac.Write([]byte(text))
	return mac.Sum(nil)
}
