package certexpiry

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"
)

var now = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)

func keyOf(name string) ed25519.PrivateKey {
	return ed25519.NewKeyFromSeed(fmt.Appendf(nil, "%32s", name))
}

// issue returns a certificate that is valid between two days, relative to now.
func issue(t *testing.T, name, issuer string, from, until int) *x509.Certificate {
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, NotBefore: now.AddDate(0, 0, from), NotAfter: now.AddDate(0, 0, until),
		IsCA: name != "leaf", BasicConstraintsValid: true,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, &x509.Certificate{Subject: pkix.Name{CommonName: issuer}}, keyOf(name).Public(), keyOf(issuer))
	if err != nil {
		t.Fatal(err)
	}
	return Chain([][]byte{der})[0]
}

func TestReportNamesTheCertificateThatEndsFirst(t *testing.T) {
	type list = []*x509.Certificate
	leaf, root, middle := issue(t, "leaf", "middle", -1, 90), issue(t, "root", "root", -900, 900), issue(t, "middle", "root", -900, 500)
	oldRoot, otherRoot := issue(t, "root", "root", -900, 10), issue(t, "other", "other", -900, -1)
	for name, c := range map[string]struct {
		chain, cas      list
		err             error
		problem, notice string
	}{
		"valid":                 {chain: list{leaf, middle}, cas: list{root}},
		"ending":                {chain: list{issue(t, "leaf", "root", -300, 29)}, problem: "the certificate of a, b expires at 2030-01-30T00:00:00Z; fix"},
		"expired":               {chain: list{issue(t, "leaf", "leaf", -300, -1)}, problem: "expired at 2029-12-31"},
		"not yet valid":         {chain: list{issue(t, "leaf", "root", 1, 90)}, problem: "becomes valid only at 2030-01-02"},
		"short-lived":           {chain: list{issue(t, "leaf", "root", -1, 5)}, notice: "expires at 2030-01-06"},
		"short-lived, ending":   {chain: list{issue(t, "leaf", "root", -5, 1)}, problem: "expires at 2030-01-02"},
		"intermediate":          {chain: list{leaf, issue(t, "middle", "root", -900, -1)}, cas: list{root}, problem: `"middle" of a, b expired at 2029-12-31T00:00:00Z; fix issuer`},
		"root":                  {chain: list{leaf, middle}, cas: list{oldRoot}, problem: `"root" of a, b expires`},
		"behind a short leaf":   {chain: list{issue(t, "leaf", "root", 0, 1)}, cas: list{oldRoot}, problem: `"root"`, notice: "the certificate"},
		"renewed and unrelated": {chain: list{leaf, middle}, cas: list{otherRoot, oldRoot, root}},
		"cycle":                 {chain: list{leaf, middle, issue(t, "root", "middle", -900, 900)}},
		"bundle":                {cas: list{otherRoot, root}},
		"ending bundle":         {cas: list{otherRoot, oldRoot}, problem: `"root" of a, b expires`},
		"unreadable":            {err: errors.New("gone"), problem: "its expiry is unknown: gone"},
	} {
		a := Source{Setting: "a", Fix: "fix", FixIssuer: "fix issuer", Load: func() (_, _ list, _ error) { return c.chain, c.cas, c.err }}
		b := a
		b.Setting = "b"
		r := NewReport(Inspect(a, b), now)
		matches := func(lines []string, want string) bool {
			return (lines == nil) == (want == "") && strings.Contains(strings.Join(lines, "\n"), want)
		}
		if !matches(r.Problems, c.problem) || !matches(r.Notices, c.notice) {
			t.Errorf("%s: got %q", name, r)
		}
	}
}
