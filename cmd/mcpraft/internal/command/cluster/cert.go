package cluster

import (
	"cmp"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"io/fs"
	"net"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/config"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/durable"
	"github.com/mcpraft/mcpraft/internal/text/savedfile"
	"github.com/mcpraft/mcpraft/raftnode/peer"
)

// File names in a certificate authority's directory.
const (
	CACertFile = "ca.crt"
	caKeyFile  = "ca.key"
)

func newCertCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "cert",
		Short: "Create TLS certificates for node-to-node authentication",
		Long: `Create the certificates that nodes use to authenticate each other. Nodes communicate only
over mutual TLS, and each certificate identifies a cluster and one of its nodes. These
commands work on local files and do not need a running node.

Run "cert init" once to create the cluster's certificate authority (CA). Copy its
ca.crt to every node. Store its ca.key securely and offline, never on a node.
"cert issue" uses the CA to create a node's certificate and key. "cert secret"
does both for Kubernetes.`,
		Example: `  mcpraft cluster cert init --cluster prod --dir ./pki
  mcpraft cluster cert issue node-1 --dir ./pki --host node-1.example.org`,
	}
	cmd.AddCommand(newCertInitCommand(a), newCertIssueCommand(a), newCertSecretCommand(a))
	return cmd
}

// A certificate is the result of "cert init" and "cert issue".
type certificate struct {
	Cluster  string   `json:"cluster"`
	Node     string   `json:"node,omitempty"`
	Hosts    []string `json:"hosts,omitempty"` // names under which HTTPS clients reach the node
	CertFile string   `json:"cert_file"`
	KeyFile  string   `json:"key_file"`
	CAFile   string   `json:"ca_file,omitempty"`
	Expires  string   `json:"expires"` // RFC 3339
}

func showCertificate(a *cli.App, c certificate, expires time.Time) error {
	c.Expires = expires.UTC().Format(time.RFC3339)
	return a.Show(c, func(p *cli.Page) {
		pairs := [][2]string{{"cluster", c.Cluster}}
		if c.Node != "" {
			pairs = append(pairs, [2]string{"node", c.Node}, [2]string{"hosts", cli.FirstNonEmpty(strings.Join(c.Hosts, ", "), "none (valid between nodes, but not for HTTPS clients)")})
		}
		pairs = append(pairs, [2]string{"certificate", c.CertFile}, [2]string{"private key", c.KeyFile})
		if c.CAFile != "" {
			pairs = append(pairs, [2]string{"authority", c.CAFile})
		}
		p.Fields(append(pairs, [2]string{"expires", expires.UTC().Format(time.DateOnly)})...)
	})
}

func newCertInitCommand(a *cli.App) *cobra.Command {
	var cluster, dir string
	cmd := &cobra.Command{
		Use:   "init",
		Short: "Create a certificate authority for a cluster",
		Example: `  mcpraft cluster cert init --cluster prod
  mcpraft cluster cert init --cluster prod --dir ./pki`,
		RunE: func(*cobra.Command, []string) error {
			if _, err := createCA(cluster, dir); err != nil {
				return err
			}
			c := certificate{Cluster: cluster, CertFile: filepath.Join(dir, CACertFile), KeyFile: filepath.Join(dir, caKeyFile)}
			a.Note("copy %s to every node; store %s securely, not on the nodes", c.CertFile, c.KeyFile)
			return showCertificate(a, c, time.Now().Add(peer.CAValidity))
		},
	}
	cmd.Flags().StringVar(&cluster, "cluster", config.Default().Cluster.Name, "`NAME` of the cluster, as in cluster.name of the configuration")
	cmd.Flags().StringVar(&dir, "dir", ".", "`DIRECTORY` to write ca.crt and ca.key to")
	_ = cmd.MarkFlagDirname("dir")
	return cmd
}

// createCA creates a certificate authority in dir, which must not already hold one.
func createCA(cluster, dir string) (*peer.CA, error) {
	ca, err := peer.MakeCA(cluster)
	if err != nil {
		return nil, err
	}
	if err := durable.MkdirAll(durable.OS, dir, 0o700); err != nil {
		return nil, err
	}
	return ca, ca.Pair().Write(filepath.Join(dir, CACertFile), filepath.Join(dir, caKeyFile), false)
}

func newCertIssueCommand(a *cli.App) *cobra.Command {
	var dir, out string
	var hosts []string
	validity := config.Duration(peer.CertValidity)
	var replace bool
	cmd := &cobra.Command{
		Use:   "issue NODE",
		Short: "Issue a certificate and key for a node",
		Long: `Issue a certificate and key for a node. NODE must match node.name in the node's
configuration. Nodes verify only this name. If the node's MCP and admin ports use
the same certificate, also add the host names that clients connect to.

To renew a certificate, use --replace. The new certificate has the same hosts as the old
one unless you pass --host. A node reloads its certificate files when they change.`,
		Example: `  mcpraft cluster cert issue node-1
  mcpraft cluster cert issue node-1 --dir ./pki --host node-1.example.org --host 10.0.0.1
  mcpraft cluster cert issue node-1 --dir ./pki --replace`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			ca, err := peer.LoadCA(filepath.Join(dir, CACertFile), filepath.Join(dir, caKeyFile))
			if errors.Is(err, fs.ErrNotExist) {
				return fault.New(fault.Invalid, "no certificate authority found in %s", dir).
					WithStep(fault.StepReplaceCA).
					WithHint("create a CA with mcpraft cluster cert init, or specify its directory with --dir")
			}
			if err != nil {
				return err
			}
			to := cmp.Or(out, dir)
			c := certificate{
				Cluster: ca.Cluster(), Node: args[0], CAFile: filepath.Join(dir, CACertFile), Hosts: hosts,
				CertFile: filepath.Join(to, args[0]+".crt"), KeyFile: filepath.Join(to, args[0]+".key"),
			}
			if replace && !cmd.Flags().Changed("host") {
				if c.Hosts, err = hostsOf(c.CertFile); err != nil {
					return err
				}
			}
			pair, err := ca.Issue(args[0], c.Hosts, validity.Std())
			if err != nil {
				return err
			}
			if err := durable.MkdirAll(durable.OS, to, 0o700); err != nil {
				return err
			}
			if err := pair.Write(c.CertFile, c.KeyFile, replace); err != nil {
				return err
			}
			credentials, err := peer.NewCredentials(pair, ca.Pair().Cert)
			if err != nil {
				return err
			}
			return showCertificate(a, c, credentials.Expiry())
		},
	}
	cmd.Flags().StringVar(&dir, "dir", ".", "`DIRECTORY` that contains ca.crt and ca.key")
	cmd.Flags().StringVar(&out, "out", "", "`DIRECTORY` to write NODE.crt and NODE.key to; empty: same as --dir")
	cmd.Flags().StringSliceVar(&hosts, "host", nil, "host `NAME` or address to include in the certificate (repeatable)")
	cmd.Flags().Var(&validity, "validity", "validity period of the certificate, such as 90d")
	cmd.Flags().BoolVar(&replace, "replace", false, "replace the node's files if they exist")
	_ = cmd.MarkFlagDirname("dir")
	_ = cmd.MarkFlagDirname("out")
	return cmd
}

// hostsOf returns the hosts in a certificate that is about to be replaced, or nil if the file does
// not exist.
func hostsOf(certFile string) ([]string, error) {
	text, err := savedfile.PEM(certFile, savedfile.MaxPEMBytes)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	block, _ := pem.Decode(text)
	if block == nil {
		return nil, fault.New(fault.Invalid, "cannot read the hosts from %s: no PEM certificate found", certFile).WithHint("specify the hosts with --host")
	}
	cert, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return nil, fault.New(fault.Invalid, "cannot read the hosts from %s: %v", certFile, err).WithHint("specify the hosts with --host")
	}
	return append(cert.DNSNames, cli.Map(cert.IPAddresses, net.IP.String)...), nil
}
