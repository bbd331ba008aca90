package exchange

import (
	"strconv"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/callcause"
)

// Details of an error that a login can resolve. They survive the trip between nodes.
const (
	detailLogin    = "login"
	detailLoginURL = "login_url"
)

// A Login describes why a request did not run: the caller has no account that the upstream accepts.
type Login struct {
	URL      string // where the caller can connect an account; "" if the caller cannot
	Rejected uint64 // record.Connection.Login of the account that does not work; 0 if there is none
}

// Required returns an error with the given message from which LoginOf recovers l. Its kind is never
// fault.Unauthenticated, because clients would blame their token for the gateway.
func (l Login) Required(format string, args ...any) *fault.Error {
	e := fault.New(fault.Precondition, format, args...).WithDetail(detailLogin, strconv.FormatUint(l.Rejected, 10))
	e.WithDetail(callcause.Detail, callcause.LoginRequired)
	if l.URL != "" {
		e.WithDetail(detailLoginURL, l.URL)
	}
	return e
}

// LoginOf reports whether err comes from Login.Required.
func LoginOf(err error) (l Login, ok bool) {
	if err == nil || fault.Of(err) != fault.Precondition {
		return l, false
	}
	details := fault.As(err).Details
	rejected, invalid := strconv.ParseUint(details[detailLogin], 10, 64)
	return Login{URL: details[detailLoginURL], Rejected: rejected}, invalid == nil
}
