package rest

import (
	"regexp"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/internal/text/strictjson"
)

// Reserved names the headers and query parameters that the gateway adds to an upstream's requests,
// such as its credential and its identity header.
type Reserved struct {
	Headers []string
	Query   []string
}

// Has reports whether a server could take the parameter for a reserved parameter.
func (r Reserved) Has(in, name string) bool {
	switch in {
	case InHeader:
		return slices.ContainsFunc(r.Headers, func(h string) bool { return foldHeader(h) == foldHeader(name) })
	case InQuery:
		return slices.ContainsFunc(r.Query, func(q string) bool { return overlaps(q, name) })
	}
	return false
}

// These headers route or frame a request, identify the caller, or override the method or the path.
var (
	forbiddenHeaders = strings.Fields(`host connection keep-alive upgrade te trailer expect http2-settings
		content-length content-type content-encoding transfer-encoding accept-encoding
		authorization cookie forwarded via x-real-ip true-client-ip x-client-ip x-host remote-user
		x-http-method x-http-method-override x-method-override x-http-host-override
		x-original-url x-original-uri x-original-method x-original-host x-rewrite-url`)
	forbiddenPrefixes = strings.Fields(`proxy- x-forwarded- x-auth-request- x-remote- x-webauth- x-envoy-
		mcp- mcpraft- x-mcpraft-`)
)

func isForbiddenHeader(name string) bool {
	name = foldHeader(name)
	return slices.Contains(forbiddenHeaders, name) ||
		slices.ContainsFunc(forbiddenPrefixes, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
}

// methodOverrides are the parameters from which web frameworks take the request's method.
var methodOverrides = Reserved{Query: []string{"_method", "_HttpMethod", "$httpMethod", "x-http-method-override"}}

var (
	headerSeparators = strings.NewReplacer("_", "-", ".", "-")
	keyNesting       = strings.NewReplacer("[]", "", "]", "", "[", ".")
	keySeparators    = strings.NewReplacer(".", "_", " ", "_")
)

// textAfterBracket matches the keys that servers read differently: Express takes [tenant]x for tenant. It
// allows the form lines[0].price.
var textAfterBracket = regexp.MustCompile(`\][^\[.]|\D\]\.[^\[]*\[`)

// foldHeader returns the same string for all headers that CGI maps to one variable.
func foldHeader(name string) string { return headerSeparators.Replace(strings.ToLower(name)) }

// foldKey returns a key of a query or form as a lowercase, dotted path.
func foldKey(key string) string {
	return keyNesting.Replace(strings.TrimLeft(strings.TrimSpace(strictjson.FoldName(key)), "["))
}

// overlaps reports whether a server could take two keys for the same parameter, or one for a part
// of the other. Frameworks ignore case, nest with brackets or dots, or read dots as underscores.
func overlaps(a, b string) bool {
	short, long := foldKey(a), foldKey(b)
	if len(short) > len(long) {
		short, long = long, short
	}
	if len(long) > len(short) && long[len(short)] != '.' {
		return false
	}
	return keySeparators.Replace(short) == keySeparators.Replace(long[:len(short)])
}
