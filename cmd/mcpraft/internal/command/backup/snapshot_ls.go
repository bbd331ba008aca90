package backup

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/snapshot"
)

// A ListedSnapshot is a snapshot file in a directory listing.
type ListedSnapshot struct {
	SnapshotInfo
	Bytes   int64  `json:"bytes"`             // file size
	Problem string `json:"problem,omitempty"` // why it cannot be restored; if set, only File and Bytes are valid
}

func newSnapshotListCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "ls [DIRECTORY]",
		Short: "List the snapshot files in a directory, oldest first",
		Long: `List the snapshot files in a directory, oldest state first. Files are recognized by
their contents, not their names, and no key is required. This only checks that they are not
truncated. Use "snapshot verify" to check every byte, and "backup ls" to list the backups in
the backup destination.`,
		Example: `  mcpraft snapshot ls
  mcpraft snapshot ls /backup/snapshots -o json | jq -r .items[-1].file`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(_ *cobra.Command, args []string) error {
			dir := "."
			if len(args) > 0 {
				dir = args[0]
			}
			list, err := listSnapshots(dir)
			if err != nil {
				return err
			}
			return a.Show(map[string]any{"items": list}, func(p *cli.Page) { drawSnapshots(p, list) })
		},
	}
}

// listSnapshots reads the metadata of the snapshot files in dir.
func listSnapshots(dir string) ([]ListedSnapshot, error) {
	entries, err := os.ReadDir(dir)
	if os.IsNotExist(err) {
		return nil, fault.New(fault.NotFound, "%s does not exist", dir)
	}
	if err != nil {
		return nil, err
	}
	list := []ListedSnapshot{}
	for _, e := range entries {
		info, err := e.Info()
		if err != nil || !info.Mode().IsRegular() {
			continue // just deleted, or not a regular file
		}
		path := filepath.Join(dir, e.Name())
		if is, err := snapshot.IsFile(path); err != nil {
			return nil, err
		} else if !is {
			continue
		}
		s := ListedSnapshot{Bytes: info.Size()}
		if s.SnapshotInfo, err = inspectFile(path); err != nil {
			s.File, s.Problem = path, fault.As(err).Message
		}
		list = append(list, s)
	}
	slices.SortStableFunc(list, func(a, b ListedSnapshot) int { return strings.Compare(a.LogTime, b.LogTime) })
	return list, nil
}

func drawSnapshots(p *cli.Page, list []ListedSnapshot) {
	var rows [][]string
	for _, s := range list {
		if s.Problem != "" {
			rows = append(rows, []string{filepath.Base(s.File), "damaged", "-", "-", cli.FormatSize(s.Bytes), "-", "-", "-"})
			continue
		}
		rows = append(rows, []string{
			filepath.Base(s.File), s.LogTime, strconv.FormatUint(s.Index, 10), strconv.FormatUint(s.Term, 10), cli.FormatSize(s.Bytes), s.Cluster, s.Timeline, s.Digest,
		})
	}
	p.Table([]string{"FILE", "AS OF", "INDEX", "TERM", "SIZE", "CLUSTER", "TIMELINE", "DIGEST"}, rows)
	for _, s := range list {
		if s.Problem != "" {
			p.Line("%s", s.Problem)
		}
	}
}
