package outbound

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/internal/net/netdial"
)

// tunnelTimeout limits the wait for a proxy's response to CONNECT.
const tunnelTimeout = 30 * time.Second

// maxTunnelResponse limits that response, in bytes.
const maxTunnelResponse = 64 << 10

// Dial opens a TCP connection to HOST:PORT. It uses the proxy that the environment names for the
// host, and otherwise connects only to an address that g permits.
func (g Guard) Dial(ctx context.Context, destination string) (net.Conn, error) {
	via, err := Proxy(&url.URL{Scheme: "https", Host: destination})
	if err != nil {
		return nil, err
	}
	if via == nil {
		return g.DialFunc(dialTimeout)(ctx, "tcp", destination)
	}
	return dialTunnel(ctx, via, destination)
}

// Lookup returns the addresses of host that g permits, IPv4 first. If it permits none, the error says why.
func (g Guard) Lookup(ctx context.Context, host string) (permitted []netip.Addr, err error) {
	addresses, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	for _, address := range addresses {
		if refused := g.Permit(address); refused != nil {
			err = refused
			continue
		}
		permitted = append(permitted, address.Unmap())
	}
	if len(permitted) == 0 {
		return nil, err
	}
	slices.SortStableFunc(permitted, func(a, b netip.Addr) int { return cmp.Compare(a.BitLen(), b.BitLen()) })
	return permitted, nil
}

// dialTunnel connects to destination through an HTTP proxy.
func dialTunnel(ctx context.Context, via *url.URL, destination string) (conn net.Conn, err error) {
	ctx, cancel := context.WithTimeout(ctx, tunnelTimeout)
	defer cancel()
	dialer := netdial.Dialer{Timeout: dialTimeout}
	switch via.Scheme {
	case "http":
		conn, err = dialer.DialContext(ctx, "tcp", net.JoinHostPort(via.Hostname(), cmp.Or(via.Port(), "80")))
	case "https":
		dialer.TLS = new(tls.Config)
		conn, err = dialer.DialContext(ctx, "tcp", net.JoinHostPort(via.Hostname(), cmp.Or(via.Port(), "443")))
	default:
		err = fmt.Errorf("the scheme %s is not supported; use an http or https proxy", via.Scheme)
	}
	if err == nil {
		opened := conn // conn is reset when this function fails
		stop := context.AfterFunc(ctx, func() { opened.Close() })
		if err = connect(conn, via, destination); !stop() {
			err = context.Cause(ctx)
		}
		if err == nil {
			return conn, nil
		}
		conn.Close()
	}
	return nil, fmt.Errorf("cannot connect through the proxy in HTTPS_PROXY: %w", err)
}

// connect sends a CONNECT request and reads the response, but none of the data after it.
func connect(conn net.Conn, via *url.URL, destination string) error {
	request := &http.Request{Method: http.MethodConnect, URL: &url.URL{Opaque: destination}, Host: destination, Header: http.Header{}}
	if via.User != nil {
		password, _ := via.User.Password()
		request.Header.Set("Proxy-Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte(via.User.Username()+":"+password)))
	}
	if err := request.Write(conn); err != nil {
		return err
	}
	response, err := http.ReadResponse(bufio.NewReader(byteReader{io.LimitReader(conn, maxTunnelResponse)}), request) //nolint:bodyclose // the body is the tunnel
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("it responded with HTTP %d", response.StatusCode)
	}
	return err
}

// A byteReader reads one byte at a time, so that a bufio.Reader on top of it does not read ahead.
type byteReader struct{ io.Reader }

func (r byteReader) Read(p []byte) (int, error) { return r.Reader.Read(p[:min(len(p), 1)]) }
