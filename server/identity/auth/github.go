package auth

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/oauth"
)

// GitHub has OAuth but no OpenID Connect. This file builds the claims of an ID token from its API.

const (
	gitHubURL      = "https://github.com"
	gitHubPageSize = 100
	gitHubPages    = 10 // of organizations, and of teams

	gitHubRevokeWait = 3 * time.Second
)

// IsGitHub reports whether i is GitHub or GitHub Enterprise Server.
func (i *Issuer) IsGitHub() bool { return i.GitHub || strings.TrimSuffix(i.Issuer, "/") == gitHubURL }

// IsOpenToAll reports whether anyone can create an account at i.
func (i *Issuer) IsOpenToAll() bool { return i.IsGitHub() || oauth.IsGoogle(i.Issuer) }

func gitHubServer(issuer string) *oauth.Server {
	base := strings.TrimSuffix(issuer, "/") + "/login/oauth" // also the iss parameter of its responses
	return &oauth.Server{Issuer: base, AuthorizeURL: base + "/authorize", TokenURL: base + "/access_token"}
}

// gitHubClaims returns the claims sub (the numeric user ID), login and groups. The groups have the
// forms ORGANIZATION and ORGANIZATION/TEAM, in lowercase.
func (v *verifier) gitHubClaims(ctx context.Context, accessToken string) (claims, error) {
	var user struct {
		ID    int64  `json:"id"`
		Login string `json:"login"`
		Name  string `json:"name"`
	}
	if err := v.gitHubGet(ctx, "/user", accessToken, &user); err != nil {
		return nil, err
	}
	if user.ID <= 0 {
		return nil, fault.New(fault.Unavailable, "%s did not return a user ID", v.c.Name)
	}
	groups := []string{}
	for _, path := range []string{"/user/orgs", "/user/teams"} {
		for page, full := 1, true; full && page <= gitHubPages; page++ {
			var items []gitHubGroup
			if err := v.gitHubGet(ctx, fmt.Sprintf("%s?per_page=%d&page=%d", path, gitHubPageSize, page), accessToken, &items); err != nil {
				return nil, err
			}
			for _, item := range items {
				groups = append(groups, item.name())
			}
			if full = len(items) == gitHubPageSize; full && page == gitHubPages {
				groups = append(groups, record.UnknownGroups)
			}
		}
	}
	c := make(claims)
	c.set("sub", strconv.FormatInt(user.ID, 10))
	c.set("login", user.Login)
	c.set("name", user.Name)
	c.set("groups", groups)
	return c, nil
}

// A gitHubGroup is an organization or a team.
type gitHubGroup struct {
	Login        string `json:"login"`
	Slug         string `json:"slug"`
	Organization struct {
		Login string `json:"login"`
	} `json:"organization"`
}

func (g gitHubGroup) name() string {
	if g.Slug != "" {
		return strings.ToLower(g.Organization.Login + "/" + g.Slug)
	}
	return strings.ToLower(g.Login)
}

func (v *verifier) gitHubAPI() string {
	if base := strings.TrimSuffix(v.c.Issuer, "/"); base != gitHubURL {
		return base + "/api/v3"
	}
	return "https://api.github.com"
}

// gitHubRevoke revokes one access token. The user's other tokens stay valid.
func (v *verifier) gitHubRevoke(ctx context.Context, accessToken string) error {
	ctx, cancel := context.WithTimeout(ctx, gitHubRevokeWait)
	defer cancel()
	body, _ := json.Marshal(map[string]string{"access_token": accessToken}) // strings always encode
	r, err := http.NewRequestWithContext(ctx, http.MethodDelete, v.gitHubAPI()+"/applications/"+url.PathEscape(v.c.Login.ClientID)+"/token", bytes.NewReader(body))
	if err != nil {
		return err
	}
	r.Header = http.Header{"Content-Type": {"application/json"}, "User-Agent": {"mcpraft"}}
	r.SetBasicAuth(v.c.Login.ClientID, v.c.Login.Secret)
	res, err := v.idp.http.Do(r)
	if err != nil {
		return oauth.Reason(err)
	}
	defer res.Body.Close()
	if res.StatusCode/100 != 2 {
		return fmt.Errorf("GitHub responded with HTTP %d", res.StatusCode)
	}
	return nil
}

// DiscardTokens disposes of the tokens of a login at the named issuer that the gateway does not store.
// GitHub retains ten tokens per user, app and scope, so they would displace the stored token.
func (a *Auth) DiscardTokens(ctx context.Context, issuer string, id Identity) {
	if v, err := a.loginAt(issuer); err == nil && v.c.IsGitHub() && id.Tokens.Access != "" {
		if err := v.gitHubRevoke(ctx, id.Tokens.Access); err != nil {
			a.log.Warn("cannot revoke an unused token", "issuer", issuer, "error", err)
		}
	}
}

func (v *verifier) gitHubGet(ctx context.Context, path, accessToken string, result any) error {
	switch status, err := oauth.GetAs(ctx, v.idp.http, v.gitHubAPI()+path, accessToken, result); {
	case status == http.StatusUnauthorized: // 403 can be a rate limit
		return fault.New(fault.Unauthenticated, "%s no longer accepts the user's token", v.c.Name)
	case err != nil:
		return fault.New(fault.Unavailable, "cannot read the user's account at %s: %v", v.c.Name, err).WithHint("try again")
	}
	return nil
}
