package holdfast

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"holdfast.example/proto/go/wire"
)

// Options configure a [Client]. The zero value uses the same HOLDFAST_* variables as the CLI.
type Options struct {
	// Cluster names any nodes of the cluster, as "host:port,host:port". The default is
	// HOLDFAST_CLUSTER, or 127.0.0.1:7400.
	Cluster string

	// Timeout limits each call, including its retries. The default is 10 seconds.
	Timeout time.Duration

	// Name identifies this program in the console and in dead letters. The default is "program:pid".
	Name string

	// User and Password log in with SCRAM-SHA-256. If no credentials are set, they come from
	// HOLDFAST_USER and HOLDFAST_PASSWORD.
	User, Password string

	// Token logs in over TLS or loopback. TokenFile is read again for each connection. If no
	// credentials are set, the token comes from HOLDFAST_TOKEN.
	Token, TokenFile string

	// TLS enables TLS. The default follows HOLDFAST_TLS, HOLDFAST_TLS_CA, HOLDFAST_TLS_CERT,
	// HOLDFAST_TLS_KEY and HOLDFAST_TLS_SERVER_NAME.
	TLS *tls.Config

	// Logger receives the errors that workers recover from. The default is slog.Default().
	Logger *slog.Logger

	// Hooks observe sends and handlers.
	Hooks Hooks
}

// Hooks are for tracing and metrics; the module holdfast.example/proto/go/otel provides a set.
type Hooks struct {
	// Send is called before messages are sent to a queue or topic, and may add attributes to them.
	// The function that it returns is called with the result.
	Send func(ctx context.Context, destination string, messages []wire.SendEntry) (done func(error))

	// Handle is called instead of a worker's handler, and has to call it.
	Handle func(ctx context.Context, m *Message, handler Handler) error
}

func (o *Options) setDefaults() (err error) {
	if o.Cluster == "" {
		o.Cluster = os.Getenv("HOLDFAST_CLUSTER")
	}
	if o.Cluster == "" {
		o.Cluster = "127.0.0.1:7400"
	}
	if o.Timeout < 0 {
		return fmt.Errorf("Timeout is %v, but must not be negative", o.Timeout)
	}
	if o.Timeout == 0 {
		o.Timeout = 10 * time.Second
	}
	if o.Name == "" && len(os.Args) > 0 {
		o.Name = fmt.Sprintf("%.12s:%d", filepath.Base(os.Args[0]), os.Getpid())
	}
	if o.User == "" && o.Token == "" && o.TokenFile == "" {
		o.User = os.Getenv("HOLDFAST_USER")
		if o.Password == "" {
			o.Token = os.Getenv("HOLDFAST_TOKEN")
		}
	}
	if o.User != "" && o.Password == "" {
		o.Password = os.Getenv("HOLDFAST_PASSWORD")
	}
	if o.Logger == nil {
		o.Logger = slog.Default()
	}
	if o.TLS == nil {
		o.TLS, err = tlsFromEnvironment()
	}
	return err
}

// tlsFiles are the absolute paths of the CA, the certificate and the key. Each can be empty.
type tlsFiles [3]string

func tlsFilesFromEnvironment() (files tlsFiles) {
	for i, name := range []string{"HOLDFAST_TLS_CA", "HOLDFAST_TLS_CERT", "HOLDFAST_TLS_KEY"} {
		files[i] = os.Getenv(name)
		if path, err := filepath.Abs(files[i]); files[i] != "" && err == nil {
			files[i] = path
		}
	}
	return files
}

func tlsFromEnvironment() (*tls.Config, error) {
	files := tlsFilesFromEnvironment()
	config := &tls.Config{ServerName: os.Getenv("HOLDFAST_TLS_SERVER_NAME"), MinVersion: tls.VersionTLS12}
	wanted := strings.ToLower(strings.TrimSpace(os.Getenv("HOLDFAST_TLS")))
	if slices.Contains([]string{"", "0", "no", "false", "off"}, wanted) && strings.Join(files[:], "")+config.ServerName == "" {
		return nil, nil
	}
	return config, files.load(config)
}

// areRegular is false for pipes, which cannot be read twice.
func (f tlsFiles) areRegular() bool {
	return !slices.ContainsFunc(f[:], func(path string) bool {
		info, err := os.Stat(path)
		return err == nil && !info.Mode().IsRegular()
	})
}

func (f tlsFiles) load(config *tls.Config) error {
	ca, cert, key := f[0], f[1], f[2]
	if ca != "" {
		pem, err := os.ReadFile(ca)
		if err != nil {
			return fmt.Errorf("HOLDFAST_TLS_CA: %w", err)
		}
		config.RootCAs = x509.NewCertPool()
		if !config.RootCAs.AppendCertsFromPEM(pem) {
			return fmt.Errorf("HOLDFAST_TLS_CA: %s has no PEM certificate", ca)
		}
	}
	if cert != "" || key != "" {
		pair, err := tls.LoadX509KeyPair(cert, key)
		if err != nil {
			return fmt.Errorf("HOLDFAST_TLS_CERT and HOLDFAST_TLS_KEY: %w", err)
		}
		config.Certificates = []tls.Certificate{pair}
	}
	return nil
}

func parseAddresses(cluster string) ([]string, error) {
	addresses := strings.Fields(strings.ReplaceAll(cluster, ",", " "))
	if len(addresses) == 0 {
		return nil, fmt.Errorf("the cluster %q names no node", cluster)
	}
	for _, address := range addresses {
		_, port, _ := net.SplitHostPort(address)
		if number, err := strconv.ParseUint(port, 10, 16); err != nil || number == 0 {
			return nil, fmt.Errorf("the node address %q is not HOST:PORT", address)
		}
	}
	return addresses, nil
}
