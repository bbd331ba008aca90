package record

import "strings"

// IdentifiesCallers reports whether the server receives the identity or the headers of each caller.
func (u *Upstream) IdentifiesCallers() bool {
	return u.IdentityHeader != "" || len(u.ForwardHeaders) > 0
}

func (u *Upstream) validateIdentity(p *problems) {
	if u.IdentifiesCallers() && (u.Transport == TransportStdio || u.Transport == TransportTCP) {
		p.add("transport", "%s has no headers, so it cannot be used with identity_header or forward_headers", u.Transport)
	}
	if u.HeaderCredential != "" {
		p.name("header_credential", u.HeaderCredential, MaxName)
		variables := u.Package != nil && !u.hasSharedVariables() // they accompany the personal keys
		if u.Transport == TransportStdio && !variables || u.Transport == TransportTCP {
			p.add("header_credential", "cannot be used with transport %s, which has no headers; remove the fixed headers first", u.Transport)
		}
	}
	check := func(field, name string) {
		p.text(field, name, MaxName, true)
		if strings.ContainsFunc(name, func(r rune) bool { return !isHeaderRune(r) }) {
			p.add(field, "%q is not a valid header name", name)
		}
	}
	if u.IdentityHeader != "" {
		check("identity_header", u.IdentityHeader)
	}
	p.atMost("forward_headers", len(u.ForwardHeaders), MaxHeaders)
	for _, name := range u.ForwardHeaders {
		check("forward_headers", name)
		if strings.EqualFold(name, u.IdentityHeader) {
			p.add("forward_headers", "includes the identity header %s, which clients could then forge", name)
		}
	}
}
