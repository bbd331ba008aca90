package listings

import (
	"encoding/base64"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
)

const (
	defaultPage = 30
	maxPage     = 100

	latest = "latest"
)

// cursors encodes the last name of a page. A cursor works on any node, and needs no escaping, which
// VS Code omits.
var cursors = base64.RawURLEncoding

// A query holds the parameters of a request.
type query struct {
	after   string
	limit   int
	search  string // in lowercase
	version string
	since   time.Time
	deleted bool
}

func parseQuery(values url.Values) (q query, err error) {
	q = query{limit: defaultPage, search: strings.ToLower(strings.TrimSpace(values.Get("search")))}
	q.version = restorePlus(values.Get("version"))
	after, err := cursors.DecodeString(values.Get("cursor"))
	if err != nil || len(after) > 0 && !namePattern.Match(after) {
		return q, fault.New(fault.Invalid, "invalid cursor: must be the nextCursor of the previous page")
	}
	q.after = string(after)
	if text := values.Get("limit"); text != "" {
		if q.limit, err = strconv.Atoi(text); err != nil || q.limit < 1 {
			return q, fault.New(fault.Invalid, "invalid limit: must be a number from 1 to %d", maxPage)
		}
		q.limit = min(q.limit, maxPage)
	}
	if text := values.Get("updated_since"); text != "" {
		if q.since, err = time.Parse(time.RFC3339, restorePlus(text)); err != nil {
			return q, fault.New(fault.Invalid, "invalid updated_since: must be a time such as 2026-01-31T12:00:00Z")
		}
		q.deleted = true // a mirror has to learn of deletions
	}
	if text := values.Get("include_deleted"); text != "" {
		include, err := strconv.ParseBool(text)
		if err != nil || q.deleted && !include {
			return q, fault.New(fault.Invalid, "invalid include_deleted: must be true or false, and cannot be false with updated_since")
		}
		q.deleted = include
	}
	return q, nil
}

// restorePlus repairs a version or a time whose plus sign the client did not escape.
func restorePlus(text string) string { return strings.ReplaceAll(text, " ", "+") }

func (q *query) matches(e *Entry) bool {
	return e.RegistryName > q.after &&
		(q.deleted || !e.Deleted()) &&
		(q.version == "" || q.version == latest || q.version == e.Version) &&
		e.updated.Time().After(q.since) &&
		strings.Contains(e.searchText, q.search)
}

// page returns the first matching entries, and the cursor of the next page if there is one.
func (q *query) page(entries []*Entry) (page []*Entry, next string) {
	for _, e := range entries {
		if !q.matches(e) {
			continue
		}
		if len(page) == q.limit {
			return page, cursors.EncodeToString([]byte(page[len(page)-1].RegistryName))
		}
		page = append(page, e)
	}
	return page, ""
}
