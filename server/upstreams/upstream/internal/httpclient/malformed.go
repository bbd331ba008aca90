package httpclient

import (
	"errors"
	"regexp"
	"slices"
)

// parserError matches the errors with which net/http rejects a response. They have no exported types.
var parserError = regexp.MustCompile(`malformed (HTTP|MIME)|Content-Length|transfer encoding|chunk|trailer key|long trailer|` +
	`line too long|headers exceeded|1xx informational`)

// IsMalformed reports whether err, from a request or its response body, means that the server sent
// invalid HTTP. A response that ends early is not malformed, unless net/http's transport received
// part of a header line.
func IsMalformed(err error) bool {
	own := []error{errLargeHead, errTooManyInformational, errCorruptBody, ErrUpgrade}
	return slices.ContainsFunc(own, func(e error) bool { return errors.Is(err, e) }) || parserError.MatchString(err.Error())
}
