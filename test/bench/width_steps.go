package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"sync"
	"time"
)

// inOrder returns a step that runs several steps in order.
func inOrder(list ...widthStep) widthStep {
	return func(ctx context.Context, n *widthNode) (err error) {
		for i := 0; i < len(list) && err == nil; i++ {
			err = list[i](ctx, n)
		}
		return err
	}
}

// command returns a step that runs the CLI. Arguments cannot contain spaces, and {N} stands for a new number. The
// output must contain want. If want is empty, the command must succeed.
func command(line, want string) widthStep {
	return func(ctx context.Context, n *widthNode) error {
		return n.run(ctx, "", want, strings.Fields(strings.ReplaceAll(line, "{N}", fmt.Sprint(n.next())))...)
	}
}

// do sends a request, and returns the header and the body of a successful response.
func (n *widthNode) do(ctx context.Context, method, address, token, body string, header http.Header) (http.Header, []byte, error) {
	r, err := http.NewRequestWithContext(ctx, method, "http://"+address, strings.NewReader(body))
	if err != nil {
		return nil, nil, err
	}
	if header != nil {
		r.Header = header
	}
	r.Header.Set("Authorization", "Bearer "+token)
	r.Header.Set("Content-Type", "application/json")
	res, err := n.client.Do(r)
	if err != nil {
		return nil, nil, err
	}
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	if err == nil && res.StatusCode >= http.StatusMultipleChoices {
		err = fmt.Errorf("%s %s: %s %.400s", method, address, res.Status, text)
	}
	return res.Header, text, err
}

// adminGet returns a step that reads a path of the admin port.
func adminGet(path, want string) widthStep {
	return func(ctx context.Context, n *widthNode) error {
		_, text, err := n.do(ctx, http.MethodGet, n.admins[0]+path, benchAdmin, "", nil)
		return expect(text, err, want)
	}
}

// userGet returns a step that reads a path of the MCP port.
func userGet(path, want string) widthStep {
	return func(ctx context.Context, n *widthNode) error {
		_, text, err := n.do(ctx, http.MethodGet, n.addrs[0]+path, signed(benchKey, fullUser), "", nil)
		return expect(text, err, want)
	}
}

func (n *widthNode) scim(ctx context.Context, method, path, body string) ([]byte, error) {
	_, text, err := n.do(ctx, method, n.addrs[0]+"/scim/bench/v2"+path, benchKey, body, nil)
	return text, err
}

// scimSearch returns a step that finds exactly one resource.
func scimSearch(endpoint, filter string) widthStep {
	return func(ctx context.Context, n *widthNode) error {
		text, err := n.scim(ctx, http.MethodGet, endpoint+"?filter="+url.QueryEscape(filter), "")
		return expect(text, err, `"totalResults":1}`)
	}
}

// A widthSession is an MCP session of a user.
type widthSession struct {
	node            *widthNode
	path, token, id string
	lastID          int
}

func (n *widthNode) open(ctx context.Context, user, path string) (*widthSession, error) {
	s := &widthSession{node: n, path: path, token: signed(benchKey, user)}
	header, text, err := s.send(ctx, rpcRequest(0, "initialize", initializeParams))
	if err := expect(text, err, `"serverInfo"`); err != nil {
		return nil, err
	}
	s.id = header.Get("Mcp-Session-Id")
	_, _, err = s.send(ctx, initialized)
	return s, err
}

func (s *widthSession) send(ctx context.Context, body string) (http.Header, []byte, error) {
	header := http.Header{"Accept": {clientAccept}}
	if s.id != "" {
		header["Mcp-Session-Id"], header["Mcp-Protocol-Version"] = []string{s.id}, []string{clientVersion}
	}
	return s.node.do(ctx, http.MethodPost, s.node.addrs[0]+s.path, s.token, body, header)
}

// request returns the response to a request, which must contain want.
func (s *widthSession) request(ctx context.Context, method, params, want string) ([]byte, error) {
	s.lastID++
	_, text, err := s.send(ctx, rpcRequest(s.lastID, method, params))
	return text, expect(text, err, want)
}

var nextCursor = regexp.MustCompile(`"nextCursor":("[^"]+")`)

// sessionRequest returns a step that sends a request in a lasting session, and follows the cursor of a list. params
// returns the members of the parameters for a size.
func sessionRequest(user, path, method string, params func(scale int) string, want string) widthStep {
	var bySize sync.Map
	return func(ctx context.Context, n *widthNode) (err error) {
		s := n.sessions[user+path]
		if s == nil {
			if s, err = n.open(ctx, user, path); err != nil {
				return err
			}
			n.sessions[user+path] = s
		}
		members, known := bySize.Load(n.scale)
		if !known {
			members, _ = bySize.LoadOrStore(n.scale, params(n.scale))
		}
		for {
			text, err := s.request(ctx, method, members.(string), want)
			next := nextCursor.FindSubmatch(text[max(0, len(text)-500):])
			if err != nil || next == nil {
				return err
			}
			members = `"cursor":` + string(next[1])
		}
	}
}

func listOf(user, path, kind string) widthStep {
	return sessionRequest(user, path, kind+"/list", func(int) string { return "" }, `"name"`)
}

func smallCall(user, path, tool, arguments, want string) widthStep {
	return sessionRequest(user, path, "tools/call", func(int) string { return callParams(tool, arguments) }, want)
}

func resultParams(tool string, scale int) string {
	return callParams(tool, fmt.Sprintf(`{"size":%d}`, usualResult*scale))
}

// sizedResult returns a step that calls a tool whose result grows with the size.
func sizedResult(tool, want string) widthStep {
	return sessionRequest(fullUser, "/mcp", "tools/call", func(scale int) string { return resultParams(tool, scale) }, want)
}

// sizedArgument returns a step that calls a tool with an argument that grows with the size.
func sizedArgument(tool string) widthStep {
	return sessionRequest(fullUser, "/mcp", "tools/call", func(scale int) string {
		return callParams(tool, encoded(object{"rows": issues(usualArgument * scale)}))
	}, anIssue)
}

// anIssue is a part of every result of widthServers.
const anIssue = "tracker.example"

// firstList lists the tools of a user who has no session yet, and whose permissions no other user has.
func firstList(ctx context.Context, n *widthNode) error {
	s, err := n.open(ctx, fmt.Sprint("user-", 1+n.next()%(usualGrants*n.scale)), "/mcp")
	if err == nil {
		_, err = s.request(ctx, "tools/list", "", `"name"`)
	}
	return err
}

// bridgedResults reads ten large results through mcpraft stdio.
func bridgedResults(ctx context.Context, n *widthNode) error {
	lines := []string{rpcRequest(0, "initialize", initializeParams), initialized}
	for id := range 10 {
		lines = append(lines, rpcRequest(id+1, "tools/call", resultParams("plain__get_issue", n.scale)))
	}
	return n.run(ctx, strings.Join(lines, "\n")+"\n", anIssue, "stdio")
}

func signInOnce(ctx context.Context, n *widthNode) (err error) {
	if n.clientID == "" {
		n.clientID, err = n.register(ctx, 0)
	}
	if err == nil {
		n.token, err = n.signIn(ctx, n.provider, "ann")
	}
	return err
}

func refreshOnce(ctx context.Context, n *widthNode) (err error) {
	n.token, err = n.requestToken(ctx, 0, url.Values{"grant_type": {"refresh_token"}, "refresh_token": {n.token.RefreshToken}})
	return err
}

func portalPage(path, want string) widthStep {
	return func(ctx context.Context, n *widthNode) error {
		if n.browser == nil {
			n.browser = (&company{signInBench: *n.signInBench}).browser("ann")
		}
		_, page, err := n.send(ctx, n.browser, 0, path, "", "")
		return expect(page, err, want)
	}
}

func consoleGet(path string) widthStep {
	return func(ctx context.Context, n *widthNode) (err error) {
		if n.console == nil {
			if n.console, err = signedIn(ctx, "http://"+n.admins[0], benchAdmin); err != nil {
				return err
			}
		}
		return n.console(path)
	}
}

func idleSecond(ctx context.Context, _ *widthNode) error {
	sleepUntil(ctx, time.Now().Add(time.Second))
	return ctx.Err()
}
