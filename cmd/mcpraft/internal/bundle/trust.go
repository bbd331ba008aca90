package bundle

import (
	"context"
	"crypto/x509"
	"io"
	"slices"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/savedfile"
	"github.com/mcpraft/mcpraft/raftnode"
)

// certificates returns the certificates in a file, or nothing if the file is missing or invalid.
func (m *machine) certificates(path ...string) []*x509.Certificate {
	list, _ := savedfile.Certificates(m.path(path...))
	return list
}

// trusts reports whether one of cas has signed a certificate of chain.
func trusts(cas, chain []*x509.Certificate) bool {
	return slices.ContainsFunc(cas, func(ca *x509.Certificate) bool {
		return slices.ContainsFunc(chain, func(cert *x509.Certificate) bool { return cert.CheckSignatureFrom(ca) == nil })
	})
}

// checkTrust rejects a bundle that skips a stage of a CA replacement. A running member that installed
// it could not connect to the members that still have the previous bundle.
func (m *machine) checkTrust(ctx context.Context, dataDir string) error {
	cas, cert := m.certificates(CACert), m.certificates(NodeCert)
	nextCAs, nextCert := m.certificates(stagingDir, CACert), m.certificates(stagingDir, NodeCert)
	switch {
	case !trusts(cas, cert) || !trusts(nextCAs, nextCert): // the peer port uses other files, or these files are damaged
	case trusts(cas, nextCert) && trusts(nextCAs, cert):
	case raftnode.InCluster(dataDir) && m.isRunning(ctx):
		return fault.New(fault.Conflict, "cannot install the bundle: its certificates and the installed certificates do not trust each other; nothing was changed").
			WithHint("go back with mcpraft init DIRECTORY --replace-ca switch --yes, which trusts the old CA again, then start, " +
				"and install the bundles of each stage in order; " +
				"if the other nodes already have this stage, run systemctl stop mcpraft first")
	}
	return nil
}

// dropsCA reports whether the staged files end the trust in a CA. Open connections are not verified
// again, so only a restart closes the connections that depend on that CA.
func (m *machine) dropsCA() bool {
	next := m.certificates(stagingDir, CACert)
	return len(next) > 0 && slices.ContainsFunc(m.certificates(CACert), func(ca *x509.Certificate) bool { return !slices.ContainsFunc(next, ca.Equal) })
}

func (m *machine) isRunning(ctx context.Context) bool {
	return m.run(ctx, false, io.Discard, "systemctl", "is-active", "--quiet", unit) == nil
}
