package oauth

import (
	"context"
	"errors"
	"net/http"
	"net/url"
)

// AdminCheckPath is where the gateway's MCP port reports whether URLs belong to its admin API. The
// query has one parameter url for each. With the parameter mcp instead, it checks MCP addresses.
const AdminCheckPath = "/connections/-/admin-api"

// An AdminCheck is the response at AdminCheckPath.
type AdminCheck struct {
	Checked bool   `json:"checked"`           // distinguishes the response from the JSON of a proxy
	Unknown string `json:"unknown,omitempty"` // the first URL that is not an admin address
	Use     string `json:"use,omitempty"`     // an admin address; set together with Unknown
}

// CheckAdminURLs asks the gateway at server whether urls belong to its admin API. known is false if
// server is not a gateway, or a proxy hides the route.
func CheckAdminURLs(ctx context.Context, client *http.Client, server string, urls []string) (c AdminCheck, known bool, err error) {
	return checkURLs(ctx, client, server, url.Values{"url": urls})
}

// CheckMCPURLs is like CheckAdminURLs for the gateway's MCP addresses.
func CheckMCPURLs(ctx context.Context, client *http.Client, server string, urls []string) (c AdminCheck, known bool, err error) {
	return checkURLs(ctx, client, server, url.Values{"mcp": urls})
}

func checkURLs(ctx context.Context, client *http.Client, server string, query url.Values) (c AdminCheck, known bool, err error) {
	err = fetchJSON(ctx, client, server+AdminCheckPath+"?"+query.Encode(), &c)
	if errors.Is(err, errNoDocument) {
		return AdminCheck{}, false, nil
	}
	return c, err == nil && c.Checked, err
}
