package backup

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/snapshot"
)

func newSnapshotCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "snapshot",
		Short: "Save, verify and restore snapshots of the cluster state",
		Long: `Save, verify and restore snapshots of the cluster state.

A snapshot contains the registry, sessions, upstreams, tokens, settings, and the
cluster's key ring, sealed by the key file (auth.key_file). Store a copy of the
key file elsewhere: a restored cluster cannot decrypt its key ring without it.`,
		Example: `  mcpraft snapshot save
  mcpraft snapshot verify mcpraft-20260512T140210Z-88120.snapshot
  mcpraft snapshot restore mcpraft-20260512T140210Z-88120.snapshot --into /var/lib/mcpraft --node node-1`,
	}
	cmd.AddCommand(newSnapshotSaveCommand(a), newSnapshotListCommand(a), newSnapshotInspectCommand(a), newSnapshotVerifyCommand(a), newSnapshotRestoreCommand(a))
	return cmd
}

// keyFlags name the key files that open a snapshot.
type keyFlags struct{ files []string }

func (k *keyFlags) add(cmd *cobra.Command, usage string) {
	cmd.Flags().StringArrayVar(&k.files, "key-file", nil, usage)
	_ = cmd.MarkFlagFilename("key-file")
}

func (k *keyFlags) ring() (seal.Ring, error) { return seal.LoadRing(k.files...) }

// A SnapshotInfo describes a snapshot file.
type SnapshotInfo struct {
	File        string            `json:"file"`
	Cluster     string            `json:"cluster"`
	ClusterID   string            `json:"cluster_id"`
	Timeline    string            `json:"timeline"`
	Index       uint64            `json:"index"`
	Term        uint64            `json:"term"`
	LogTime     string            `json:"log_time"`
	Digest      string            `json:"digest"`
	Counts      map[string]uint64 `json:"counts"`
	Created     string            `json:"created"`
	Creator     string            `json:"creator"`
	StateBytes  int64             `json:"state_bytes"`
	Compression string            `json:"compression"`
	Cipher      string            `json:"cipher"`
	Keys        []string          `json:"keys"` // any one of them decrypts it
}

// inspectFile reads the metadata of a snapshot file.
func inspectFile(path string) (_ SnapshotInfo, err error) {
	f, err := snapshot.OpenFile(path)
	if err != nil {
		return SnapshotInfo{}, err
	}
	info := SnapshotInfo{
		File: path, Cluster: f.State.ClusterName, ClusterID: f.State.Cluster.String(), Timeline: f.State.Timeline.String(),
		Index: f.State.Index, Term: f.State.Term, LogTime: logTime(f.State.Date()), Digest: f.State.Digest.String(), Counts: f.State.Counts,
		Created: f.Created.Format(time.RFC3339), Creator: f.Creator, StateBytes: f.StateBytes,
		Compression: f.Sealed.Compression.String(), Cipher: f.Sealed.Cipher.String(), Keys: []string{},
	}
	for _, id := range f.Sealed.Keys {
		info.Keys = append(info.Keys, id.String())
	}
	return info, f.Close()
}

func (s SnapshotInfo) draw(p *cli.Page) {
	keys := strings.Join(s.Keys, " or ")
	if keys == "" {
		keys = "none required"
	}
	var counts []string
	for _, noun := range slices.Sorted(maps.Keys(s.Counts)) {
		counts = append(counts, strconv.FormatUint(s.Counts[noun], 10)+" "+noun)
	}
	p.Fields(
		[2]string{"file", s.File},
		[2]string{"cluster", s.Cluster + ", id " + s.ClusterID + ", timeline " + s.Timeline},
		[2]string{"state", fmt.Sprintf("index %d, term %d, written %s", s.Index, s.Term, s.LogTime)},
		[2]string{"digest", s.Digest},
		[2]string{"contents", strings.Join(counts, ", ")},
		[2]string{"size", cli.FormatSize(s.StateBytes) + " uncompressed"},
		[2]string{"format", "compression " + s.Compression + ", encryption " + s.Cipher},
		[2]string{"keys", keys},
		[2]string{"saved", s.Created + " by " + s.Creator},
	)
}

func newSnapshotInspectCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "inspect FILE",
		Short: "Show the metadata of a snapshot file",
		Long: `Show the metadata of a snapshot file and which keys decrypt it. No key is required.
This only checks that the file is not truncated. Use "snapshot verify" to check every
byte.`,
		Example: `  mcpraft snapshot inspect mcpraft-20260512T140210Z-88120.snapshot
  mcpraft snapshot inspect nightly.snapshot -o json | jq .index`,
		Args: cobra.ExactArgs(1),
		RunE: func(_ *cobra.Command, args []string) error {
			info, err := inspectFile(args[0])
			if err != nil {
				return err
			}
			return a.Show(info, info.draw)
		},
	}
}

// A Verification is the result of a successful snapshot verify.
type Verification struct {
	File  string `json:"file"`
	Level string `json:"level"`
	Index uint64 `json:"index"`
	Bytes int64  `json:"bytes"` // state bytes read
	Took  int64  `json:"took_ms"`

	// SealedValues is the number of sealed values that a drill opened. It is absent at other
	// levels, and if the drill had no root key.
	SealedValues *int `json:"sealed_values,omitempty"`
}

func newSnapshotVerifyCommand(a *cli.App) *cobra.Command {
	var keys keyFlags
	var drill snapshotDrill
	level := string(snapshot.LevelDecode)
	cmd := &cobra.Command{
		Use:   "verify FILE",
		Short: "Verify the integrity of a snapshot file",
		Long: `Verify every byte of a snapshot file. If the file is damaged, the command reports the
problem and exits with code 7. Each level includes the previous levels:

  files   verify all checksums; no key is required
  decode  decrypt and decompress the contents
  drill   restore into a scratch directory, compare the digest with the cluster's,
          and decrypt every credential and other sealed value

An encrypted file needs a key from --key-file, --kit or --config. Without these flags,
the command tries the keys of this machine's node.

Sealed values require a root key of the cluster: pass --config, --kit, or the cluster's
key file as --key-file. Without a root key, the drill skips them and prints a note.`,
		Example: `  mcpraft snapshot verify nightly.snapshot
  mcpraft snapshot verify nightly.snapshot --level files
  mcpraft snapshot verify nightly.snapshot --level drill --key-file /etc/mcpraft/backup.keys
  mcpraft snapshot verify nightly.snapshot --level drill --config /etc/mcpraft/mcpraft.yaml`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			l, err := snapshot.ParseLevel(level)
			if err != nil {
				return err
			}
			ring, err := keys.ring()
			if err != nil {
				return err
			}
			if l != snapshot.LevelFiles {
				ring, err = drill.ringFor(a, args[0], ring)
				if err != nil {
					return err
				}
			}
			began := time.Now()
			v := Verification{File: args[0], Level: string(l)}
			if l == snapshot.LevelDrill {
				err = drill.run(cmd.Context(), a, ring, &v)
			} else {
				v.Index, v.Bytes, err = verifyFile(a, args[0], l, ring)
			}
			if err != nil {
				return err
			}
			v.Took = time.Since(began).Milliseconds()
			return a.Show(v, func(p *cli.Page) {
				p.Line("verified %s at level %s: index %d", v.File, v.Level, v.Index)
				if v.SealedValues != nil {
					p.Line("sealed values decrypted: %d", *v.SealedValues)
				}
			})
		},
	}
	f := cmd.Flags()
	f.StringVar(&level, "level", level, "verification level: files, decode or drill")
	drill.add(cmd)
	keys.add(cmd, "`FILE` with a key that decrypts the snapshot; repeatable")
	_ = cmd.RegisterFlagCompletionFunc("level", cobra.FixedCompletions([]string{"files", "decode", "drill"}, cobra.ShellCompDirectiveNoFileComp))
	return cmd
}

func verifyFile(a *cli.App, path string, level snapshot.Level, ring seal.Ring) (index uint64, read int64, err error) {
	info, err := inspectFile(path)
	if err != nil {
		return 0, 0, err
	}
	p := a.Progress("verified", info.StateBytes)
	defer p.End()
	d, err := snapshot.VerifyFile(path, level, ring, func(r io.Reader) error {
		_, err := io.Copy(p, r)
		return err
	})
	if err != nil {
		return 0, 0, err
	}
	return d.State.Index, p.N, nil
}
