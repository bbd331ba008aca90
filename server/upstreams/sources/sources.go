// Package sources queries MCP registries, and checks the upstreams that were added from them for
// updates. Call [New], and run [Sources.Monitor] on the leader.
package sources

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/outbound"
	"github.com/mcpraft/mcpraft/internal/text/redact"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/upstreams/serverentry"
)

const (
	requestTimeout = 15 * time.Second // includes the wait for a slot
	maxRequests    = 24               // in flight on one node: a search of all sources, and a check
	maxRedirects   = 3
)

// Alarms raises and clears the alarms of a node.
type Alarms interface {
	Raise(name, message string)
	Clear(name string)
}

// Config holds the options of a Sources.
type Config struct {
	Actor      record.Principal      // this node
	Registerer prometheus.Registerer // nil disables metrics
}

// Sources is a node's client for registries. It is safe for concurrent use.
type Sources struct {
	replica    raftnode.Replica
	alarms     Alarms
	credential func(ctx context.Context, name string) (header, value string, err error)

	c       Config
	client  *http.Client
	slots   chan struct{}
	changed chan struct{} // wakes Monitor
	origins *prometheus.GaugeVec
}

// New returns a client. Register its Changed method with the node.
//
// transport must reject addresses that this node is not allowed to connect to. credential returns the
// header that a stored credential holds.
func New(
	replica raftnode.Replica, alarms Alarms, transport http.RoundTripper,
	credential func(ctx context.Context, name string) (header, value string, err error), c Config,
) *Sources {
	return &Sources{
		replica: replica, alarms: alarms, credential: credential,
		c:       c,
		client:  &http.Client{Transport: transport, CheckRedirect: checkRedirect},
		slots:   make(chan struct{}, maxRequests),
		changed: make(chan struct{}, 1),
		origins: promauto.With(c.Registerer).NewGaugeVec(prometheus.GaugeOpts{
			Name: "mcpraft_upstream_origins",
			Help: "Enabled upstreams from registries, by status: current, outdated, deprecated, deleted, altered or unchecked. Only the leader reports it.",
		}, []string{"status"}),
	}
}

// checkRedirect confines a source's credential to the source's origin.
func checkRedirect(next *http.Request, via []*http.Request) error {
	if first := via[0].URL; len(via) > maxRedirects || next.URL.Scheme != first.Scheme || next.URL.Host != first.Host {
		return errors.New("it redirects to another origin, or too often")
	}
	return nil
}

// A Source is a named record.Source.
type Source struct {
	Name string
	record.Source
}

// Enabled returns the enabled sources. The predefined source comes last.
func Enabled(view *fsm.View) (all []Source, err error) {
	official := Source{record.OfficialSource, record.Source{URL: record.OfficialSourceURL}}
	for o, err := range view.Objects(0, record.SourceKind, "") {
		if err != nil {
			return nil, err
		}
		spec, err := o.Decode()
		if err != nil {
			return nil, err
		}
		s := Source{o.Name, *spec.(*record.Source)}
		if s.Name == official.Name {
			official = s
		} else {
			all = append(all, s)
		}
	}
	return slices.DeleteFunc(append(all, official), func(s Source) bool { return s.Disabled }), nil
}

// Find returns the named source among enabled.
func Find(enabled []Source, name string) (Source, error) {
	if i := slices.IndexFunc(enabled, func(s Source) bool { return s.Name == name }); i >= 0 {
		return enabled[i], nil
	}
	return Source{}, fault.New(fault.NotFound, "source %s is disabled or does not exist", name).WithHint("to list the sources, run: mcpraft sources ls")
}

// Latest stands for the latest version of an entry.
const Latest = "latest"

// Entry returns one version of an entry, even if it is deleted, with the source's response. The error
// is fault.Invalid if the source responds with an invalid entry or another entry.
func (s *Sources) Entry(ctx context.Context, from Source, name, version string) (*serverentry.Entry, []byte, error) {
	path := "/" + url.PathEscape(name) + "/versions/" + strings.ReplaceAll(url.PathEscape(version), "+", "%2B")
	if version != Latest {
		path += "?include_deleted=true"
	}
	body, err := s.get(ctx, from, path, serverentry.MaxBytes)
	if errors.Is(err, errNotFound) {
		return nil, nil, fault.New(fault.NotFound, "source %s has no entry %s@%s", from.Name, name, version).
			WithHint("to see its names and latest versions, run: mcpraft search --source %s WORD", from.Name)
	}
	if errors.Is(err, errTooLarge) {
		return nil, nil, fault.New(fault.Invalid, "invalid entry %s@%s: %v", name, version, err).WithHint("report this to the operator of source %s", from.Name)
	}
	if err != nil {
		return nil, nil, failure(from, err)
	}
	if !resemblesEntry(body) {
		return nil, nil, failure(from, errors.New("the response is not a registry entry"))
	}
	e, err := serverentry.Parse(body)
	if err == nil && (e.Name != name || version != Latest && e.Version != version) {
		err = fault.New(fault.Invalid, "source %s returned %s@%s instead of %s@%s", from.Name, e.Name, e.Version, name, version).
			WithHint("check the spelling, or report this to the operator of the source")
	}
	return e, body, err
}

// resemblesEntry distinguishes an entry, valid or not, from an error page that has status 200.
func resemblesEntry(body []byte) bool {
	var members struct{ Server, Name json.RawMessage }
	return json.Unmarshal(body, &members) == nil && (members.Server != nil || members.Name != nil)
}

func failure(from Source, err error) error {
	return fault.New(fault.Unreachable, "cannot query source %s: %s", from.Name, serverentry.Line(redact.Message(err.Error()))).
		WithHint("the nodes send this request; to check the URL and the credential, run: mcpraft sources show %s", from.Name)
}

var (
	errNotFound = errors.New("HTTP 404")
	errTooLarge = errors.New("the response exceeds the limit")
)

// get requests a path below /v0.1/servers. Its errors quote no body, which could repeat the credential.
func (s *Sources) get(ctx context.Context, from Source, path string, limit int) ([]byte, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, requestTimeout, fmt.Errorf("no complete response within %v", requestTimeout))
	defer cancel()
	select {
	case s.slots <- struct{}{}:
		defer func() { <-s.slots }()
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	request, err := s.newRequest(ctx, from, path)
	if err != nil {
		return nil, err
	}
	response, err := s.client.Do(request)
	if err != nil {
		return nil, outbound.Cause(err)
	}
	defer response.Body.Close()
	switch response.StatusCode {
	case http.StatusOK:
	case http.StatusNotFound, http.StatusGone:
		if strings.Contains(response.Header.Get("Content-Type"), "html") {
			return nil, fmt.Errorf("HTTP %d with a web page, which is not a response of a registry", response.StatusCode)
		}
		return nil, errNotFound
	default:
		return nil, fmt.Errorf("HTTP %d", response.StatusCode)
	}
	body, err := io.ReadAll(io.LimitReader(response.Body, int64(limit)+1))
	if len(body) > limit {
		return nil, fmt.Errorf("%w of %d MiB", errTooLarge, limit>>20)
	}
	return body, err
}

func (s *Sources) newRequest(ctx context.Context, from Source, path string) (*http.Request, error) {
	base := from.URL
	for _, suffix := range []string{"/", "/v0.1/servers", "/v0.1"} { // registries document any of these forms
		base = strings.TrimSuffix(base, suffix)
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, base+"/v0.1/servers"+path, nil)
	if err != nil {
		return nil, err
	}
	request.Header.Set("Accept", "application/json")
	request.Header.Set("User-Agent", "mcpraft")
	if from.Credential == "" {
		return request, nil
	}
	names, values, err := s.credential(ctx, from.Credential)
	for _, name := range record.HeaderNames(names) {
		var value string
		value, values, _ = strings.Cut(values, "\n")
		request.Header.Set(name, value)
	}
	return request, err
}
