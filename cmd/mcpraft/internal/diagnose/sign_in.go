package diagnose

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/config"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/oauth"
	"github.com/mcpraft/mcpraft/server/identity/auth"
)

// checkSignIn tests the gateway's clients at the identity providers, and lists their redirect URIs. It
// returns no section if users cannot sign in.
func checkSignIn(ctx context.Context, a *cli.App, c *config.Config, offline, running bool) []*Section {
	issuers, _ := c.AuthIssuers() // checkCertificates reports unreadable files
	e := &Section{Name: "sign-in"}
	for _, i := range issuers {
		if i.Login.ClientID == "" {
			continue
		}
		e.OK("client %s at issuer %s needs the redirect URI %s/connections/-/callback", i.Login.ClientID, i.Name, c.PublicURL())
		e.OK("for the console, it also needs %s/console/callback, and the same for every other address of the console", consoleOrigin(c))
		if !offline {
			checkIssuer(ctx, e, c, i)
		}
	}
	if len(c.Auth.SignIn.Issuers) > 0 && running && !offline {
		checkPublicURL(ctx, e, a, nil, c.PublicURL(), true)
	}
	if len(e.Findings) == 0 {
		return nil
	}
	return []*Section{e}
}

// checkTokenFiles reports the expiry of the platform's tokens, which files holds by configuration key.
func checkTokenFiles(e *Section, files map[string]string) {
	for _, key := range slices.Sorted(maps.Keys(files)) {
		switch at, err := oauth.TokenFile(files[key]).Expiry(); {
		case err != nil:
			e.fail("use the path at which the platform mounts its token", "%s: %v", key, err)
		case time.Now().After(at):
			e.fail("check that the platform replaces "+files[key]+"; Kubernetes does not update a copy or a subPath mount", "the token of %s expired at %s", key, at.UTC().Format(time.RFC3339))
		default:
			e.OK("%s: valid until %s", key, at.UTC().Format(time.RFC3339))
		}
	}
}

func consoleOrigin(c *config.Config) string {
	if c.Listen.Admin.TLS == "" {
		return "http://" + c.AdminAddr()
	}
	return "https://" + c.AdminAddr()
}

func checkIssuer(ctx context.Context, e *Section, c *config.Config, i auth.Issuer) {
	warnings, err := auth.CheckLoginAt(ctx, i, c.PublicURL())
	signIn := slices.Contains(c.Auth.SignIn.Issuers, i.Name)
	switch {
	case err != nil && signIn && fault.As(err).Details[oauth.DetailInconclusive] == "":
		e.fail(adviceFor(err), "%s", fault.As(err).Error())
		e.needs(fault.StepOf(err))
	case err != nil: // only browsers depend on it, or it may work
		e.warn(adviceFor(err), "%s", fault.As(err).Error())
		e.needs(fault.StepOf(err))
	default:
		e.OK("issuer %s responds, and does not reject the client", i.Name)
	}
	if !signIn {
		return
	}
	for _, warning := range warnings {
		e.warn(warning.Fix, "issuer %s: %s", i.Name, warning.Text)
		e.needs(fault.StepConfigure)
	}
}

func adviceFor(err error) string {
	if fault.Of(err) == fault.Unauthenticated {
		return fault.As(err).Hint
	}
	return "check that the issuer's URL is exact, and that this machine can reach it"
}
