package stdiobridge

import (
	"context"
	"crypto/tls"
	"errors"
	"math/rand/v2"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/mcpclient"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// addressCache discovers and caches the endpoint's addresses.
type addressCache struct {
	find         func(ctx context.Context) ([]string, error)
	token        string
	currentToken func() string // nil means token
	process      string        // see HTTP.Process
	roots        *tls.Config
	dial         func(ctx context.Context, addr string) (net.Conn, error) // nil means the default dialer

	mu       sync.Mutex
	endpoint *mcpclient.Endpoint // nil until discovered
}

// at returns the endpoint, discovering its addresses if necessary.
func (p *addressCache) at(ctx context.Context) (*mcpclient.Endpoint, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.endpoint != nil {
		return p.endpoint, nil
	}
	urls, err := p.find(ctx)
	if err != nil {
		return nil, err
	}
	if len(urls) == 0 {
		return nil, fault.New(fault.Unreachable, "no node has an MCP port that can be reached from here")
	}
	p.endpoint = mcpclient.NewDialedEndpoint(urls, p.token, p.roots, p.dial).WithCurrentToken(p.currentToken)
	return p.endpoint, nil
}

// invalidate makes the next request discover the addresses again.
func (p *addressCache) invalidate(old *mcpclient.Endpoint) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.endpoint == old && old != nil {
		p.endpoint = nil
		old.Close()
	}
}

func (p *addressCache) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.endpoint != nil {
		p.endpoint.Close()
	}
}

// A retryState tracks the attempts to send one request. Retries stop after retryTimeout.
type retryState struct {
	addresses *addressCache
	until     time.Time
	backoff   wait.Backoff
	once      bool // the request must not run twice
}

func (p *addressCache) sending() *retryState {
	return &retryState{addresses: p, until: time.Now().Add(retryTimeout), backoff: wait.Backoff{Min: firstWait, Max: longestWait}}
}

// send returns the response of the first node that accepts a request. It skips nodes that are
// unreachable, or whose own error states that they did not execute the request.
func (s *retryState) send(ctx context.Context, method string, header http.Header, body []byte) (*http.Response, error) {
	if process := s.addresses.process; process != "" {
		header.Set(mcp.HeaderProcess, process)
	}
	check := mcpclient.Checked
	if s.once {
		check = mcpclient.CheckedCall
	}
	for {
		endpoint, err := s.addresses.at(ctx)
		if err == nil {
			url := endpoint.URL()
			var resp *http.Response
			if resp, err = endpoint.Send(ctx, method, header, body); err == nil {
				resp, err = check(resp)
			}
			if err == nil {
				return resp, nil
			}
			switch refusal := rejectionOf(err); {
			case fromProxy(err):
				endpoint.Next(url) // for the next request
				return nil, err
			case refusal != nil && refusal.Status == http.StatusServiceUnavailable && !isDisabled(refusal):
				endpoint.Next(url) // not executed, so another node can take it
			case refusal == nil && fault.Of(err) == fault.Unreachable:
				s.addresses.invalidate(endpoint)
			default:
				return nil, err
			}
		}
		if !s.shouldRetry(ctx, err) {
			return nil, orEnded(ctx, err)
		}
	}
}

// rejectionOf returns the node's rejection in err, or nil.
func rejectionOf(err error) *mcpclient.Refusal {
	refusal, _ := errors.AsType[*mcpclient.Refusal](err)
	return refusal
}

// fromProxy reports whether err is the unknown outcome for a response that no node has sent.
func fromProxy(err error) bool {
	return isOutcomeUnknown(err) && fault.As(err).Details[mcpclient.DetailStatus] != ""
}

// isDisabled reports whether r is the rejection for a disabled upstream, which every node would repeat.
func isDisabled(r *mcpclient.Refusal) bool {
	return r.Answer != nil && string(mcp.Field(r.Answer.Data, "details", "state")) == `"disabled"`
}

// shouldRetry reports whether to retry after err, and waits before returning true.
func (s *retryState) shouldRetry(ctx context.Context, err error) bool {
	return fault.Of(err).Retryable() && s.pause(ctx)
}

// pause waits with exponential backoff and reports whether another attempt is allowed.
func (s *retryState) pause(ctx context.Context) bool {
	delay := s.backoff.Next()
	delay = delay/2 + rand.N(delay) // jitter, so that bridges do not all retry together
	return time.Now().Add(delay).Before(s.until) && wait.Sleep(ctx, delay) == nil
}

func orEnded(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// onlyReads reports whether method is safe to execute twice, because it is read-only or idempotent.
func onlyReads(method string) bool {
	switch method {
	case mcp.Initialize, mcp.Ping, mcp.Discover, mcp.SubscriptionsListen, mcp.ToolsList, mcp.ResourcesList, mcp.TemplatesList,
		mcp.ResourcesRead, mcp.ResourcesSub, mcp.ResourcesUnsub, mcp.PromptsList, mcp.PromptsGet, mcp.Complete, mcp.SetLevel,
		mcp.SkillsList, mcp.SkillsGet, mcp.TasksGet, mcp.TasksList, mcp.TasksResult:
		return true
	default:
		return false
	}
}

// unknown returns the error for a call whose response was lost with its node.
func unknown(method string) error {
	return fault.New(fault.OutcomeUnknown, "the connection to the node handling this %s was lost before the response arrived; the request may have been executed", method).
		WithHint("the request was not retried: check whether it took effect before you retry")
}
