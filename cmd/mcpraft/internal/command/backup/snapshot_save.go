package backup

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/snapshot"
)

// A saving holds the options of snapshot save.
type saving struct {
	keys        keyFlags
	compression string
	cipher      string
	stale       bool
}

func newSnapshotSaveCommand(a *cli.App) *cobra.Command {
	s := saving{compression: seal.Zstd.String(), cipher: seal.AESGCM.String()}
	cmd := &cobra.Command{
		Use:   "save [FILE]",
		Short: "Save a snapshot of a running cluster to a file",
		Long: `Save a snapshot of a running cluster to a file. Any node can send it, and it contains
every write acknowledged before the command started. If the cluster has no leader, use
--stale to save the node's local state, which may be out of date.

The snapshot is written to a temporary file, verified and then renamed, so FILE is
always complete. An existing file is never overwritten.

An encrypted node encrypts the snapshot for the keys of its backups, and fails if none
of them works. With --key-file, the snapshot is encrypted for the latest key in each
file instead, which needs no root key. Any of those keys decrypts it.`,
		Example: `  mcpraft snapshot save
  mcpraft snapshot save nightly.snapshot --key-file backup.keys --key-file escrow.keys
  mcpraft snapshot save --addr 10.0.0.2:7441 --stale -o json`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			policy, err := s.policy(cmd)
			if err != nil {
				return err
			}
			path := ""
			if len(args) > 0 {
				path = args[0]
			}
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				path, err := saveSnapshot(ctx, a, c, s.request(policy), policy, path)
				if err != nil {
					return err
				}
				info, err := inspectFile(path)
				if err != nil {
					return err
				}
				return a.Show(info, func(p *cli.Page) {
					p.Line("saved %s: cluster %s at index %d, digest %s", info.File, info.Cluster, info.Index, info.Digest)
					if len(info.Keys) > 0 {
						p.Line("encrypted for key %s", strings.Join(info.Keys, " or "))
					}
				})
			})
		},
	}
	f := cmd.Flags()
	f.BoolVar(&s.stale, "stale", false, "save the node's local state without contacting the leader; it may be out of date")
	f.StringVar(&s.compression, "compression", s.compression, "compression: zstd or none")
	f.StringVar(&s.cipher, "cipher", s.cipher, "cipher to use with --key-file: aes_gcm or chacha20_poly1305")
	s.keys.add(cmd, "encrypt for the latest key in `FILE`; repeatable")
	_ = cmd.RegisterFlagCompletionFunc("compression", cobra.FixedCompletions([]string{"zstd", "none"}, cobra.ShellCompDirectiveNoFileComp))
	_ = cmd.RegisterFlagCompletionFunc("cipher", cobra.FixedCompletions(
		[]string{seal.AESGCM.String(), seal.ChaCha20Poly1305.String()}, cobra.ShellCompDirectiveNoFileComp))
	return cmd
}

// policy returns the compression and encryption for the file.
func (s *saving) policy(cmd *cobra.Command) (p seal.Policy, err error) {
	if p.Compression, err = seal.ParseCompression(s.compression); err != nil {
		return p, err
	}
	if len(s.keys.files) == 0 {
		if cmd.Flags().Changed("cipher") {
			return p, cli.UsageError(cmd, fmt.Errorf("--cipher requires --key-file"))
		}
		return p, nil
	}
	if p.Cipher, err = seal.ParseCipher(s.cipher); err != nil {
		return p, err
	}
	p.Ring, err = s.keys.ring()
	return p, err
}

// request returns the request for a snapshot with the compression of p. If p has keys, they
// replace those of the node, and are applied locally.
func (s *saving) request(p seal.Policy) *adminapi.SnapshotRequest {
	r := &adminapi.SnapshotRequest{Compression: p.Compression.String()}
	r.Plain = p.Cipher != seal.None
	if s.stale {
		r.Consistency = adminapi.Any
	}
	return r
}

// saveSnapshot writes the file and returns its name.
func saveSnapshot(ctx context.Context, a *cli.App, c *adminapi.Client, r *adminapi.SnapshotRequest, p seal.Policy, path string) (string, error) {
	told := a.Progress("saved", 0)
	defer told.End()
	responded := false
	store := func(info adminapi.Info, body io.Reader) error {
		responded = true
		if path == "" {
			path = fmt.Sprintf("mcpraft-%s-%d.snapshot", time.Now().UTC().Format("20060102T150405Z"), info.Index)
		}
		body = io.TeeReader(body, told)
		_, err := snapshot.CreateFile(path, func(w io.Writer) error {
			if p.Cipher != seal.None {
				return snapshot.Reseal(w, body, p)
			}
			_, err := io.Copy(w, body)
			return err
		})
		return err
	}
	err := c.Snapshot(ctx, r, store)
	if r.Plain && !responded && fault.Of(err) == fault.Invalid {
		// During an upgrade, a node can reject the parameter. That node never encrypts a snapshot.
		r.Plain = false
		err = c.Snapshot(ctx, r, store)
	}
	return path, err
}
