package portal

import (
	"cmp"
	"context"
	"net/http"
	"regexp"
	"strconv"
	"strings"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/observability/audit"
)

// A Node provides the parts of the portal that are outside the data plane.
type Node interface {
	// Approver returns the approval operations of the holder of credentials.
	Approver(credentials string, q *exchange.Request) Approver
	// ConsoleLink returns the URL of an approval in the console.
	ConsoleLink(id string) string
	// CallsOf returns the recent calls of a user. See audit.Reader.CallsOf.
	CallsOf(ctx context.Context, view *fsm.View, user record.Principal, heldSince record.LogTime) (audit.OwnCalls, error)
	// UpstreamStates returns upstreams with the health that administrators see.
	UpstreamStates(ctx context.Context, view *fsm.View, aliases []string) ([]adminapi.Upstream, error)
	// Files returns the parts that list and download the files of users.
	Files() Files
}

// The tabs of the portal. Each is at /connections/-/TAB, which cannot collide with an upstream's page.
const (
	serversTab   = "servers"
	connectTab   = "connect"
	activityTab  = "activity"
	filesTab     = "files"
	approvalsTab = "approvals"
)

// portalPath matches the pages of the portal, relative to root. A sign-in can return to them.
var portalPath = regexp.MustCompile(`^-/(servers|activity|files(/[a-z0-9-]{1,16})?|connect(/(server|listing)/[\w-]{1,63})?|approvals(/a-\d{1,20})?)$`)

// A portal is the data of portal.html. Exactly one of its last five fields is set.
type portal struct {
	Tab     string
	Awaited []string // IDs of the approvals that wait for the user

	Unconfirmed *unconfirmed // nil unless the user must sign in at the identity provider

	Directory *directory
	Install   *installation
	Activity  *activity
	Files     *folder
	Approvals *approvals
}

// servePortal serves a page whose path matches portalPath.
func (v *visit) servePortal(path string) error {
	if v.c.Node == nil {
		return errNoPage
	}
	if ok, err := v.signedIn(); err != nil {
		return err
	} else if !ok {
		return v.requireSignIn(path)
	}
	tab, item, _ := strings.Cut(strings.TrimPrefix(path, "-/"), "/")
	switch {
	case v.r.Method == http.MethodGet:
		return v.showTab(tab, item)
	case v.r.Method == http.MethodPost && tab == approvalsTab && item != "":
		return v.decide(item)
	}
	return errNoPage
}

func (v *visit) showTab(tab, item string) error {
	p := page{Portal: &portal{Tab: tab}}
	err := v.read(func(view *fsm.View) (err error) {
		p.Portal.Unconfirmed, err = v.unconfirmed(view)
		if err != nil {
			return err
		}
		p.Portal.Awaited, err = v.approver().Awaited(v.r.Context(), view)
		return err
	})
	if err != nil {
		return err
	}
	switch tab {
	case serversTab:
		err = v.fillServers(&p)
	case connectTab:
		err = v.fillConnect(&p, item)
	case activityTab:
		err = v.fillActivity(&p)
	case filesTab:
		err = v.fillFiles(&p, item)
	case approvalsTab:
		err = v.fillApprovals(&p, item)
	}
	if err != nil {
		return err
	}
	if files := p.Portal.Files; files != nil {
		return v.render(files.status, p)
	}
	return v.render(http.StatusOK, p)
}

// A badge shows a status. Tone is a class in style.css, and Icon is a symbol in page.html.
type badge struct{ Text, Tone, Icon string }

// A pager holds the position in a long list. A page number of 0 means that there is no such page.
type pager struct {
	Page, Pages, Previous, Next int
	Query                       string
}

// paginate returns the items of the page that r requests.
func paginate[T any](r *http.Request, items []T, size int) ([]T, pager) {
	wanted, _ := strconv.Atoi(r.FormValue("page")) // anything else selects the first page
	p := pager{Pages: cmp.Or((len(items)+size-1)/size, 1)}
	p.Page = min(max(wanted, 1), p.Pages)
	p.Previous = p.Page - 1
	if p.Page < p.Pages {
		p.Next = p.Page + 1
	}
	return items[p.Previous*size : min(p.Page*size, len(items))], p
}
