package setup

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/workspace"
	"github.com/mcpraft/mcpraft/internal/clientfile"
	"github.com/mcpraft/mcpraft/internal/net/netdial"
	"github.com/mcpraft/mcpraft/internal/text/redact"
	"github.com/mcpraft/mcpraft/internal/text/shell"
)

// A doubt is a reason why a server may behave differently after the move, although it passes the test. Such a
// server is left, unless the user names it.

// harmlessKeys are the settings of an entry that the client applies in the same way after the move, in lower
// case and without "_". The keys that describe the connection and the tool filters are not among them, because
// clientfile reads those.
var harmlessKeys = strings.Fields(`
	timeout startuptimeoutsec startuptimeoutms tooltimeoutsec required supportsparalleltoolcalls alwaysload
	trust autoapprove alwaysallow tools defaulttoolsapprovalmode
	name title description icon version gallery comment $comment //`)

var knownTransports = []string{"", "stdio", "local", "http", "remote", "streamablehttp", "sse", "ws", "websocket"}

var withoutSeparators = strings.NewReplacer("_", "", "-", "")

func isAmong(known []string, word string) bool {
	return slices.Contains(known, withoutSeparators.Replace(strings.ToLower(word)))
}

// findDoubts adds the doubts that the client's files raise.
func (m *move) findDoubts(rules workspace.Rules) {
	s := m.server
	unknown := slices.DeleteFunc(slices.Clone(s.Unread), func(key string) bool { return isAmong(harmlessKeys, key) })
	if !isAmong(knownTransports, s.Transport) {
		unknown = append(unknown, "type "+s.Transport)
	}
	if len(unknown) > 0 {
		m.doubts = append(m.doubts, "mcpraft does not know the effect of "+strings.Join(unknown, ", "))
	}
	if m.values() != "" {
		m.doubts = append(m.doubts, "it uses a variable, of which mcpraft gets a new value only when setup runs")
	}
	for _, rule := range rules {
		if rule.Selects(s.Entry) {
			m.doubts = append(m.doubts, fmt.Sprintf("the move changes its address, which %s can select", rule))
		}
	}
	if named := rules.For(s.Name, ""); m.merge && len(named) > 0 {
		m.doubts = append(m.doubts, "it has tool rules, which --merge would drop: "+strings.Join(cli.Map(named, workspace.Rule.String), ", "))
	}
}

// values returns a digest of the URL and the headers of m, or "" unless they use a variable or a file.
func (m *move) values() string {
	if s := m.server; !m.isStdio() && (s.URL != m.written.URL || !maps.Equal(s.Headers, m.written.Headers)) {
		return fmt.Sprintf("%x", sha256.Sum256(fmt.Appendln(nil, s.URL, s.Headers)))
	}
	return ""
}

// withoutDoubts returns the moves that have no doubts or that the user has named, and reports the others.
func withoutDoubts(ctx context.Context, moves []*move) []*move {
	const parallel = 8
	var checks errgroup.Group
	checks.SetLimit(parallel)
	for _, m := range moves {
		if m.former == nil && !m.isStdio() && !hasCredential(m.server.Entry) {
			checks.Go(func() error {
				if doubt := signInDoubt(ctx, m.server.URL); doubt != "" {
					m.doubts = append(m.doubts, doubt)
				}
				return nil
			})
		}
	}
	_ = checks.Wait() // no check returns an error
	return slices.DeleteFunc(moves, func(m *move) bool {
		if len(m.doubts) > 0 && !m.named {
			m.outcome.leave(strings.Join(m.doubts, "; ") + moveHint(m.server.Name, m.client))
			return true
		}
		m.outcome.Detail = m.describe("")
		return false
	})
}

func moveHint(name string, client clientfile.Client) string {
	return "; to move it anyway, run: mcpraft setup " + client.Name + " --move " + shell.Quote(name)
}

var credentialName = regexp.MustCompile(`(?i)^(authorization|cookie|auth)$|(token|key|secret|password)$`)

// hasCredential reports whether e evidently authenticates itself. Other headers are settings, which a server
// accepts together with a sign-in.
func hasCredential(e clientfile.Entry) bool {
	names := slices.Collect(maps.Keys(e.Headers))
	u, err := url.Parse(e.URL)
	if err == nil {
		names = slices.AppendSeq(names, maps.Keys(u.Query()))
	}
	return err == nil && u.User != nil || slices.ContainsFunc(names, func(name string) bool {
		return credentialName.MatchString(name) && !redact.IsSetting(name, e.Headers[name])
	})
}

const (
	metadataTimeout  = 10 * time.Second // for all documents of a server
	maxMetadataBytes = 256 << 10
)

// signInDoubt returns a doubt if a server publishes OAuth metadata, or if that is unknown. Such a server can
// list its tools for anyone, and need the client's sign-in only for calls.
func signInDoubt(ctx context.Context, address string) (doubt string) {
	u, err := url.Parse(address)
	if err != nil {
		return "" // the test reports it
	}
	ctx, cancel := context.WithTimeout(ctx, metadataTimeout)
	defer cancel()
	origin, path := strings.Replace(u.Scheme, "ws", "http", 1)+"://"+u.Host, strings.TrimSuffix(u.EscapedPath(), "/")
	const resource, server = "/.well-known/oauth-protected-resource", "/.well-known/oauth-authorization-server"
	for _, document := range slices.Compact([]string{resource + path, resource, path + resource, server + path, server, "/.well-known/openid-configuration"}) {
		switch found, err := isMetadata(ctx, origin+document); {
		case found:
			return "its server publishes OAuth metadata, so calls can need the client's sign-in or a login (mcpraft upstreams set NAME --login personal)"
		case err != nil:
			doubt = "cannot check whether its server uses OAuth: " + err.Error()
		}
	}
	return doubt
}

// isMetadata reports whether address has OAuth metadata. It returns no error if the server cannot be reached
// at all, because the test then fails.
func isMetadata(ctx context.Context, address string) (bool, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return false, nil
	}
	request.Header = http.Header{"Accept": {"application/json"}, "User-Agent": {"mcpraft"}}
	client := http.Client{Transport: &http.Transport{DialContext: netdial.Dialer{}.DialContext, Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true}}
	response, err := client.Do(request)
	if e, ok := errors.AsType[*net.OpError](err); err != nil && ctx.Err() != nil && (!ok || e.Op != "dial") {
		return false, fmt.Errorf("no response within %v", metadataTimeout)
	} else if err != nil {
		return false, nil
	}
	defer response.Body.Close()
	switch status := response.StatusCode; {
	case slices.Contains([]int{http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout}, status):
		return false, fmt.Errorf("HTTP %d", status)
	case strings.Contains(response.Header.Get("WWW-Authenticate"), "resource_metadata"):
		return true, nil
	case status != http.StatusOK || strings.Contains(response.Header.Get("Content-Type"), "event-stream"):
		return false, nil
	}
	var document map[string]any
	_ = json.NewDecoder(io.LimitReader(response.Body, maxMetadataBytes)).Decode(&document) // other content is no metadata
	return document["resource"] != nil || document["authorization_servers"] != nil || document["authorization_endpoint"] != nil, nil
}
