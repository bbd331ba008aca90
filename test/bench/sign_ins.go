package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"regexp"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/oauth2"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/kit/oauthtest"
)

const (
	signInUsers    = 64
	signInRedirect = "http://127.0.0.1:1/callback"
)

// signInConfig replaces the start of auth.issuers in benchConfig.
const signInConfig = `  public_url: %s
  sign_in: {issuers: [corp]}
  issuers: {corp: {issuer: "%s", login: {client_id: gateway, client_secret_file: %s}}, `

var csrfField = regexp.MustCompile(`name="csrf" value="([^"]+)"`)

// A signInBench is a cluster that is an authorization server, with one registered client.
type signInBench struct {
	*loginBench
	clientID string
}

// benchSignIns measures calls with the gateway's own tokens, refreshes, and anonymous requests.
func benchSignIns(ctx context.Context, o options) error {
	provider, web := startProvider()
	provider.SetClient("gateway", benchKey)
	defer web.Close()
	o.signInAt = web.URL
	return withLogins(ctx, o, nodes, func(l *loginBench) (err error) {
		b := &signInBench{loginBench: l}
		if b.clientID, err = b.register(ctx, 0); err != nil {
			return err
		}
		if err := b.measureAnonymous(ctx); err != nil {
			return err
		}
		tokens := make([]oauth2.Token, signInUsers)
		err = forUsers(ctx, signInUsers, 0, func(ctx context.Context, i int) (err error) {
			tokens[i], err = b.signIn(ctx, provider, fmt.Sprint("user-", i))
			return err
		})
		if err != nil {
			return err
		}
		return cmp.Or(b.measureCalls(ctx, tokens), b.measureRefreshes(ctx, tokens))
	})
}

// send sends a request to a node, and returns the body of a successful response.
func (b *signInBench) send(ctx context.Context, client *http.Client, node int, path, contentType, body string) (*http.Response, []byte, error) {
	method := map[bool]string{true: http.MethodGet, false: http.MethodPost}[contentType == ""]
	r, err := http.NewRequestWithContext(ctx, method, b.o.origin(b.addrs[node%len(b.addrs)])+path, strings.NewReader(body))
	if err != nil {
		return nil, nil, err
	}
	r.Header.Set("Content-Type", contentType)
	res, err := client.Do(r)
	if err != nil {
		return nil, nil, err
	}
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	if err == nil && res.StatusCode >= http.StatusBadRequest {
		err = fmt.Errorf("%.40s: status %d: %.300s", path, res.StatusCode, text)
	}
	return res, text, err
}

func (b *signInBench) register(ctx context.Context, i int) (id string, err error) {
	_, text, err := b.send(ctx, b.client, i, "/register", "application/json", fmt.Sprintf(`{"client_name":"client %d","redirect_uris":[%q]}`, i, signInRedirect))
	var registered struct {
		ID string `json:"client_id"`
	}
	if err == nil {
		err = json.Unmarshal(text, &registered)
	}
	return registered.ID, err
}

func authorizePath(clientID, verifier string) string {
	flow := oauth2.Config{ClientID: clientID, RedirectURL: signInRedirect, Endpoint: oauth2.Endpoint{AuthURL: "/authorize"}}
	return flow.AuthCodeURL("state", oauth2.S256ChallengeOption(verifier))
}

func (b *signInBench) requestToken(ctx context.Context, node int, form url.Values) (token oauth2.Token, err error) {
	form.Set("client_id", b.clientID)
	_, text, err := b.send(ctx, b.client, node, "/token", "application/x-www-form-urlencoded", form.Encode())
	if err == nil {
		err = json.Unmarshal(text, &token)
	}
	return token, err
}

// signIn acts as a user's browser and client.
func (b *signInBench) signIn(ctx context.Context, provider *oauthtest.Provider, user string) (none oauth2.Token, err error) {
	jar, _ := cookiejar.New(nil) // never fails
	browser := &http.Client{Jar: jar, Transport: b.client.Transport, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	verifier := oauth2.GenerateVerifier()
	path := authorizePath(b.clientID, verifier) + "&resource=" + url.QueryEscape(b.o.origin(b.addrs[0])+b.url)
	_, page, err := b.send(ctx, browser, 0, path, "", "")
	if err != nil {
		return none, err
	}
	res, _, err := b.send(ctx, browser, 0, path, "application/x-www-form-urlencoded", "issuer=corp&csrf="+string(csrfField.FindSubmatch(page)[1]))
	if err != nil {
		return none, err
	}
	back, err := provider.Authorize(res.Header.Get("Location"), user)
	if err == nil {
		res, _, err = b.send(ctx, browser, 0, back.RequestURI(), "", "")
	}
	if err == nil {
		back, err = res.Location()
	}
	if err != nil {
		return none, err
	}
	return b.requestToken(ctx, 0, url.Values{"grant_type": {"authorization_code"}, "code": {back.Query().Get("code")}, "code_verifier": {verifier}})
}

func (b *signInBench) measureCalls(ctx context.Context, tokens []oauth2.Token) error {
	var access []string
	for _, token := range tokens {
		access = append(access, token.AccessToken)
	}
	samples := make(map[bool][]sample)
	for round := range 2 * b.o.rounds {
		l, signedIn := b.load(b.o, "call-native", signInUsers), round%4 == 0 || round%4 == 3
		if signedIn {
			l.token = strings.Join(access, " ")
		}
		s, _, err := b.measure(ctx, "native", l)
		if err != nil {
			return err
		}
		samples[signedIn] = append(samples[signedIn], s)
	}
	ours, theirs := samples[true], samples[false]
	line{
		Bench: "sign-ins-calls", Ours: median(ours, rates), Theirs: median(theirs, rates), Unit: "calls/s",
		CPU: median(ours, nodesCPU), TheirsCPU: median(theirs, nodesCPU), Conns: signInUsers, Nodes: nodes,
		Conditions: fmt.Sprintf("the gateway's tokens against JWTs; medians of %d rounds of %v; %s", b.o.rounds, b.o.duration, machine()),
	}.print()
	return nil
}

// measureRefreshes has each user refresh continuously, at one node after another.
func (b *signInBench) measureRefreshes(ctx context.Context, tokens []oauth2.Token) error {
	const period = 10 * time.Second
	var refreshes atomic.Int64
	began := time.Now()
	err := forUsers(ctx, len(tokens), 0, func(ctx context.Context, i int) (err error) {
		for node := i; err == nil && time.Since(began) < period; node++ {
			tokens[i], err = b.requestToken(ctx, node, url.Values{"grant_type": {"refresh_token"}, "refresh_token": {tokens[i].RefreshToken}})
			refreshes.Add(1)
		}
		return err
	})
	if err == nil {
		line{
			Bench: "sign-ins-refresh", Ours: float64(refreshes.Load()) / time.Since(began).Seconds(), Unit: "refreshes/s", Conns: len(tokens), Nodes: nodes,
			Conditions: fmt.Sprintf("one round of %v; %s", period, machine()),
		}.print()
	}
	return err
}

// measureAnonymous registers clients at one node and opens their consent pages. It compares the
// node's memory after all of them with its memory after a tenth.
func (b *signInBench) measureAnonymous(ctx context.Context) error {
	const clients = 100_000
	admin, err := b.administrator()
	if err != nil {
		return err
	}
	defer admin.Close()
	before, _, err := admin.Digest(ctx, new(adminapi.DigestRequest))
	var resident [2]float64
	for step, n := range []int{clients / 10, clients - clients/10} {
		err = cmp.Or(err, forUsers(ctx, n, 0, func(ctx context.Context, i int) error {
			id, err := b.register(ctx, (step*clients+i)*len(b.addrs))
			if err == nil {
				_, _, err = b.send(ctx, b.client, 0, authorizePath(id, "verifier"), "", "")
			}
			return err
		}))
		if err == nil {
			resident[step], err = residentMiB(b.nodes[0], "RssAnon")
		}
	}
	after, _, digestErr := admin.Digest(ctx, new(adminapi.DigestRequest))
	if err = cmp.Or(err, digestErr); err == nil {
		line{
			Bench: "sign-ins-anonymous", Ours: resident[1], Theirs: resident[0], Unit: "MiB", Nodes: nodes,
			Conditions: fmt.Sprintf("after %d registrations and consent pages, against a tenth; %d log entries; %s", clients, after.Index-before.Index, machine()),
		}.print()
	}
	return err
}
