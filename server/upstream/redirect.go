package upstream

import (
	"errors"
	"net/url"
)

// errRedirect reports a redirect that was not followed.
var errRedirect = errors.New("redirected elsewhere")

// redirected returns the target of a 307 or 308 response if it has the same origin. Messages never
// go to a host other than the registered host, because they carry credentials.
func redirected(from *url.URL, res *response) (*url.URL, error) {
	location := res.header.Get("Location")
	if len(location) > maxLocationLength {
		return nil, errRedirect
	}
	to, err := from.Parse(location)
	if err != nil || location == "" || to.User != nil {
		return nil, errRedirect
	}
	if res.from.unalias(to); !sameOrigin(from, to) {
		return nil, errRedirect
	}
	return to, nil
}
