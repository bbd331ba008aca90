package useraccount

import (
	"cmp"
	"slices"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/oauth"
	"github.com/mcpraft/mcpraft/internal/text/redact"
	"github.com/mcpraft/mcpraft/server/upstreams/sealedurl"
)

// CheckPinned returns an error if u would send the tokens of c to an origin that c does not list.
func CheckPinned(u *record.Upstream, c *record.Credential) *fault.Error {
	if origin := c.Login.Unpinned(u); origin != "" {
		return errMoved(u, c, origin)
	}
	return nil
}

func errMoved(u *record.Upstream, c *record.Credential, to string) *fault.Error {
	flag := "--login " + modeOf(c)
	switch {
	case c.UsesIDJAG():
		flag += flags("client-id", c.ClientID) + " --client-secret-file FILE"
	case c.Basic:
		flag = "--personal-key basic"
	case len(c.Query) > 0:
		flag = "--personal-key " + c.SentIn()
	case c.Kind == record.CredentialKey && u.Transport == record.TransportStdio:
		flag = "--personal-key env"
	case c.Kind == record.CredentialKey:
		flag = "--personal-key " + cmp.Or(c.Header, "Authorization")
	}
	return fault.New(fault.Invalid, "upstream %q cannot use credential %q: its accounts were not connected for %s", u.Alias, c.Name, to).
		WithHint("to move the upstream, which disconnects all accounts, run: mcpraft upstreams set %s --url URL %s", u.Alias, flag)
}

// CheckPaths returns an error if saving u would send the tokens of c to another server on a pinned
// origin. A new path must be covered by the resource of c, unless nothing ties c to a path yet.
// connected reports whether c has connections.
//
// unverified is set if c has connections but no upstream, and its resource does not cover u. Nothing
// then shows for which path the accounts were connected.
func CheckPaths(view *fsm.View, keys sealedurl.Keys, u *record.Upstream, c *record.Credential, connected bool) (unverified bool, err error) {
	if u.Transport == record.TransportStdio {
		return false, nil
	}
	var inUse []string
	moves := false
	for other, err := range view.Upstreams(0, "") {
		if err != nil {
			return false, err
		}
		moves = moves || other.Alias == u.Alias
		if other.Credential == c.Name && c.Login.Unpinned(&other) == "" {
			if err := sealedurl.Open(keys, &other); err != nil {
				return false, err
			}
			inUse = append(inUse, other.URLs()...)
		}
	}
	urls := append([]string{u.URL}, u.FallbackURLs...)
	covered := func(url string) bool { return oauth.Covers(c.Resource, url) }
	for _, url := range oauth.Uncovered(c.Resource, inUse, urls) {
		otherResource := slices.ContainsFunc(inUse, covered) || oauth.SameOrigin(c.Resource, url) && (connected || slices.ContainsFunc(urls, covered))
		switch {
		case otherResource && (c.Kind == record.CredentialExchange && !c.UsesIDJAG() || covered(u.URL)):
			return false, fault.New(fault.Invalid, "upstream %q cannot use credential %q: its tokens are for the resource %s, not for %s", u.Alias, c.Name, redact.URL(c.Resource), redact.URL(url)).
				WithHint("pass a --resource that covers every URL of the upstream")
		case otherResource, connected && len(inUse) > 0:
			e := errMoved(u, c, redact.URL(url))
			if !moves {
				e.Hint = "give the upstream its own accounts: replace --credential with --login or --personal-key"
			}
			return false, e
		}
		unverified = connected && !slices.ContainsFunc(urls, covered)
	}
	return unverified, nil
}
