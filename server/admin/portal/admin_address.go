package portal

import (
	"cmp"
	"encoding/json"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// checkAdminAPI denies a sign-in of the CLI unless its token goes to this cluster's admin API.
func (v *visit) checkAdminAPI() error {
	check, ok, err := v.c.SignIns.CheckAdminURLs(v.r.Context(), v.r.URL.Query().Get("admin_api"))
	if ok || err != nil {
		return err
	}
	return fault.New(fault.Forbidden, "the CLI would send your token to %.200s, which is not an admin address of this cluster", cmp.Or(check.Unknown, "an unnamed server")).
		WithStep(fault.StepConfigure).
		WithHint("run mcpraft login --sso --addr %s; an administrator can add other addresses to auth.sign_in.admin_urls", check.Use)
}

// serveAdminCheck serves oauth.AdminCheckPath, which the CLI requests before it opens a browser.
func (v *visit) serveAdminCheck() error {
	if v.c.SignIns == nil {
		return errNoPage
	}
	check, _, err := v.c.SignIns.CheckAdminURLs(v.r.Context(), v.r.URL.Query()["url"]...)
	if urls := v.r.URL.Query()["mcp"]; len(urls) > 0 {
		check, err = v.c.SignIns.CheckMCPURLs(v.r.Context(), urls...)
	}
	if err != nil {
		return err
	}
	check.Checked = true
	v.w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(v.w).Encode(check) // fails only if the client is gone
	return nil
}
